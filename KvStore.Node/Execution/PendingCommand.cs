using KvStore.Node.ExactlyOnce;
using KvStore.Node.Runtime;
using KvStore.Storage;
using static KvStore.Node.Execution.CommandState;

namespace KvStore.Node.Execution;

/// <summary>
/// A command from its submission until its result is published: an immutable request, and a <see cref="State"/> that
/// changes only through checked transitions.
/// </summary>
/// <param name="key">The command's first key, which appears in diagnostics; or empty.</param>
/// <param name="arrivedAt">The timestamp of its arrival; 0 for an internal command, which has no client.</param>
internal class PendingCommand(ReadOnlyMemory<byte> key, long arrivedAt) : ICommandHandler
{
    private static readonly Action Published = static () => { };

    private Action? _onPublished; // The waiting callbacks, and then the marker Published.
    private ISideEffects? _sideEffects;

    /// <summary>The <see cref="ICommandHandler"/>, whose writes become one entry, unless a subclass has one.</summary>
    public Action<Transaction>? Execute { get; init; }

    /// <summary>Whether the handler never writes, like a read that is pipelined behind a write.</summary>
    public bool IsReadOnly { get; init; }

    /// <summary>Computes new cluster settings from the latest ones in the log; null for a write.</summary>
    public Func<ClusterSettings, ClusterSettings>? UpdateSettings { get; init; }

    /// <summary>The connection whose earlier commands this one must not overtake; null if there is none.</summary>
    public CommandPipeline? Pipeline { get; init; }

    /// <summary>What makes the command recoverable after a failover; null unless a proxy has relayed it.</summary>
    public IRelayedCommand? Relayed { get; init; }

    /// <summary>The latest position that the client's session has seen. The log must contain it.</summary>
    public LogPosition SessionPosition { get; init; }

    /// <summary>The client's idempotency key for this write; null if it sent none.</summary>
    public string? IdempotencyKey { get; init; }

    /// <summary>A hash of the request, which detects the reuse of an idempotency key for a different write.</summary>
    public ulong Fingerprint { get; init; }

    /// <inheritdoc cref="Entry.Writer"/>
    public object? Writer { get; init; }

    /// <summary>Runs on the loop just before the write would be logged. If it is false, that is rejected.</summary>
    public Func<bool>? Precondition { get; init; }

    /// <summary>Whether the write succeeds only once it is committed, even if the write quorum is met.</summary>
    public bool RequiresCommit { get; init; }

    /// <summary>Whether the leader's lease can confirm a result that logs nothing, in place of a round trip.</summary>
    public bool AllowsLeaseRead { get; init; }

    /// <summary>The context of the request's span; <c>default</c> if the request is not sampled.</summary>
    public ActivityContext Trace { get; init; }

    /// <summary>Is canceled when the client has closed its connection, or its side of it.</summary>
    public CancellationToken ClientClosed { get; init; }

    /// <summary>Whether the request is so large that it starts on a dedicated thread.</summary>
    public bool IsExpensive { get; init; }

    /// <summary>Whether the handler must not run before the earlier commands of its pipeline are sequenced.</summary>
    public bool RunsInOrder { get; init; }

    /// <summary>The memory that the command occupies while it is queued without having been executed.</summary>
    public long RequestBytes { get; init; }

    /// <summary>The keys on which the command blocks while it <see cref="HasEmptyResult"/>; otherwise null.</summary>
    public IReadOnlyList<DatabaseKey>? BlockingKeys { get; init; }

    /// <summary>The data type that unblocks the command; null if any change does, including a deletion.</summary>
    public ValueKind? BlockingType { get; init; }

    public ReadOnlyMemory<byte> Key => key;

    /// <summary>The <see cref="StoredKey.Hash"/> of that key, by which the loop prefetches it; or any number.</summary>
    public int KeyHash { get; init; }

    public bool HasClient => ArrivedAt != 0;

    /// <summary>The timestamp from which latency is measured: the arrival, or the latest unblocking.</summary>
    public long ArrivedAt { get; private set; } = arrivedAt;

    public CommandState State { get; private set; }

    /// <summary>The mode of the latest run if the command <see cref="IsExecuted"/>; else of the next.</summary>
    public ExecutionMode Mode { get; private set; } = ExecutionMode.LoopCached;

    /// <summary>Whether <see cref="Transaction"/> holds the reads and writes of a complete run.</summary>
    public bool IsExecuted { get; private set; }

    /// <summary>How long the latest run has taken.</summary>
    public TimeSpan RunTime { get; private set; }

    /// <summary>How long all runs since <see cref="ArrivedAt"/> have taken, with the interrupted ones.</summary>
    public TimeSpan TotalRunTime { get; private set; }

    /// <summary>The monotonic time at which the loop has last handled the command; zero until it has.</summary>
    public TimeSpan ProposedAt { get; set; }

    /// <summary>The <see cref="ExecutionBudget.Steps"/> of that run.</summary>
    public long Steps { get; private set; }

