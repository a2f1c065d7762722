using KvStore.Node.Configuration;
using KvStore.Node.Telemetry;
using KvStore.Node.Transport;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Replication;

/// <summary>The node's loop, as everybody else reaches it: from any thread, and without waiting for it.</summary>
internal sealed class ReplicationLoop : IDisposable
{
    private const int AttemptsMax = 10; // To read what changes meanwhile.

    private static readonly TimeSpan DrainPause = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan EndsPause = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan MoreEndsPause = TimeSpan.FromMilliseconds(10);

    private readonly LoopOutput _output;
    private readonly LoopThread _thread;
    private readonly Task _endings;
    private readonly CancellationTokenSource _stopping = new();
    private readonly NodeStore _store;
    private readonly Replica _replica;
    private readonly TimeProvider _time;
    private volatile IReadOnlyList<(string Id, long Entries, Func<TimeSpan> Age)> _lags = [];

    /// <summary>Opens the store and starts the thread.</summary>
    /// <exception cref="StorageException">The store cannot be opened, or is damaged.</exception>
    public ReplicationLoop(
        NodeOptions options, SocketThreads threads, NodeMetrics metrics, TimeProvider time, ILogger<Replica> logger)
    {
        Poller = options.UsesRuntimeSockets ? null : new Poller();
        var signal = new LoopSignal(Poller);
        _time = time;
        _output = new LoopOutput(options.Addresses.Where(node => node.Id != options.NodeId), signal, threads);
        _store = NodeStore.Open(options.DataDirectory, options.NodeId);
        try
        {
            _replica = new Replica(options, _store, _output, time, Random.Shared, logger);
        }
        catch (ArgumentException e)
        {
            _store.Dispose();
            throw new StorageException(e.Message, e); // It is another cluster's.
        }

        using (ExecutionContext.SuppressFlow())
        {
            _thread = new LoopThread(options.NodeId, _replica, signal, Peers, time);
            _endings = Task.Run(RunActiveExpirationAsync);
        }

        metrics.CreateInstruments(
            () => (Status.Term, Status.IsLeader), () => _lags.Select(lag => (lag.Id, lag.Entries, lag.Age())));
    }

    /// <summary>The other nodes, in the order of <c>NODES</c>.</summary>
    public IReadOnlyCollection<RemoteNode> Peers => _output.Peers.Values;

    /// <summary>Where the loop waits for the sockets of other nodes; null where the runtime does.</summary>
    public Poller? Poller { get; }

    /// <summary>Where this node listens for Redis clients, which the others are told; null for nowhere.</summary>
    public int? RedisPort { get; set; }

    public long Timestamp => _time.GetTimestamp();

    /// <inheritdoc cref="Replica.NowMs"/>
    public long ClusterTimeMs => _replica.NowMs;

    /// <summary>What this node knew some milliseconds ago.</summary>
    public ReplicaStatus Status => _thread.Problem is not { } problem ? _replica.Status
        : _replica.Status with { IsExcluded = true, Problem = problem };

    /// <summary>What this node knows now, for whoever has just changed something.</summary>
    public Task<ReplicaStatus> ReadStatusAsync() => QueryAsync(static replica => replica.RefreshStatus());

    /// <summary>Another node; null for this one, and for a name that is none.</summary>
    public RemoteNode? FindPeer(string? id) => id is null ? null : _output.Peers.GetValueOrDefault(id);

    /// <inheritdoc cref="BlockedCommands.Count"/>
    public int BlockedCommandCount => _replica.Commands.Blocked.Count;

    public TimeSpan ElapsedSince(long timestamp) => _time.GetElapsedTime(timestamp);

    /// <summary>How long so many ticks of <see cref="Timestamp"/> are.</summary>
    public TimeSpan ToTimeSpan(long ticks) => _time.GetElapsedTime(0, ticks);

    /// <inheritdoc cref="NodeStore.ExpiredKeyCount"/>
    public long ExpiredKeyCount => _store.ExpiredKeyCount;

    /// <inheritdoc cref="NodeStore.Visible"/>
    public IKeySource Visible => _store.Visible;

    /// <inheritdoc cref="NodeStore.OnVisible"/>
    public Action<Entry?> OnVisible { set => _store.OnVisible = value; }

    /// <inheritdoc cref="Replica.Post"/>
    public void Post(Action<Replica> action) => _replica.Post(action);

    /// <inheritdoc cref="CommandQueue.SubmitAsync"/>
    public Task SubmitAsync(PendingCommand command) => _replica.Commands.SubmitAsync(command);

