using KvStore.Node.Configuration;
using KvStore.Node.Telemetry;
using KvStore.Node.Transport;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Owns the node's store, its <see cref="Replica"/> and the <see cref="LoopThread"/> that runs it, and is the
/// thread-safe interface through which the rest of the node uses them. No member blocks on the loop.
/// </summary>
internal sealed partial class ReplicationLoop : IDisposable
{
    private static readonly TimeSpan DrainPollInterval = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan SweepInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan BacklogSweepInterval = TimeSpan.FromMilliseconds(10);

    private readonly NodeThreads _threads;
    private readonly LoopThread _thread;
    private readonly Task _maintenance;
    private readonly CancellationTokenSource _stopping = new();
    private readonly NodeStore _store;
    private readonly Replica _replica;
    private readonly TimeProvider _time;
    private volatile string? _replacement;
    private volatile IReadOnlyList<(string Id, long Entries, Func<TimeSpan> Age)> _followerLags = [];

    /// <summary>Opens the store and starts the loop.</summary>
    /// <exception cref="StorageException">The store is locked or too new, or belongs to another node.</exception>
    public ReplicationLoop(
        NodeOptions options,
        StoreSupervisor supervisor,
        SocketThreads threads,
        NodeMetrics metrics,
        TimeProvider time,
        ILogger<Replica> logger)
    {
        Poller = options.UsesRuntimeSockets ? null : new Poller();
        var signal = new LoopSignal(Poller);
        _time = time;
        Alarms = new Alarms(time, logger);
        PeerDirectory = new PeerDirectory(options.NodeId, options.Addresses, time);
        _threads = new NodeThreads(signal, threads);
        var network = new PeerNetwork(PeerDirectory);
        (_store, _replica) = supervisor.Open(options, Random.Shared, logger, CreateReplica);
        _replica.LogWriter.OnFsync = metrics.RecordFsync;
        using (ExecutionContext.SuppressFlow())
        {
            _thread = new LoopThread(options.NodeId, _replica, signal, network.CheckKeepAlives, time);
            _maintenance = Task.Run(RunMaintenanceAsync);
        }

        metrics.CreateInstruments(
            () => (Status.Term, Status.IsLeader), () => _followerLags.Select(lag => (lag.Id, lag.Entries, lag.Age())));
        metrics.ObserveAvailability(
            () => Status.HasLeader, () => Status.GetFollowerHealth(), () => Status.GetQuorums());
        metrics.ObserveMembers(() => Status.CountMembers(), () => _replica.Membership.Status == MemberStatus.Removed);
        metrics.ObserveAlarms(Alarms);
        DirectorySize = new DirectorySize(options.DataDirectory, time);
        Volume = new Volume(options.DataDirectory);
        metrics.ObserveDisk(DirectorySize, Volume);
        metrics.ObserveQuota(() => (Quota.UsedBytes, Quota.LimitBytes), () => QuotaRejections);
        metrics.ObserveCache(() => CacheUsage);
        metrics.CreateExecutionCounters(() => WriteExecutions, () => WriteReexecutions);
        metrics.ObserveRebuilds(() => supervisor.RebuildCount);

        Replica CreateReplica(ReplicaOptions replicaOptions, NodeStore store)
        {
            store.DefaultKeyspaceEvents = options.KeyspaceEvents;
            return new Replica(replicaOptions, store, network, _threads, time, Random.Shared, logger, Alarms);
        }
    }

    /// <summary>The node's alarms.</summary>
    public Alarms Alarms { get; }

    /// <summary>The replica, for code that also runs in the simulation. Use only its thread-safe members.</summary>
    public Replica Replica => _replica;

    /// <summary>The other nodes that this node knows, members or not.</summary>
    public PeerDirectory PeerDirectory { get; }

    /// <inheritdoc cref="PeerDirectory.Members"/>
    public IReadOnlyList<RemoteNode> Peers => PeerDirectory.Members;

    /// <summary>The poller on which the loop reads peer sockets; null when the runtime's sockets are used.</summary>
    public Poller? Poller { get; }

    /// <summary>The port of the Redis listener, which is advertised to peers; null if there is no listener.</summary>
    public int? RedisPort { get; set; }

    /// <summary>The current monotonic timestamp, as from <see cref="TimeProvider.GetTimestamp"/>.</summary>
    public long Timestamp => _time.GetTimestamp();

    /// <inheritdoc cref="Replica.NowMs"/>
    public long ClusterTimeMs => _replica.NowMs;

    /// <summary>The most recently published status, which can be some milliseconds old.</summary>
    public ReplicaStatus Status => _thread.Problem is { } problem
        ? _replica.Status with { IsExcluded = true, Problem = problem }
        : _replica.Status;

    /// <inheritdoc cref="Replica.Unavailability"/>
    public string? Unavailability =>
        _replica.Unavailability ?? (_replacement is { } reason && _replica.Status.LeaderId is null ? reason : null);

    /// <summary>
    /// A member's message that another node has this node's ID now; null if there is none. Raft cannot tell this node
    /// of its removal then, so this stops it from serving for as long as it has no leader.
    /// </summary>
    public string? Replacement { set => _replacement = value; }

