using System.Runtime.ExceptionServices;
using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Executes the reads that need no place in a client's sequence of writes. Most run once, on the calling thread. The
/// others move on as <see cref="ExecutionPolicy"/> decides, and no write can keep them from finishing. Thread-safe.
/// </summary>
/// <param name="post">Runs an action on the replication loop.</param>
internal sealed class ReadExecutor(
    StateMachine state,
    ReadCoordinator coordinator,
    CommandRunner runner,
    CommandScheduler scheduler,
    ClusterTime clock,
    Action<Action> post)
{
    /// <summary>Whether this node is the leader, and holds a lease now.</summary>
    public bool HasLease => coordinator.BeginRead().HasLease;

    /// <summary>Creates a transaction that one thread can reuse for every <see cref="TryRead"/>.</summary>
    public Transaction CreateTransaction() => CreateTransaction(state.Visible);

    /// <summary>Makes the first run of a <see cref="ReadConsistency.Lease"/> read, without allocating.</summary>
    /// <remarks>The caller applies the <see cref="Transaction.SideEffects"/> if it keeps the result.</remarks>
    /// <param name="mode">The mode that the calling thread allows.</param>
    /// <returns>Null on success; otherwise the mode in which <see cref="ReadAsync"/> continues.</returns>
    public ExecutionMode? TryRead<THandler>(
        ref THandler handler, Transaction txn, ExecutionMode mode, out ReadTicket ticket)
        where THandler : ICommandHandler
    {
        ticket = coordinator.BeginRead();
        if (mode == ExecutionMode.Inline && !state.IsIndexing)
        {
            return ExecutionMode.ThreadPool; // Indexing takes long, and can wait for the disk.
        }

        txn.BeginAt(ticket.NowUs);
        var result = runner.Run(ref handler, txn, mode);
        txn.CloseTrees();
        if (result.Failure is { } failure)
        {
            ExceptionDispatchInfo.Throw(failure);
        }

        if (result.Interruption is null && IsValid(txn, ticket.SettledMs))
        {
            return null;
        }

        return GetNextMode(mode, result.Interruption ?? Interruption.Conflict);
    }

    /// <summary>Runs a read-only handler against one point in time.</summary>
    /// <remarks>The caller applies the <see cref="Transaction.SideEffects"/> if it keeps the result.</remarks>
    /// <param name="handler">See <see cref="ICommandHandler"/>. The task fails with its exception.</param>
    /// <param name="after">The latest position that the client's session has seen.</param>
    /// <param name="mode">The mode of the first run.</param>
    public Task<FinishedRead> ReadAsync(
        Action<Transaction> handler,
        ReadConsistency consistency,
        LogPosition after = default,
        ExecutionMode mode = ExecutionMode.Inline)
    {
        // Continuations never run on the loop, and never occupy a dedicated thread.
        var completion = new TaskCompletionSource<FinishedRead>(TaskCreationOptions.RunContinuationsAsynchronously);
        Start(handler, consistency, after, mode, completion.SetResult, completion.SetException);
        return completion.Task;
    }

    /// <summary>Starts a read like <see cref="ReadAsync"/>. One of the callbacks is called, on any thread.</summary>
    public void Start(
        Action<Transaction> handler,
        ReadConsistency consistency,
        LogPosition after,
        ExecutionMode mode,
        Action<FinishedRead> onFinished,
        Action<Exception> onFailed)
    {
        var read = new Read(handler, consistency, after, onFinished, onFailed);
        if (consistency == ReadConsistency.Session)
        {
            AwaitSession(read);
        }
        else
        {
            Continue(read, mode);
        }
    }

    private static Transaction CreateTransaction(KeySource source) => new(source) { ContinuesAfterCacheMiss = true };

    private static ExecutionMode GetNextMode(ExecutionMode mode, Interruption reason) =>
        ExecutionPolicy.GetNextMode(isReadOnly: true, mode, reason, conflictCount: 0)!.Value;

    // Checks a run that writes could interleave with. On the leader it must also agree with them on what has expired:
    // a write that it has seen may have found something expired that it has found alive, and a write that it has missed
    // the other way round.
    private bool IsValid(Transaction txn, long settledMs)
    {
        ref var time = ref txn.Clock;
        return txn.IsConsistent
            && time.LatestExpiryMs <= settledMs
            && (settledMs == long.MaxValue || time.NextExpiryMs == long.MaxValue || clock.NowMs < time.NextExpiryMs);
    }

    private void AwaitSession(Read read) => post(() => coordinator.ReadAfter(read.After, outcome =>
    {
        if (outcome == ReadOutcome.Ready)
        {
            read.SessionGeneration = state.Visible.Generation;
            Continue(read, ExecutionMode.ThreadPool);
        }
        else
        {
            read.OnFinished(new FinishedRead(outcome, Ticket: default, Transaction: null));
        }
    }));

    // A truncation after the wait may have removed the session's position from the log.
    private bool HasLostSession(Read read) =>
        read.SessionGeneration is { } generation && generation != state.Visible.Generation;

    private void Continue(Read read, ExecutionMode mode)
    {
        if (mode == ExecutionMode.Inline && state.IsIndexing)
        {
            RunOptimistically(read, mode);
        }
        else if (mode is ExecutionMode.Inline or ExecutionMode.ThreadPool)
        {
            _ = runner.StartAsync(ExecutionMode.ThreadPool, () => RunOptimistically(read, ExecutionMode.ThreadPool));
        }
        else if (read.MustSettle)
        {
            runner.Reserve(mode, () => post(() => scheduler.StartRead(
                mode, canStart: () => scheduler.TrySettle(clock.NowMs), () => StartOnLoop(read, mode))));
        }
        else
        {
            runner.Reserve(mode, () => post(() => StartOnLoop(read, mode)));
        }
    }

    private void RunOptimistically(Read read, ExecutionMode mode)
    {
        var isLinearizable = read.Consistency == ReadConsistency.Linearizable;
        var txn = CreateTransaction(isLinearizable ? state.LogTail : state.Visible);
        var ticket = coordinator.BeginRead();
        txn.BeginAt(ticket.NowUs);
        if (!TryRun(read, txn, mode))
        {
            return;
        }

        if (isLinearizable)
        {
            post(() => ValidateOnLoop(read, txn, mode));
        }
        else if (HasLostSession(read))
        {
            AwaitSession(read);
        }
        else if (IsValid(txn, read.Consistency == ReadConsistency.Lease ? ticket.SettledMs : long.MaxValue))
        {
            read.Finish(ReadOutcome.Ready, ticket, txn);
        }
        else
        {
            Continue(read, GetNextMode(mode, Interruption.Conflict));
        }
    }

    private void ValidateOnLoop(Read read, Transaction txn, ExecutionMode mode)
    {
        // A read stores no time, so the one that it has used never becomes too old.
        var ticket = coordinator.BeginRead();
        if (txn.Validate(clock.NowMs, toleranceMs: long.MaxValue) && txn.Clock.LatestExpiryMs <= GetSettledMs(ticket))
        {
            Confirm(read, ticket, txn);
        }
        else
        {
            Continue(read, GetNextMode(mode, Interruption.Conflict));
        }
    }

    // The leader reads its log tail here, which has every write that has taken effect so far.
    private void StartOnLoop(Read read, ExecutionMode mode)
    {
        if (HasLostSession(read))
        {
            runner.Release(mode);
            AwaitSession(read);
            return;
        }

        var ticket = coordinator.BeginRead();
        var readsLogTail = read.Consistency == ReadConsistency.Linearizable
            || (read.Consistency == ReadConsistency.Lease && ticket.IsLeader);
        var isSettled = !readsLogTail || (read.MustSettle && scheduler.TrySettle(ticket.NowUs / 1_000));
        var settledMs = isSettled ? long.MaxValue : GetSettledMs(ticket);
        var txn = CreateTransaction(readsLogTail ? state.LogTail : state.Visible);
        var pinned = mode.IsPinned ? txn.Source.Pin() : null;
        txn.BeginAt(ticket.NowUs, pinned);
        if (mode.IsOnLoop)
        {
            Run();
        }
        else
        {
            _ = runner.StartAsync(mode, Run);
        }

        void Run()
        {
            var isCompleted = TryRun(read, txn, mode);
            pinned?.Dispose();
            if (isCompleted && txn.Clock.LatestExpiryMs > settledMs)
            {
                read.MustSettle = true;
                Continue(read, mode);
            }
            else if (isCompleted && read.Consistency == ReadConsistency.Linearizable)
            {
                post(() => Confirm(read, ticket, txn));
            }
            else if (isCompleted)
            {
                read.Finish(ReadOutcome.Ready, ticket, txn);
            }
        }
    }

    // A backdated command is the only write that can have taken effect without being in the log tail.
    private long GetSettledMs(in ReadTicket ticket) => scheduler.IsBackdating ? ticket.SettledMs : long.MaxValue;

    private void Confirm(Read read, ReadTicket ticket, Transaction txn)
    {
        if (coordinator.BeginRead().LeaderTerm != ticket.LeaderTerm)
        {
            Continue(read, ExecutionMode.LoopCached); // The log tail that it has read may have been replaced.
            return;
        }

        coordinator.ConfirmLinearizableRead(read.After, txn.ReadPosition, outcome => read.Finish(outcome, ticket, txn));
    }

    // Returns false if the read has failed or moved on to another mode.
    private bool TryRun(Read read, Transaction txn, ExecutionMode mode)
    {
        var result = runner.Run(ref read, txn, mode);
        if (result.Failure is { } failure)
        {
            read.OnFailed(failure);
        }
        else if (result.Interruption is { } reason)
        {
            Continue(read, GetNextMode(mode, reason));
        }

        return result is { Failure: null, Interruption: null };
    }

    private sealed record Read(
        Action<Transaction> Handler,
        ReadConsistency Consistency,
        LogPosition After,
        Action<FinishedRead> OnFinished,
        Action<Exception> OnFailed) : ICommandHandler
    {
        /// <summary>The <see cref="KeySource.Generation"/> in which a session's position has become visible.</summary>
        public object? SessionGeneration { get; set; }

        /// <summary>Whether the read has met an expiry that a backdated command might be preventing.</summary>
        public bool MustSettle { get; set; }

        public void Execute(Transaction txn) => Handler(txn);

        public void Finish(ReadOutcome outcome, in ReadTicket ticket, Transaction txn) =>
            OnFinished(new FinishedRead(outcome, ticket, txn));
    }
}