    /// <summary>Has the loop do something between two steps.</summary>
    /// <returns>
    /// What it returned. The caller goes on in the pool, or on its own thread if the loop was quicker.
    /// </returns>
    public Task<T> QueryAsync<T>(Func<Replica, T> function) =>
        AwaitAsync<T>((replica, end) => end(() => function(replica)));

    /// <inheritdoc cref="QueryAsync"/>
    public Task InvokeAsync(Action<Replica> action) => QueryAsync(replica =>
    {
        action(replica);
        return true;
    });

    /// <summary>Changes the settings in the log.</summary>
    /// <param name="change">Makes the new ones out of the newest there.</param>
    /// <returns>Null when they are committed; else why not, as a sentence.</returns>
    public async Task<string?> UpdateSettingsAsync(Func<ClusterSettings, ClusterSettings> change)
    {
        var command = new PendingCommand([], Timestamp) { UpdateSettings = change, RequiresCommit = true };
        await SubmitAsync(command);
        return await command.Completion switch
        {
            WriteResult.Success => null,
            WriteResult.NotLeader { LeaderId: { } leader } => $"{leader} leads: ask it.",
            WriteResult.Unknown unknown =>
                $"The change is in the log, but is not committed, and may stay or vanish. {unknown.Reason}",
            WriteResult.Rejected rejected => rejected.Reason,
            _ => "Nobody leads now: try again in a few seconds.",
        };
    }

    /// <summary>Makes another node the preferred leader, and waits until it leads.</summary>
    /// <returns>Null when it does; else why not, as a sentence.</returns>
    public async Task<string?> TransferLeadershipAsync(string to, TimeSpan timeout)
    {
        if (await UpdateSettingsAsync(settings => settings with { PreferredLeader = to }) is { } refusal)
        {
            return refusal;
        }

        Post(static replica => replica.Raft.ResetFailbackBackoff());
        return await ReadWhenAsync(
            raft => raft.ActiveLeaderId == to, timeout, replica => replica.Raft.ActiveLeaderId) == to
            ? null
            : $"{to} is the preferred leader now, but could not take over yet. It will when it has the whole log and hears a majority.";
    }

    /// <summary>
    /// Transfers leadership to another node, if this one leads, and waits until its writes are answered.
    /// </summary>
    /// <returns>Whether it has led, and leads no more.</returns>
    public async Task<bool> ResignLeadershipAsync(TimeSpan timeout)
    {
        var wasLeader = Status.IsLeader;
        await InvokeAsync(static replica => replica.Raft.TransferLeadership());
        return await ReadWhenAsync(
            raft => !raft.IsTransferringLeadership && raft.ActiveLeaderId is not null,
            timeout,
            replica => wasLeader && replica.Raft.Role != Role.Leader);
    }

    /// <summary>
    /// Reads keys as of one moment, as this node shows them. What is in memory is read in place, on the thread that the
    /// request came on; what is on disk, in the pool; and what takes long, on a thread of its own. So neither sockets
    /// nor the loop wait for it.
    /// </summary>
    /// <param name="read">Called again if one of them changes meanwhile.</param>
    /// <param name="after">
    /// What the client's session has seen, and this node must show first; null without a session.
    /// </param>
    /// <param name="isLatest">
    /// Whether it is the end of the log, and nothing that could be lost: only the leader can tell.
    /// </param>
    /// <param name="tryInline">False for who has tried it, and got a <see cref="OffloadRequiredException"/>.</param>
    /// <exception cref="OffloadRequiredException">They change faster than it can read.</exception>
    public async Task<(ReadOutcome Outcome, T? Result)> ReadAsync<T>(
        Func<Transaction, T> read, LogPosition? after = null, bool isLatest = false, bool tryInline = true)
    {
        var txn = new Transaction(isLatest ? _store.LogTail : Visible);
        var result = default(T);
        for (var attempt = tryInline ? 0 : 1; ; attempt++)
        {
            try
            {
                if (attempt == 0)
                {
                    Read(CommandQueue.MaxShortSteps, isInMemory: true);
                }
                else
                {
                    await _output.RunOnWorkerAsync(
                        () => Read(attempt == 1 ? CommandQueue.MaxShortSteps : long.MaxValue),
                        isLongRunning: attempt > 1);
                }

                return isLatest ? await AwaitAsync<(ReadOutcome, T?)>(ConfirmLatest)
                    : after is null && IsCurrent(txn) ? (ReadOutcome.Ready, result)
                    : await ReadAfterAsync(after ?? default, _ => ReadChanges()!);
            }
            catch (OffloadRequiredException) when (attempt < AttemptsMax)
            {
                // Once more, where it may take longer.
            }
        }

        void Read(long stepsMax, bool isInMemory = false)
        {
            txn.StepBudget = stepsMax;
            txn.IsCacheOnly = isInMemory;
            txn.Begin(ClusterTimeMs);
            result = read(txn);
        }

        void ConfirmLatest(Replica replica, Action<Func<(ReadOutcome, T?)>> end)
        {
            ReadChanges();
            replica.ConfirmLatest(after ?? default, txn.ReadPosition, outcome => end(() => (outcome, result)));
        }

        // On the loop: only what has changed meanwhile, and nothing from disk.
        T? ReadChanges()
        {
            if (!IsCurrent(txn))
            {
                txn.StepBudget = CommandQueue.MaxShortSteps;
                txn.IsCacheOnly = true;
                txn.BeginReexecution(ClusterTimeMs);
                result = read(txn);
            }

            return result;
        }
    }

