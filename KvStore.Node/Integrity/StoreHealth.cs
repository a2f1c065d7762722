using KvStore.Node.Configuration;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Integrity;

/// <summary>
/// What is wrong with an open store: damage (Rule 20 in docs/replication.md), a failed write, or data that has yet to
/// be rebuilt. Any thread reports damage here, the replication loop acts on it, and <see cref="StoreSupervisor"/>
/// reopens or replaces the store when that can help. Problems last until then.
/// </summary>
/// <param name="damage">The damage that was found before the store was opened, if any.</param>
/// <param name="diskFull">The error that has kept the real store from being opened, if its disk is full.</param>
internal sealed class StoreHealth(ReplicaOptions options, string? damage = null, DiskFullException? diskFull = null)
{
    /// <summary>The message for a client whose command has met damaged data.</summary>
    public const string DamagedDataMessage =
        "The data that the command needs is damaged on this node. Try again in a few seconds, or on another node.";

    private string? _damage = damage;
    private volatile StorageException? _failure = diskFull;
    private volatile StoreState _storeState = options.StoreState;
    private volatile bool _mayRebuild;

    /// <summary>Raised at the first <see cref="ReportDamage"/>, on the reporting thread.</summary>
    public event Action? Damaged;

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

    /// <summary>The worst problem at the last <see cref="Update"/>, for the operator; null for none.</summary>
    public string? Problem { get; private set; }

    /// <summary>Why the store lacks the cluster's data, for clients; null if it has it. Thread-safe.</summary>
    public string? Unavailability => _storeState switch
    {
        StoreState.Placeholder when _failure is DiskFullException =>
            $"{options.NodeId} cannot open its data, because its disk is full. Try another node.",
        StoreState.Placeholder => $"{options.NodeId} cannot open its data, which is damaged. Try another node.",
        StoreState.Rebuilding =>
            $"{options.NodeId} is rebuilding its data from the other nodes. Try again later, or on another node.",
        _ => null,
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
            Damaged?.Invoke();
        }
    }

    /// <summary>Records the error that halts the replica. Call it on the loop, at most once.</summary>
    public void Fail(StorageException failure)
    {
        Invariant.Check(_failure is null, $"{options.NodeId} has already halted: {_failure?.Message}");
        if (failure is CorruptionException)
        {
            ReportDamage(failure.Message);
        }

        _failure = failure;
    }

    /// <summary>Guards a read that relies on the Raft core to know which entries the store has.</summary>
    /// <exception cref="StorageException">The replica has halted.</exception>
    public void ThrowIfHalted()
    {
        if (_failure is not null)
        {
            throw new StorageException(Problem!, _failure);
        }
    }

    /// <summary>Tells the Raft core of damage, and publishes the state and the alarms. Call it on the loop.</summary>
    /// <returns>Whether <see cref="Problem"/> has changed.</returns>
    public bool Update(RaftNode raft, Alarms alarms)
    {
        if (Damage is not null)
        {
            raft.MarkDamaged();
        }

        Invariant.Check(
            !raft.Status.MayRebuild || Damage is not null || options.StoreState == StoreState.Placeholder,
            $"Durability: {options.NodeId} may discard a store that is not damaged.");
        _storeState = raft.Status.StoreState;
        _mayRebuild = raft.Status.MayRebuild;
        var corruption = DescribeCorruption(raft.Status.Members);
        var fullDisk = DescribeFullDisk();
        var problem = fullDisk ?? corruption;
        if (problem == Problem)
        {
            return false;
        }

        Problem = problem;
        alarms.Set(AlarmKind.DiskFull, fullDisk);
        alarms.Set(AlarmKind.Corruption, corruption);
        return true;
    }

    private string? DescribeFullDisk() => _failure is DiskFullException
        ? $"The disk of {options.NodeId} is full, so the node has stopped replicating. Free some space; the node then "
            + $"resumes by itself. The error was: {_failure.Message}"
        : null;

    private string? DescribeCorruption(IReadOnlyList<Member> members)
    {
        var nodeId = options.NodeId;
        if (Damage is not { } reason)
        {
            return _storeState == StoreState.Rebuilding
                ? $"{nodeId} has set its damaged data aside, and serves no reads until it has copied the leader's."
                : null;
        }

        if (members is [var only] && only.NodeId == nodeId)
        {
            return $"The data of {nodeId} is damaged, and it knows no other node to rebuild it from. Restore a backup; "
                + $"see docs/how-to/backup.md#restore-a-whole-cluster. The error was: {reason}";
        }

        var remedy = options.CanRebuild
            ? "The node rebuilds it as soon as a majority of the voters is healthy and active without it. If this "
                + "persists, start the nodes that are down, and see docs/how-to/recover.md#corrupt-data."
            : $"The node has rebuilt it {StoreSupervisor.MaxRebuilds} times within an hour and will not try again. "
                + "Replace its disk, then restart it.";
        return $"The data of {nodeId} is damaged. {remedy} The error was: {reason}";
    }
}
