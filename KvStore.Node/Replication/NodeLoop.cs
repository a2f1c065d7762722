using KvStore.Node.Configuration;
using KvStore.Node.Telemetry;
using KvStore.Node.Transport;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Replication;

/// <summary>The node's loop, as everybody else reaches it: from any thread, and without waiting for it.</summary>
internal sealed class NodeLoop : IDisposable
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
    public NodeLoop(NodeOptions options, SocketThreads threads, NodeMetrics metrics, TimeProvider time, ILogger<Replica> logger)
    {
        Poller = options.UsesRuntimeSockets ? null : new Poller();
        var signal = new LoopSignal(Poller);
        (_time, _output) = (time, new LoopOutput(options.Addresses.Where(node => node.Id != options.NodeId), signal, threads));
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
            _endings = Task.Run(EndValuesAsync);
        }

        metrics.Observe(() => (Status.Term, Status.IsLeader), () => _lags.Select(lag => (lag.Id, lag.Entries, lag.Age())));
    }

    /// <summary>The other nodes, in the order of <c>NODES</c>.</summary>
    public IReadOnlyCollection<RemoteNode> Peers => _output.Peers.Values;

    /// <summary>Where the loop waits for the sockets of other nodes; null where the runtime does.</summary>
    public Poller? Poller { get; }

    /// <summary>Where this node listens for Redis clients, which the others are told; null for nowhere.</summary>
    public int? RedisPort { get; set; }

    public long Now => _time.GetTimestamp();

    /// <inheritdoc cref="Replica.NowMs"/>
    public long ClusterTimeMs => _replica.NowMs;

    /// <summary>What this node knew some milliseconds ago.</summary>
    public ReplicaStatus Status => _thread.Problem is not { } problem ? _replica.Status
        : _replica.Status with { IsExcluded = true, Problem = problem };

    /// <summary>What this node knows now, for whoever has just changed something.</summary>
    public Task<ReplicaStatus> ReadStatusAsync() => CallAsync(static replica => replica.ReadStatus());

    /// <summary>Another node; null for this one, and for a name that is none.</summary>
    public RemoteNode? PeerOf(string? id) => id is null ? null : _output.Peers.GetValueOrDefault(id);

    /// <inheritdoc cref="KeyWaits.Count"/>
    public int WaitingForKeys => _replica.Commands.Waits.Count;

    public TimeSpan ElapsedSince(long timestamp) => _time.GetElapsedTime(timestamp);

    /// <summary>How long so many ticks of <see cref="Now"/> are.</summary>
    public TimeSpan TimeOf(long ticks) => _time.GetElapsedTime(0, ticks);

    /// <inheritdoc cref="NodeStore.EndedValues"/>
    public long EndedValues => _store.EndedValues;

    /// <inheritdoc cref="NodeStore.Shown"/>
    public IKeySource Shown => _store.Shown;

    /// <inheritdoc cref="NodeStore.WhenShown"/>
    public Action<Entry?> WhenShown { set => _store.WhenShown = value; }

    /// <inheritdoc cref="Replica.Post"/>
    public void Post(Action<Replica> action) => _replica.Post(action);

    /// <inheritdoc cref="CommandQueue.AddAsync"/>
    public Task ProposeAsync(PendingCommand command) => _replica.Commands.AddAsync(command);

    /// <summary>Has the loop do something between two steps.</summary>
    /// <returns>What it returned. The caller goes on in the pool, or on its own thread if the loop was quicker.</returns>
    public Task<T> CallAsync<T>(Func<Replica, T> function) => AwaitAsync<T>((replica, end) => end(() => function(replica)));

    /// <inheritdoc cref="CallAsync"/>
    public Task DoAsync(Action<Replica> action) => CallAsync(replica =>
    {
        action(replica);
        return true;
    });

    /// <summary>Changes the settings in the log.</summary>
    /// <param name="change">Makes the new ones out of the newest there.</param>
    /// <returns>Null when they are committed; else why not, as a sentence.</returns>
    public async Task<string?> ConfigureAsync(Func<Settings, Settings> change)
    {
        var command = new PendingCommand([], Now) { Configure = change, MustCommit = true };
        await ProposeAsync(command);
        return await command.Done switch
        {
            WriteResult.Success => null,
            WriteResult.NotLeader { LeaderId: { } leader } => $"{leader} leads: ask it.",
            WriteResult.Unknown unknown => $"The change is in the log, but is not committed, and may stay or vanish. {unknown.Reason}",
            WriteResult.Rejected rejected => rejected.Reason,
            _ => "Nobody leads now: try again in a few seconds.",
        };
    }

    /// <summary>Makes another node the preferred leader, and waits until it leads.</summary>
    /// <returns>Null when it does; else why not, as a sentence.</returns>
    public async Task<string?> TransferAsync(string to, TimeSpan patience)
    {
        if (await ConfigureAsync(settings => settings with { PreferredLeader = to }) is { } refusal)
        {
            return refusal;
        }

        Post(static replica => replica.Raft.ForgetReturns());
        return await ReadWhenAsync(raft => raft.LeaderHeard == to, patience, replica => replica.Raft.LeaderHeard) == to
            ? null
            : $"{to} is the preferred leader now, but could not take over yet. It will when it has the whole log and hears a majority.";
    }

    /// <summary>Transfers leadership to another node, if this one leads, and waits until its writes are answered.</summary>
    /// <returns>Whether it has led, and leads no more.</returns>
    public async Task<bool> TransferAwayAsync(TimeSpan patience)
    {
        var wasLeader = Status.IsLeader;
        await DoAsync(static replica => replica.Raft.TransferAway());
        return await ReadWhenAsync(
            raft => !raft.IsTransferring && raft.LeaderHeard is not null, patience, replica => wasLeader && replica.Raft.Role != Role.Leader);
    }

    /// <summary>
    /// Reads keys as of one moment, as this node shows them. What is in memory is read in place, on the thread that the request came on;
    /// what is on disk, in the pool; and what takes long, on a thread of its own. So neither sockets nor the loop wait for it.
    /// </summary>
    /// <param name="read">Called again if one of them changes meanwhile.</param>
    /// <param name="after">What the client's session has seen, and this node must show first; null without a session.</param>
    /// <param name="isLatest">Whether it is the end of the log, and nothing that could be lost: only the leader can tell.</param>
    /// <param name="isInPlace">False for who has tried it, and got a <see cref="TooLongException"/>.</param>
    /// <exception cref="TooLongException">They change faster than it can read.</exception>
    public async Task<(ReadOutcome Outcome, T? Result)> ReadAsync<T>(
        Func<Transaction, T> read, LogPosition? after = null, bool isLatest = false, bool isInPlace = true)
    {
        var (keys, result) = (new Transaction(isLatest ? _store.Newest : Shown), default(T));
        for (var attempt = isInPlace ? 0 : 1; ; attempt++)
        {
            try
            {
                if (attempt == 0)
                {
                    Read(CommandQueue.StepsMax, isInMemory: true);
                }
                else
                {
                    await _output.RunAsync(() => Read(attempt == 1 ? CommandQueue.StepsMax : long.MaxValue), isLong: attempt > 1);
                }

                return isLatest ? await AwaitAsync<(ReadOutcome, T?)>(ConfirmLatest)
                    : after is null && IsCurrent(keys) ? (ReadOutcome.Ready, result)
                    : await ReadAfterAsync(after ?? default, _ => ReadChanges()!);
            }
            catch (TooLongException) when (attempt < AttemptsMax)
            {
                // Once more, where it may take longer.
            }
        }

        void Read(long stepsMax, bool isInMemory = false)
        {
            (keys.StepsMax, keys.IsInMemory) = (stepsMax, isInMemory);
            keys.Begin(ClusterTimeMs);
            result = read(keys);
        }

        void ConfirmLatest(Replica replica, Action<Func<(ReadOutcome, T?)>> end)
        {
            ReadChanges();
            replica.ConfirmLatest(after ?? default, keys.ReadAt, outcome => end(() => (outcome, result)));
        }

        // On the loop: only what has changed meanwhile, and nothing from disk.
        T? ReadChanges()
        {
            if (!IsCurrent(keys))
            {
                (keys.StepsMax, keys.IsInMemory) = (CommandQueue.StepsMax, true);
                keys.Repeat(ClusterTimeMs);
                result = read(keys);
            }

            return result;
        }
    }

    /// <inheritdoc cref="LoopOutput.TryTakeDiskPlace"/>
    public DiskPlace TryTakeDiskPlace() => _output.TryTakeDiskPlace();

    /// <summary>Waits until a session may read here, and reads on the loop.</summary>
    /// <param name="after">What the session has seen; default for nothing.</param>
    public Task<(ReadOutcome Outcome, T? Result)> ReadAfterAsync<T>(LogPosition after, Func<Replica, T> read) =>
        AwaitAsync<(ReadOutcome, T?)>((replica, end) => replica.ReadAfter(
            after, outcome => end(() => (outcome, outcome == ReadOutcome.Ready ? read(replica) : default))));

    /// <summary>Waits until something is so, or for so long, and then reads on the loop.</summary>
    /// <param name="isSo">Asked after each step of the loop.</param>
    public Task<T> ReadWhenAsync<T>(Func<RaftNode, bool> isSo, TimeSpan patience, Func<Replica, T> read) =>
        AwaitAsync<T>((replica, end) => replica.Await(isSo, patience, () => end(() => read(replica))));

    /// <summary>There is a connection to another node. It takes the place of an older one.</summary>
    public void Connect(RemoteNode peer, IPeerConnection connection) => Post(replica =>
    {
        if (peer.Connection is { } older)
        {
            older.Abort();
            replica.Connected(peer.Id, false);
        }

        (peer.Connection, peer.WasConnected) = (connection, true);
        replica.Connected(peer.Id, true, peer.Format);
    });

    /// <summary>It has ended.</summary>
    public void Disconnect(RemoteNode peer, IPeerConnection connection) => Post(replica =>
    {
        if (peer.Connection == connection)
        {
            peer.Connection = null;
            replica.Connected(peer.Id, false);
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
        while (_replica.Commands.Open > 0)
        {
            await Task.Delay(DrainPause);
        }
    }

    /// <summary>Answers what is open, and takes no more writes.</summary>
    public Task StopWritesAsync() => DoAsync(static replica => replica.Stop());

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

    private bool IsCurrent(Transaction keys) => keys.IsCurrent(ClusterTimeMs, lateMs: long.MaxValue);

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
    private async Task EndValuesAsync()
    {
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                var isMore = _replica.Proposals.EndValues(_replica.Status.IsLeader);
                Post(replica => _lags = replica.FindLags());
                await Task.Delay(isMore ? MoreEndsPause : EndsPause, _stopping.Token)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            catch (StorageException e)
            {
                _thread.EndProcess(e);
            }
        }
    }
}