    /// <summary>Why the replica is halted (see <see cref="Replica.Failure"/>); null while it runs.</summary>
    public string? HaltReason => _replica.Failure is null ? null : _replica.Status.Problem;

    /// <inheritdoc cref="BlockedCommands.Count"/>
    public int BlockedCommandCount => _replica.Commands.Blocked.Count;

    /// <inheritdoc cref="CommandExecutor.WriteExecutions"/>
    public long WriteExecutions => _replica.Executor.WriteExecutions;

    /// <inheritdoc cref="CommandExecutor.WriteReexecutions"/>
    public long WriteReexecutions => _replica.Executor.WriteReexecutions;

    /// <inheritdoc cref="NodeStore.ExpiredKeyCount"/>
    public long ExpiredKeyCount => _store.ExpiredKeyCount;

    /// <inheritdoc cref="NodeStore.Visible"/>
    public KeySource Visible => _store.Visible;

    /// <inheritdoc cref="NodeStore.CacheUsage"/>
    public CacheUsage CacheUsage => _store.CacheUsage;

    /// <summary>The size of the data directory.</summary>
    public DirectorySize DirectorySize { get; }

    /// <summary>The volume of the data directory.</summary>
    public Volume Volume { get; }

    /// <inheritdoc cref="DiskQuota.Status"/>
    public QuotaStatus Quota => _replica.Quota.Status;

    /// <inheritdoc cref="DiskQuota.RejectionCount"/>
    public long QuotaRejections => _replica.Quota.RejectionCount;

    /// <inheritdoc cref="NodeStore.OnVisible"/>
    public Action<Entry?> OnVisible { set => _store.OnVisible = value; }

    /// <inheritdoc cref="Replica.Comparison"/>
    public StateComparison Comparison => _replica.Comparison;

    /// <inheritdoc cref="NodeStore.ListFiles"/>
    public IReadOnlyList<LiveFile> ListFiles(bool persistMemtables) => _store.ListFiles(persistMemtables);

    /// <summary>Gets an up-to-date status from the loop, for a caller that must observe its own change.</summary>
    public Task<ReplicaStatus> ReadStatusAsync() => QueryAsync(static replica => replica.StatusPublisher.Refresh());

    /// <inheritdoc cref="PeerDirectory.Find"/>
    public RemoteNode? FindPeer(string? id) => PeerDirectory.Find(id);

    /// <summary>Returns the time that has passed since a <see cref="Timestamp"/>.</summary>
    public TimeSpan ElapsedSince(long timestamp) => _time.GetElapsedTime(timestamp);

    /// <summary>Converts the difference between two <see cref="Timestamp"/> values to a duration.</summary>
    public TimeSpan ToTimeSpan(long ticks) => _time.GetElapsedTime(0, ticks);

    /// <inheritdoc cref="CommandExecutor.SubmitAsync"/>
    public Task SubmitAsync(PendingCommand command) => _replica.Executor.SubmitAsync(command);

    /// <inheritdoc cref="Replica.Post"/>
    public void Post(Action<Replica> action) => _replica.Post(action);

    /// <summary>Evaluates a function on the loop, at the start of an iteration.</summary>
    /// <returns>The function's result or exception. Continuations never run on the loop.</returns>
    public Task<T> QueryAsync<T>(Func<Replica, T> function) =>
        RunOnLoopAsync<T>((replica, complete) => complete(() => function(replica)));

    /// <summary>Runs an action on the loop, at the start of an iteration.</summary>
    public Task InvokeAsync(Action<Replica> action) => QueryAsync(replica =>
    {
        action(replica);
        return true;
    });

    /// <summary>Changes the cluster settings by appending a configuration entry.</summary>
    /// <param name="change">Computes the new settings from the latest ones in the log.</param>
    /// <returns>Null once the change is committed; otherwise an error message.</returns>
    public async Task<string?> UpdateSettingsAsync(Func<ClusterSettings, ClusterSettings> change)
    {
        var command = new PendingCommand([], Timestamp) { UpdateSettings = change, RequiresCommit = true };
        await SubmitAsync(command);
        return await command.Completion switch
        {
            WriteResult.Success => null,
            WriteResult.NotLeader { LeaderId: { } leader } => $"The leader is {leader}: send the request there.",
            WriteResult.Unknown unknown =>
                $"The change is in the log but not committed, so it may or may not take effect. {unknown.Reason}",
            WriteResult.Rejected rejected => rejected.Reason,
            _ => "The cluster has no leader: try again in a few seconds.",
        };
    }

    /// <summary>Makes a node the preferred leader, and waits until it has become the leader.</summary>
    /// <returns>Null on success; otherwise an error message.</returns>
    public async Task<string?> TransferLeadershipAsync(string to, TimeSpan timeout)
    {
        if (await UpdateSettingsAsync(settings => settings with { PreferredLeader = to }) is { } error)
        {
            return error;
        }

        Post(static replica => replica.Raft.ResetFailbackBackoff());
        var leaderId = await ReadWhenAsync(
            raft => raft.ActiveLeaderId == to, timeout, replica => replica.Raft.ActiveLeaderId);
        if (leaderId == to)
        {
            return null;
        }

        return $"{to} is now the preferred leader, but could not take over yet. "
            + "It will once it has caught up and can reach a majority.";
    }