    /// <inheritdoc cref="LoopOutput.TryAcquireDiskReadPermit"/>
    public DiskReadPermit TryAcquireDiskReadPermit() => _output.TryAcquireDiskReadPermit();

    /// <summary>Waits until a session may read here, and reads on the loop.</summary>
    /// <param name="after">What the session has seen; default for nothing.</param>
    public Task<(ReadOutcome Outcome, T? Result)> ReadAfterAsync<T>(LogPosition after, Func<Replica, T> read) =>
        AwaitAsync<(ReadOutcome, T?)>((replica, end) => replica.ReadAfter(
            after, outcome => end(() => (outcome, outcome == ReadOutcome.Ready ? read(replica) : default))));

    /// <summary>Waits until something is so, or for so long, and then reads on the loop.</summary>
    /// <param name="condition">Asked after each step of the loop.</param>
    public Task<T> ReadWhenAsync<T>(Func<RaftNode, bool> condition, TimeSpan timeout, Func<Replica, T> read) =>
        AwaitAsync<T>((replica, end) => replica.WaitUntil(condition, timeout, () => end(() => read(replica))));

    /// <summary>There is a connection to another node. It takes the place of an older one.</summary>
    public void OnPeerConnected(RemoteNode peer, IPeerConnection connection) => Post(replica =>
    {
        if (peer.Connection is { } older)
        {
            older.Abort();
            replica.SetConnected(peer.Id, false);
        }

        peer.Connection = connection;
        peer.WasConnected = true;
        replica.SetConnected(peer.Id, true, peer.Format);
    });

    /// <summary>It has ended.</summary>
    public void OnPeerDisconnected(RemoteNode peer, IPeerConnection connection) => Post(replica =>
    {
        if (peer.Connection == connection)
        {
            peer.Connection = null;
            replica.SetConnected(peer.Id, false);
        }
    });

    /// <summary>A message has come over a connection.</summary>
    public void Receive(RemoteNode peer, IPeerConnection connection, Message message) => Post(replica =>
    {
        if (peer.Connection == connection)
        {
            replica.Receive(peer.Id, message);
        }
    });

    /// <summary>Waits until every write that has come is answered.</summary>
    public async Task DrainAsync()
    {
        while (_replica.Commands.InFlightCount > 0)
        {
            await Task.Delay(DrainPause);
        }
    }

    /// <summary>Answers what is open, and takes no more writes.</summary>
    public Task StopWritesAsync() => InvokeAsync(static replica => replica.Stop());

    public void Dispose()
    {
        _stopping.Cancel();
        _thread.Dispose();
        _endings.Wait();
        _stopping.Dispose();
        _output.Dispose();
        _replica.CloseSnapshots();
        _store.Dispose();
    }

    private bool IsCurrent(Transaction keys) => keys.Validate(ClusterTimeMs, toleranceMs: long.MaxValue);

    // Has the loop begin something that ends later, also on the loop, with what is read then.
    private Task<T> AwaitAsync<T>(Action<Replica, Action<Func<T>>> begin)
    {
        var done = new TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously);
        Post(replica => Try(() => begin(replica, read => Try(() => done.SetResult(read())))));
        return done.Task;

        void Try(Action step)
        {
            try
            {
                step();
            }
            catch (Exception e)
            {
                done.SetException(e); // A question that has no answer is its asker's trouble, and not the node's.
            }
        }
    }

    // On threads of the pool, since it reads the disk.
    private async Task RunActiveExpirationAsync()
    {
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                var isMore = _replica.Proposer.SweepExpiredKeys(_replica.Status.IsLeader);
                Post(replica => _lags = replica.GetFollowerLags());
                await Task.Delay(isMore ? MoreEndsPause : EndsPause, _stopping.Token)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            catch (StorageException e)
            {
                _thread.FailFast(e);
            }
        }
    }
}