    /// <summary>Why the command has to be rejected instead of running again; null if it does not.</summary>
    public string? Failure { get; private set; }

    /// <summary>Whether <see cref="OnRunningAhead"/> has been called.</summary>
    public bool HasRunAhead { get; private set; }

    /// <summary>The number of conflicts since the command was submitted or last blocked.</summary>
    public int ConflictCount { get; private set; }

    /// <summary>The transaction of the latest run. Null unless that run has yet to be logged or answered.</summary>
    public Transaction? Transaction { get; private set; }

    /// <summary>The term in which the loop has last offloaded the command.</summary>
    public long OffloadedInTerm { get; private set; }

    /// <summary>The command's position in the FIFO order of blocked commands; 0 while it is not blocked.</summary>
    public long BlockSequence { get; private set; }

    /// <summary>Whether the client has stopped waiting for the <see cref="BlockingKeys"/>. Thread-safe.</summary>
    public bool IsBlockingCanceled { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); }

    /// <summary>The result; null until the command is <see cref="CommandState.Done"/>.</summary>
    public WriteResult? Result { get; private set; }

    /// <summary>A task that completes with <see cref="Result"/> when the result is published.</summary>
    public Task<WriteResult> Completion => field ??= CreateCompletion();

    /// <summary>Whether the client may be given the <see cref="Result"/>. Thread-safe.</summary>
    public bool IsPublished => ReferenceEquals(Volatile.Read(ref _onPublished), Published);

    /// <summary>Set by the handler: whether it has found nothing to return.</summary>
    public bool HasEmptyResult { get; set; }

    /// <summary>
    /// Set by the handler: whether the continuation of <see cref="Completion"/> can run on the replication loop,
    /// because it writes one short reply and switches to another thread before it does anything else.
    /// </summary>
    public bool HasShortReply { get; set; }

    /// <summary>
    /// Set by the handler of a <see cref="Relayed"/> write: its reply, if that is large and has yet to be logged.
    /// </summary>
    public EncodedReply? LargeReply { get; set; }

    /// <summary>For <see cref="WriteWaits"/>: what the command waits for, and the timestamp since when.</summary>
    public (WaitReason Reason, long StartedAt) Wait { get; set; }

    /// <summary>The timestamp at which that <see cref="Wait"/> has ended with a return to a queue; else 0.</summary>
    public long ReleasedAt { get; set; }

    /// <summary>Set by admission: when the write first lacked space, in monotonic time; null if it has not.</summary>
    public TimeSpan? LacksSpaceSince { get; set; }

    /// <summary>Set by admission: the headroom for which the write waits.</summary>
    public long NeededBytes { get; set; }

    /// <summary>The memory of the latest run's reply; <see cref="long.MaxValue"/> if there was not enough.</summary>
    public virtual long ReplyBytes => 0;

    /// <summary>Gives the command the transaction of its next run.</summary>
    public void BeginRun(Transaction txn)
    {
        Invariant.Check(
            State is Queued or Offloaded && !IsExecuted && Failure is null,
            $"Accurate Outcomes: a command would run again while it is {State}.");

        // A blocking command can keep state between runs, so it must not mistake a miss for a missing key.
        txn.ContinuesAfterCacheMiss = BlockingKeys is null;
        txn.IsBlocking = BlockingKeys is not null;
        Transaction = txn;
    }

    /// <summary>
    /// Returns whether the command must wait until its client has taken earlier replies. If so, it is passed to
    /// <see cref="Replication.Replica.EndWait"/> later.
    /// </summary>
    public virtual bool StartWaitingForClient() => false;

    /// <summary>Records how long a run has taken, however it has ended.</summary>
    public void AddRunTime(TimeSpan time)
    {
        RunTime = time;
        TotalRunTime += time;
    }

    /// <summary>Records that the handler has returned.</summary>
    public void OnExecuted()
    {
        IsExecuted = true;
        _sideEffects = Transaction!.SideEffects;
        Steps = Transaction.Budget.Steps;
    }

    /// <summary>Discards the latest run, and lets <see cref="ExecutionPolicy"/> choose the next.</summary>
    public void Interrupt(Interruption reason)
    {
        IsExecuted = false;
        if (reason == Interruption.Conflict)
        {
            // Another optimistic run would succeed only if nobody else wrote anything.
            var isHopeless = Transaction is { ConflictsWithAllWrites: true };
            ConflictCount = Math.Max(ConflictCount + 1, isHopeless ? ExecutionPolicy.ConflictsBeforeExclusive : 0);
        }

        Transaction = null;
        if (ExecutionPolicy.GetNextMode(IsReadOnly, Mode, reason, ConflictCount) is { } next)
        {
            Mode = next;
        }
        else
        {
            Fail("The command kept conflicting with concurrent changes to the keys that it reads.");
        }
    }

    public void Fail(string reason) => Failure = reason;

    /// <summary>Frees the last execution, as of a large command that has to wait. It runs again on its turn.</summary>
    public void DiscardExecution()
    {
        Transaction = null;
        DiscardReply();
        IsExecuted = false;
        Mode = Mode.IsOnDedicatedThread ? ExecutionMode.Dedicated : ExecutionMode.LoopCached;
    }

    /// <summary>Records that other writes no longer wait, so that the run has to be validated like any other.</summary>
    /// <param name="isTimedOut">Whether they have waited in vain, and must not do so again.</param>
    public void EndExclusive(bool isTimedOut)
    {
        Mode = ExecutionMode.Dedicated;
        if (isTimedOut)
        {
            ConflictCount = ExecutionPolicy.MaxConflicts;
        }
    }

    public void OnQueued() => MoveTo(Queued, isAllowed: State is New or Queued or Offloaded);

    public void OnOffloaded(long term)
    {
        MoveTo(Offloaded, isAllowed: State is Queued);
        OffloadedInTerm = term;
    }

    /// <summary>Moves the first run to the thread pool, where it does not wait for the earlier commands.</summary>
    public void OnRunningAhead()
    {
        MoveTo(Offloaded, isAllowed: State is Queued);
        Mode = ExecutionMode.ThreadPool;
        HasRunAhead = true;
    }

    /// <summary>Records that the command has passed validation, but has to wait, and be validated again.</summary>
    /// <remarks>A large result is dropped, because nothing bounds the memory of held commands.</remarks>
    public void OnHeld()
    {
        ConflictCount = 0;
        if (Transaction!.Budget.WrittenBytes > Limits.LargeBytes)
        {
            DiscardExecution();
        }
    }

    public void OnBlocked(long sequence)
    {
        MoveTo(Blocked, isAllowed: State is Queued);
        BlockSequence = sequence;
        ConflictCount = 0;
    }

    /// <param name="timestamp">The current time. Time spent blocked does not count as write latency.</param>
    public void OnUnblocked(long timestamp)
    {
        MoveTo(Queued, isAllowed: State is Blocked);
        BlockSequence = 0;
        ArrivedAt = timestamp;
        TotalRunTime = TimeSpan.Zero;
    }

    /// <summary>Ensures that no later write wakes the command, and that it does not block again. Thread-safe.</summary>
    public void CancelBlocking() => IsBlockingCanceled = true;

    public void OnLogged()
    {
        MoveTo(Logged, isAllowed: State is Queued);
        ReleaseTransaction();
    }

    /// <summary>Records that the command will log nothing. Its result may yet have to be confirmed.</summary>
    public void OnAnswered(WriteResult result)
    {
        ReleaseTransaction();
        if (result.NeedsAnotherLeader)
        {
            Relayed?.Receipts.IsFenced = true; // The next leader must not execute it after a later one of its session.
        }
        else
        {
            Relayed?.OnAnswered(result);
        }
    }

    /// <summary>Sets the result. A command is logged if and only if its result says so.</summary>
    public void Complete(WriteResult result)
    {
        MoveTo(Done, isAllowed: result is WriteResult.Logged ? State is Logged : State is New or Queued);
        Result = result;
        ReleaseTransaction();
    }

    /// <summary>Calls back when the result is published, or now if it is. Thread-safe.</summary>
    public void WhenPublished(Action callback)
    {
        for (var earlier = _onPublished; !ReferenceEquals(earlier, Published); earlier = _onPublished)
        {
            if (ReferenceEquals(Interlocked.CompareExchange(ref _onPublished, earlier + callback, earlier), earlier))
            {
                return;
            }
        }

        callback();
    }

    /// <summary>Publishes the result. Those who wait for it continue on the calling thread.</summary>
    /// <remarks>They only write the reply, which is cheaper than a thread switch.</remarks>
    public virtual void PublishResult()
    {
        _sideEffects?.Apply();
        Interlocked.Exchange(ref _onPublished, Published)?.Invoke();
    }

    /// <summary>Called when the command is logged, blocked, or answered.</summary>
    public virtual void OnSequenced()
    {
    }

    /// <summary>Releases the reply of the latest run, which no client is going to get.</summary>
    public virtual void DiscardReply()
    {
    }

    void ICommandHandler.Execute(Transaction txn) => Run(txn);

    /// <inheritdoc cref="ICommandHandler"/>
    protected virtual void Run(Transaction txn) => Execute!(txn);

    private Task<WriteResult> CreateCompletion()
    {
        var completion = new TaskCompletionSource<WriteResult>();
        WhenPublished(() => completion.SetResult(Result!));
        return completion.Task;
    }

    private void ReleaseTransaction()
    {
        Transaction = null;
        LargeReply = null;
    }

    private void MoveTo(CommandState next, bool isAllowed)
    {
        Invariant.Check(isAllowed, $"Accurate Outcomes: a command cannot become {next} while it is {State}.");
        State = next;
    }
}
