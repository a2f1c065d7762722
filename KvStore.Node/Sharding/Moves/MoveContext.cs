using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>What both sides of a move need of their node. Thread-safe.</summary>
/// <remarks>
/// Time, randomness and the network are injected, and every continuation returns to the caller's synchronization
/// context, so the simulation runs the same code as a real node. Methods throw <see cref="MoveException"/>.
/// </remarks>
/// <param name="Send">Sends a request to the leader of its receiver.</param>
/// <param name="AddScript">Caches a script in a transaction.</param>
internal sealed record MoveContext(
    string Shard,
    Replica Replica,
    RaftLimits Limits,
    Func<ShardRequest, CancellationToken, Task<ShardResponse>> Send,
    Action<Transaction, MovedScript> AddScript,
    TimeProvider Time,
    Random Random,
    ILogger Log)
{
    /// <summary>The time between two attempts at a step, and between two offers.</summary>
    public static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(200);

    /// <summary>How many times smaller a step is on a busy shard, whose writes wait behind it in the log.</summary>
    public const int ThrottledSizeDivisor = 4;

    // More would conflict with the clients' writes too often.
    private const int MaxKeysPerBatch = 512;
    private const int SkippedKeysPerKey = 8; // Passing over so many takes about as long as deleting one.

    // After so many responses in a row have broken off, the start of another is no sign of progress.
    private const int MaxBrokenPulls = 3;

    private int _unfinishedPulls;
    private volatile Period? _wait;
    private volatile Period? _takeover;

    /// <summary>
    /// How far the difference of two cluster times may be from the <see cref="SlotMove.TimeShiftMs"/> at a handover.
    /// A TTL changes by the error, and the slots can pause for as long.
    /// </summary>
    public long MaxClockSkewMs { get; init; } = 1_000;

    /// <summary>This shard's entry in this node's <c>SHARDS</c>.</summary>
    public string Address { get; init; } = "";

    /// <summary>The names in this node's <c>SHARDS</c>.</summary>
    public IReadOnlyList<string> ConfiguredShards { get; init; } = [];

    /// <summary>Returns whether the shard's backups have a log index. Without backups, it returns true.</summary>
    public Func<long, bool> HasBackedUp { get; init; } = static _ => true;

    public BackgroundPacer Pacer { get; init; } = Replica.Pacer;

    public ReplicationLoop Loop { get; } = new(Replica);

    /// <summary>What holds the current move up; null if nothing does.</summary>
    public string? Problem
    {
        get => _wait?.Subject;
        set => _wait = value is null ? null : new Period(value, _wait?.StartedAt ?? Time.GetTimestamp());
    }

    /// <summary>How long there has been a <see cref="Problem"/>, whichever it was.</summary>
    public TimeSpan WaitDuration => _wait is { } wait ? Time.GetElapsedTime(wait.StartedAt) : TimeSpan.Zero;

    /// <summary>How long this node has been taking slots over; zero if it is not.</summary>
    public TimeSpan TakeoverDuration => _takeover is { } takeover && takeover.Subject == TakeoverId
        ? Time.GetElapsedTime(takeover.StartedAt)
        : TimeSpan.Zero;

    /// <summary>By name, the ID of the replication group that has last answered at each shard's address.</summary>
    public IReadOnlyDictionary<string, string?> Peers { get; set; } = new Dictionary<string, string?>();

    /// <summary>The slot map of the log tail, which need not be committed.</summary>
    public SlotMap? LatestMap => Replica.Store.State.LogTail.Catalog.Slots?.AsStoredBy(ClusterId);

    public string ClusterId => Replica.Store.Log.HardState.ClusterId;

    private string? TakeoverId => LatestMap?.Move is { Phase: MovePhase.TakingOver } move ? move.Id : null;

    /// <summary>Starts a span in the trace of a move; null if that is not traced.</summary>
    public static Activity? StartSpan(string name, SlotMove move) =>
        ActivityContext.TryParse(move.TraceParent, traceState: null, isRemote: true, out var parent)
            ? NodeTracing.Start(name, ActivityKind.Internal, parent)
                ?.SetTag("kvstore.move.source", move.Source)
                .SetTag("kvstore.move.target", move.Target)
                .SetTag("kvstore.move.slots", move.Slots.ToString())
            : null;

    /// <param name="map">This shard's committed map.</param>
    public async Task<ShardResponse> SendAsync(
        string shard, SlotMap map, ShardRequest request, CancellationToken cancellationToken)
    {
        var response = await Send(new(request) { Receiver = shard, Map = map.ToBytes() }, cancellationToken);
        if (request.Type == ShardRequest.Types.Kind.Pull)
        {
            Volatile.Write(ref _unfinishedPulls, 0);
        }

        return response;
    }

    /// <summary>Notes that a response has begun to arrive. That of a pull can take minutes.</summary>
    public void OnReceiving(ShardRequest request)
    {
        var isPull = request.Type == ShardRequest.Types.Kind.Pull;
        if (isPull && Interlocked.Increment(ref _unfinishedPulls) <= MaxBrokenPulls)
        {
            Problem = null;
        }
    }

    /// <summary>Tells other shards of a committed map now, because some clients follow only one redirection.</summary>
    public Task AnnounceAsync(SlotMap map, IEnumerable<string> shards, CancellationToken cancellationToken) =>
        Task.WhenAll(shards.Where(shard => shard != Shard).Select(async shard =>
        {
            try
            {
                await SendAsync(shard, map, new ShardRequest(), cancellationToken);
            }
            catch (MoveException)
            {
                // It polls this shard when it is back.
            }
        }));

    public Task DelayAsync(CancellationToken cancellationToken) => Task.Delay(RetryInterval, Time, cancellationToken);

    /// <summary>Waits until this shard's cluster time has passed a time of another.</summary>
    public async Task WaitForClockAsync(long timeMs, CancellationToken cancellationToken)
    {
        var move = LatestMap?.Move;
        while (timeMs - Replica.NowMs is >= 0 and var behindMs)
        {
            if (!Replica.Status.IsLeader || LatestMap?.Move != move)
            {
                throw MoveException.Conflict("The move or the leader has changed.");
            }

            Problem = behindMs > MaxClockSkewMs
                ? $"The cluster time of {Shard} is behind. The move continues by itself within "
                    + $"{Math.Ceiling(behindMs / 60_000.0)} min."
                : null;
            var delay = TimeSpan.FromMilliseconds(Math.Min(behindMs, MaxClockSkewMs) + 1);
            await Task.Delay(delay, Time, cancellationToken);
        }
    }

    /// <summary>Reads the slot map linearizably; null if the shard has none.</summary>
    public Task<SlotMap?> ReadMapAsync() => ExecuteAsync(static (_, _) => { });

    /// <summary>Changes the slot map, and returns it once it is committed.</summary>
    /// <param name="change">It can run more than once, and may throw a <see cref="MoveException"/>.</param>
    public async Task<SlotMap> UpdateAsync(Func<SlotMap, SlotMap> change) =>
        await ExecuteAsync((txn, map) => txn.PutSlots(change(map)))
        ?? throw new MoveException($"{Shard} has not joined a cluster yet. Ask a shard that is a member.");

    /// <summary>Takes a step of a move, unless another leader, an operator or a flush has changed the move.</summary>
    /// <returns>The committed map afterwards.</returns>
    public async Task<SlotMap> StepAsync(
        SlotMove expected, Action<Transaction, SlotMap> step, Func<bool>? precondition = null)
    {
        return (await ExecuteAsync(Execute, precondition))!;

        void Execute(Transaction txn, SlotMap map)
        {
            var isCurrent = map.Move == expected && !map.IsReplaced;
            step(txn, isCurrent ? map : throw MoveException.Conflict("The move has changed."));
        }
    }

    /// <summary>Replaces or ends a move, like <see cref="StepAsync"/>.</summary>
    public Task<SlotMap> ReplaceAsync(SlotMove expected, SlotMove? next) =>
        StepAsync(expected, (txn, map) => txn.PutSlots(map with { Move = next }));

    /// <summary>Runs a transaction if the shard has a map, and waits until all that it has seen is committed.</summary>
    /// <param name="precondition">See <see cref="PendingCommand.Precondition"/>.</param>
    public async Task<SlotMap?> ExecuteAsync(Action<Transaction, SlotMap> execute, Func<bool>? precondition = null)
    {
        SlotMap? map = null;
        MoveException? refusal = null;
        var command = new PendingCommand(key: default, arrivedAt: 0)
        {
            Execute = Run,
            Precondition = precondition,
            RequiresCommit = true,
        };
        var result = await Replica.Writes.Queue.RunAsync(command);
        await Task.Yield(); // The completing thread has clients' replies to send.
        if (TakeoverId is var id && id != _takeover?.Subject)
        {
            _takeover = id is null ? null : new Period(id, Time.GetTimestamp());
        }

        return result switch
        {
            WriteResult.Success or WriteResult.Unchanged or WriteResult.Unknown { IsCommitted: true } =>
                refusal is null ? map : throw refusal,
            WriteResult.Rejected rejected =>
                throw new MoveException($"{Shard}: {rejected.Reason}")
                {
                    IsOutOfSpace = rejected.IsOutOfSpace,
                    ExceedsSizeLimit = rejected.ExceedsSizeLimit,
                },
            WriteResult.Unknown unknown => throw new MoveException($"{Shard}: {unknown.Reason}"),
            _ => throw new MoveException($"{Shard} is changing its leader."),
        };

        void Run(Transaction txn)
        {
            refusal = null;
            txn.Budget.LimitBytes = ExecutionBudget.MaxLimitBytes;
            try
            {
                if (txn.ReadSlots() is { } current)
                {
                    execute(txn, current.AsStoredBy(ClusterId));
                }
            }
            catch (MoveException e)
            {
                txn.DiscardWrites();
                refusal = e;
            }

            map = txn.Catalog.Slots?.AsStoredBy(ClusterId);
        }
    }

    /// <summary>Opens a snapshot of some slots, with all that is committed. Call it on the loop.</summary>
    /// <param name="move">A move that the snapshot has to reflect.</param>
    public SlotSnapshot OpenSnapshot(SlotMove move, SlotSet slots) =>
        GetCommittedCatalog().Slots?.AsStoredBy(ClusterId).Move == move
            ? new(Replica.Store.State.OpenView(Replica.Raft.ApplicableIndex, prefixOnly: true, nowMs: 0), slots)
            : throw new MoveException($"{Shard} is catching up with its log.");

    /// <summary>Returns the catalog as of the last entry that is committed and visible. Call it on the loop.</summary>
    public DatabaseCatalog GetCommittedCatalog()
    {
        Replica.Health.ThrowIfHalted();
        return Replica.Health.Damage is null
            ? Replica.Store.State.GetCatalogAt(Replica.Raft.ApplicableIndex)
            : throw new MoveException($"The data of the leader of {Shard} is damaged.");
    }

    /// <summary>Deletes all keys that the shard does not own, for as long as its move stays the same.</summary>
    public async Task DeleteForeignKeysAsync(SlotMap map, CancellationToken cancellationToken)
    {
        var move = map.Move!;
        using var span = StartSpan("delete keys", move);
        if (!map.HasSlots(Shard))
        {
            await StepAsync(move, static (txn, _) => txn.DeleteAllForeignKeys());
            return;
        }

        var foreign = new SlotSet(slot => !map.Owns(slot));
        await VisitKeysAsync(move, foreign, DeleteAsync, cancellationToken);

        async Task DeleteAsync(ListedKey[] keys)
        {
            await StepAsync(move, (txn, _) => txn.DeleteForeignKeys(keys.Select(key => key.Key)));
            Problem = null;
        }
    }

    /// <summary>Rests after a throttled step that has begun at a timestamp. Either shard may be the busy one.</summary>
    public Task RestAsync(long startedAt, CancellationToken cancellationToken)
    {
        // A step that takes longer has mostly waited, as for a distant follower.
        const double MaxStepMs = 25;
        var step = TimeSpan.FromMilliseconds(Math.Min(Time.GetElapsedTime(startedAt).TotalMilliseconds, MaxStepMs));
        return Task.Delay(Pacer.TakeRest(BackgroundWork.Move, step, load: 1), Time, cancellationToken);
    }

    /// <summary>Passes the committed keys of some slots, with their sizes, to a function in small batches.</summary>
    public async Task VisitKeysAsync(
        SlotMove move,
        SlotSet slots,
        Func<ListedKey[], Task> visit,
        CancellationToken cancellationToken)
    {
        using var snapshot = await Loop.QueryAsync(_ => OpenSnapshot(move, slots));
        using var keys = snapshot.ListKeys().GetEnumerator();
        for (var hasMore = true; hasMore;)
        {
            var startedAt = Time.GetTimestamp();
            var isThrottled = Pacer.IsBusy && !move.IsHandover;
            var batch = new List<ListedKey>();
            var budget = SkippedKeysPerKey * MaxKeysPerBatch / (isThrottled ? ThrottledSizeDivisor : 1);
            while (budget > 0 && (hasMore = keys.MoveNext()))
            {
                budget -= keys.Current is null ? 1 : SkippedKeysPerKey;
                if (keys.Current is { } key)
                {
                    batch.Add(key);
                }
            }

            if (batch is not [])
            {
                await visit([.. batch]);
            }

            if (isThrottled)
            {
                await RestAsync(startedAt, cancellationToken);
            }

            await Task.Yield();
            cancellationToken.ThrowIfCancellationRequested();
        }
    }

    private sealed record Period(string Subject, long StartedAt);
}
