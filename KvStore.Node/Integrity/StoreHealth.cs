using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <content>
/// The reactions to a damaged store (Rule 20 in docs/replication.md) and to a full disk. <see cref="StoreSupervisor"/>
/// watches the state that they publish, and replaces the replica when that can help.
/// </content>
internal sealed partial class Replica
{
    /// <summary>The message for a client whose command has met damaged data.</summary>
    public const string DamagedDataMessage =
        "The data that the command needs is damaged on this node. Try again in a few seconds, or on another node.";

    // A halted replica has no timers. This bounds the delay of a wait that times out.
    private static readonly TimeSpan HaltedIterationInterval = TimeSpan.FromMilliseconds(250);

    private string? _damage;
    private volatile StorageException? _failure;
    private volatile StoreState _storeState;
    private volatile bool _mayRebuild;

    /// <summary>What was first found to be wrong with the store; null if nothing was. Thread-safe.</summary>
    public string? Damage => Volatile.Read(ref _damage);

    /// <summary>
    /// The <see cref="DiskFullException"/> or <see cref="CorruptionException"/> that has halted the replica; null while
    /// it runs. A halted replica has left the cluster, writes nothing and serves only local reads. Thread-safe.
    /// </summary>
    public StorageException? Failure => _failure;

    /// <summary>What the store stands for. Thread-safe.</summary>
    public StoreState StoreState => _storeState;

    /// <summary>Whether the leader has allowed this node to replace its damaged store. Thread-safe.</summary>
    public bool MayRebuild => _mayRebuild;

    /// <summary>
    /// Why the store lacks the cluster's data, as a message for clients; null if it has it. While there is a reason,
    /// the node can neither answer a read nor authenticate a user. Once gone, a reason returns only if the node is
    /// removed from the cluster. Thread-safe.
    /// </summary>
    public string? Unavailability => _storeState switch
    {
        StoreState.Placeholder when _failure is DiskFullException =>
            $"{_options.NodeId} cannot open its data, because its disk is full. Try another node.",
        StoreState.Placeholder => $"{_options.NodeId} cannot open its data, which is damaged. Try another node.",
        StoreState.Rebuilding =>
            $"{_options.NodeId} is rebuilding its data from the other nodes. Try again later, or on another node.",
        _ => Membership.Problem,
    };

    /// <summary>
    /// Reports that the store's contents cannot be trusted. The node gives up leadership, and rebuilds its store from
    /// the others once a quorum of healthy voters remains without it. Later reports are ignored. Thread-safe.
    /// </summary>
    /// <param name="reason">What is wrong, as a sentence for the operator.</param>
    public void ReportDamage(string reason)
    {
        if (Interlocked.CompareExchange(ref _damage, reason, null) is null)
        {
            _threads.Wake();
        }
    }

    /// <summary>Takes over the problems that were found before this replica existed. Call it before the loop.</summary>
    public void Resume(string? damage, DiskFullException? diskFull)
    {
        _damage ??= damage;
        if (diskFull is not null)
        {
            Halt(diskFull);
        }

        PublishStoreState();
    }

    // The step that failed is half done, so neither the Raft core nor the store can take another. To the peers this is
    // a crash, and the writes in flight have the unknown outcome that a crash gives them.
    private void Halt(StorageException failure)
    {
        if (_failure is not null)
        {
            return;
        }

        var reason = failure is DiskFullException
            ? $"The disk of {_options.NodeId} is full."
            : $"The data of {_options.NodeId} is damaged.";
        if (failure is CorruptionException)
        {
            ReportDamage(failure.Message);
        }

        _failure = failure;
        _raft.Halt();
        PublishStoreState();
        StatusPublisher.Refresh();
        Reads.Depose();
        _proposer.Stop(WriteResult.Rejected.Stopping with { Reason = reason });
        _writes.CompleteAllAsUnknown(reason);
        Sender.CloseSnapshots();
        _output.DisconnectPeers();
    }

    private TimeSpan RunHaltedIteration()
    {
        RunPostedActions();
        _raftInputs.Clear();
        _proposer.CheckExclusiveExecution();
        _proposer.ProposePending(); // Rejects the commands.
        _reads.CompleteReady(Now);
        Commands.DispatchResults();
        return _posted.IsEmpty && !_proposer.HasPending ? HaltedIterationInterval : TimeSpan.Zero;
    }

    // For the reads that rely on the Raft core to know which entries the store has.
    private void ThrowIfHalted()
    {
        if (_failure is not null)
        {
            throw new StorageException(StatusPublisher.StoreProblem!, _failure);
        }
    }

    private void PublishStoreState()
    {
        if (Damage is not null)
        {
            _raft.MarkDamaged();
        }

        _storeState = _raft.StoreState;
        _mayRebuild = _raft.MayRebuild;
        var corruption = DescribeCorruption();
        var problem = DescribeFullDisk() ?? corruption;
        if (problem == StatusPublisher.StoreProblem)
        {
            return;
        }

        StatusPublisher.StoreProblem = problem;
        if (_failure is DiskFullException)
        {
            Alarms.Raise(AlarmKind.DiskFull, problem!);
        }

        if (corruption is null)
        {
            Alarms.Clear(AlarmKind.Corruption);
        }
        else
        {
            Alarms.Raise(AlarmKind.Corruption, corruption);
        }

        StatusPublisher.Refresh();
    }

    private string? DescribeFullDisk() => _failure is DiskFullException
        ? $"The disk of {_options.NodeId} is full, so the node has stopped replicating. Free some space; the node then "
            + $"resumes by itself. The error was: {_failure.Message}"
        : null;

    private string? DescribeCorruption()
    {
        var nodeId = _options.NodeId;
        if (Damage is not { } damage)
        {
            return _storeState == StoreState.Rebuilding
                ? $"{nodeId} has set its damaged data aside, and serves no reads until it has copied the leader's."
                : null;
        }

        if (_raft.Members is [var only] && only.NodeId == nodeId)
        {
            return $"The data of {nodeId} is damaged, and it knows no other node to rebuild it from. Restore a backup; "
                + $"see Corruption in the operations guide. The error was: {damage}";
        }

        var remedy = _options.CanRebuild
            ? "The node rebuilds it as soon as a majority of the voters is healthy and active without it. If this "
                + "persists, start the nodes that are down, and see Corruption in the operations guide."
            : $"The node has rebuilt it {StoreSupervisor.MaxRebuilds} times within an hour and will not try again. "
                + "Replace its disk, then restart it.";
        return $"The data of {nodeId} is damaged. {remedy} The error was: {damage}";
    }
}