    /// <summary>Prepares a shutdown. A leader transfers leadership to a follower and waits for the transfer.</summary>
    /// <returns>Whether this node was the leader and no longer is.</returns>
    public async Task<bool> ResignLeadershipAsync(TimeSpan timeout)
    {
        if (HaltReason is not null)
        {
            return false; // A halted replica neither leads nor learns of a leader.
        }

        var wasLeader = Status.IsLeader;
        await InvokeAsync(static replica =>
        {
            replica.Raft.MarkStopping();
            replica.Raft.TransferLeadership();
        });
        return await ReadWhenAsync(
            raft => !raft.IsTransferringLeadership && (raft.ActiveLeaderId is not null || raft.Peers.Count == 0),
            timeout,
            replica => wasLeader && replica.Raft.Role != Role.Leader);
    }

    /// <summary>Registers a new connection to a peer, and aborts the one that it replaces.</summary>
    /// <param name="replaced">Canceled once a newer connection has won, which might be registered already.</param>
    public void OnPeerConnected(RemoteNode peer, IPeerConnection connection, CancellationToken replaced) =>
        Post(replica => Register(replica, peer, connection, replaced));

    /// <summary>Unregisters a closed connection, unless a newer one has already replaced it.</summary>
    public void OnPeerDisconnected(RemoteNode peer, IPeerConnection connection) => Post(replica =>
    {
        if (peer.Connection == connection)
        {
            peer.Connection = null;
            replica.SetConnected(peer.Id, false);
        }
    });

    /// <summary>Delivers a peer's message to the replica. A message from a replaced connection is dropped.</summary>
    public void Receive(RemoteNode peer, IPeerConnection connection, Message message) => Post(replica =>
    {
        if (peer.Connection == connection)
        {
            replica.Receive(peer.Id, message);
        }
    });

    /// <summary>Waits until no command is in flight. Blocked commands do not count.</summary>
    public async Task DrainAsync()
    {
        while (_replica.Commands.InFlightCount > 0)
        {
            await Task.Delay(DrainPollInterval);
        }
    }

    /// <summary>Completes all pending requests, and rejects writes from now on.</summary>
    public Task StopWritesAsync() => InvokeAsync(static replica => replica.Stop());

    public void Dispose()
    {
        _stopping.Cancel();
        _thread.Dispose();
        _maintenance.Wait();
        _stopping.Dispose();
        _threads.Dispose();
        _replica.Sender.CloseSnapshots();
        _store.Dispose();
    }

    private static void Register(
        Replica replica, RemoteNode peer, IPeerConnection connection, CancellationToken replaced)
    {
        if (replaced.IsCancellationRequested)
        {
            return;
        }

        if (replica.Failure is not null)
        {
            connection.Abort(); // The handshake began before the replica halted.
        }

        if (peer.Connection is { } previous)
        {
            previous.Abort();
            replica.SetConnected(peer.Id, false);
        }

        peer.Connection = connection;
        peer.WasConnected = true;
        replica.SetConnected(peer.Id, true, peer.Format, peer.ConfiguredUrl);
    }

    /// <summary>Starts an operation on the loop that can complete in a later iteration.</summary>
    /// <param name="start">
    /// Starts the operation. To complete it, the operation calls the second argument, also on the loop, with a function
    /// that produces the result.
    /// </param>
    private Task<T> RunOnLoopAsync<T>(Action<Replica, Action<Func<T>>> start)
    {
        var completion = new TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously);
        Post(Start);
        return completion.Task;

        // An exception fails the caller's task. If it escaped into the loop, it would kill the process.
        void Start(Replica replica)
        {
            try
            {
                start(replica, Complete);
            }
            catch (Exception e)
            {
                completion.SetException(e);
            }
        }

        void Complete(Func<T> getResult)
        {
            try
            {
                completion.SetResult(getResult());
            }
            catch (Exception e)
            {
                completion.SetException(e);
            }
        }
    }

    private void SampleFollowerLags(Replica replica)
    {
        var followers = replica.Status is { IsLeader: true } status ? status.Peers : [];
        _followerLags =
            [.. followers.Select(peer => (peer.NodeId, peer.LagEntries, replica.Views.CreateLagReader(peer)))];
    }

    // Sweeps expired keys, which reads the disk and therefore runs on the thread pool, and samples the lag gauges.
    private async Task RunMaintenanceAsync()
    {
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                var hasMoreExpired = _replica.Expiration.Sweep(_replica.Status.IsLeader);
                Post(SampleFollowerLags);
                await Task.Delay(hasMoreExpired ? BacklogSweepInterval : SweepInterval, _stopping.Token)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            catch (StorageException e)
            {
                _thread.FailFast(e);
            }
        }
    }
}
