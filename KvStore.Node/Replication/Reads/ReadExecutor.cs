using System.Runtime.ExceptionServices;
using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Executes the reads that need no place in a client's sequence of writes. Most run once, on the calling thread. The
/// others move on as <see cref="ExecutionPolicy"/> decides, and no write can keep them from finishing. Thread-safe.
/// </summary>
/// <remarks>
/// <para>
/// A read that is pipelined behind its client's own write is normally submitted like that write instead: it reads the
/// log tail, and <see cref="Proposer"/> validates it.
/// </para>
/// <para>
/// <b>Expiry during a read.</b> A run takes the <see cref="ClusterTime"/> once, before it looks at any key, and treats
/// a key or hash field as missing if its expiry is at or before that time. The run deletes nothing: the leader's
/// <see cref="ExpirationSweeper"/> does that later, through the log. The run's <see cref="TransactionClock"/> records
/// the latest expiry that it has found passed, and the earliest that it has found still ahead.
/// </para>
/// <para>
/// <b>For a local or session read</b> that is all, on a follower as on the leader. Such a read may be stale: it can
/// report a key as expired whose renewal has not arrived yet, and the next read then finds the key again.
/// </para>
/// <para>
/// <b>On the leader</b> a read is linearizable, so a key that it reports as expired must not come back. The danger is a
/// write that has found the key alive and is not visible yet. Suppose that a lock expires at time 1000. At 998 the loop
/// validates a PEXPIRE that renews it, and appends the entry, whose fsync takes until 1003. A GET at 1001 still finds
/// the old expiry in the visible state. If it returned nil, the lock would be free at 1001 and held again at 1003.
/// </para>
/// <para>
/// A read of the visible state therefore trusts only the expiries up to <see cref="LeaderReads.SafeTimeMs"/>, which in
/// the example stays at or before 998 until the fsync. The GET has met a later one, so it runs again on the loop,
/// against the log tail. There it finds the renewal, and its reply waits until that is committed. Had the PEXPIRE still
/// been queued, the GET would rightly return nil: <see cref="Proposer"/> validates a write at the time at which it logs
/// it, so the PEXPIRE would fail validation, run again, and find no key either. An idle leader's safe time also trails
/// the clock, so any key that has only just expired can cost a second run. A
/// <see cref="ReadConsistency.Linearizable"/> read uses the log tail from the start, and the loop validates it.
/// </para>
/// <para>
/// <b>A long read</b>, or one that needs the disk after a conflict, runs against a <see cref="PinnedState"/>. The loop
/// takes that state (on the leader, the log tail) and the time together, and the read takes effect at that moment. A
/// KEYS that is pinned at 990 and finishes at 3000 lists the lock. Nothing that expires or is written meanwhile changes
/// its result or makes it start over.
/// </para>
/// <para>
/// One write can be missing even from the log tail: a <i>backdated</i> one, which is still running but will take effect
/// at the time at which it began (see <see cref="CommandScheduler"/>). The safe time stands still meanwhile. A read of
/// the log tail that meets a later expiry discards its result, and runs again once
/// <see cref="CommandScheduler.TryPushWriteTime"/> has ordered the write after it, or else once the write has ended.
/// </para>
/// <para>
/// <b>Under a <see cref="ReadIndex"/></b> a follower has the leader's log tail and the leader's time, and so reads as
/// the leader would. Its visible state would not do, because simulated lag leaves gaps in that. The result waits until
/// what it has read is committed and visible.
/// </para>
/// <para>
/// <b>After a failover</b> the old leader may serve reads until its lease ends. The new leader's time can be behind by
/// the delay of a message, and catches up only then (Rule 15 in docs/replication.md). A read that ran earlier could
/// find a key alive that the old leader has reported as expired, so it waits, as all writes do.
/// </para>
/// </remarks>
/// <param name="post">Runs an action on the replication loop.</param>
internal sealed class ReadExecutor(
    StateMachine state,
    ReadCoordinator coordinator,
    ReadIndexClient indexes,
    CommandRunner runner,
    CommandScheduler scheduler,
    BackgroundPacer pacer,
    ClusterTime clock,
    Action<Action> post)
{
    /// <summary>Creates a transaction that one thread can reuse for every <see cref="TryRead"/>.</summary>
    public Transaction CreateTransaction() => CreateTransaction(state.Visible);

    /// <summary>Creates such a transaction for the reads under a <see cref="ReadIndex"/>.</summary>
    public Transaction CreateReadIndexTransaction() =>
        new(state.LogTail) { ContinuesAfterCacheMiss = true, AccessLog = indexes.Accesses };

    /// <summary>Makes the first run of a <see cref="ReadConsistency.Lease"/> read, without allocating.</summary>
    /// <remarks>The caller applies the <see cref="Transaction.SideEffects"/> if it keeps the result.</remarks>
    /// <param name="mode">The mode that the calling thread allows.</param>
    /// <returns>Null on success; otherwise the mode in which <see cref="ReadAsync"/> continues.</returns>
    public ExecutionMode? TryRead<THandler>(
        ref THandler handler, Transaction txn, ExecutionMode mode, out ReadTicket ticket, ReadIndex? index = null)
        where THandler : ICommandHandler
    {
        if (mode == ExecutionMode.Inline && !state.HasEntriesInCache)
        {
            ticket = default;
            return ExecutionMode.ThreadPool; // Indexing takes long, and can wait for the disk.
        }

        ticket = BeginRead(index);
        txn.BeginAt(ticket.NowUs);
        var result = runner.Run(ref handler, txn, mode);
        txn.CloseTrees();
        if (result.Failure is { } failure)
        {
            ExceptionDispatchInfo.Throw(failure);
        }

        if (result.Interruption is null && IsValid(txn, ticket))
        {
            pacer.OnRead(); // Otherwise ReadAsync counts it.
            return null;
        }

        return ExecutionPolicy.GetNextReadMode(mode, result.Interruption ?? Interruption.Conflict);
    }

    /// <summary>Runs a read-only handler against one point in time.</summary>
    /// <remarks>The caller applies the <see cref="Transaction.SideEffects"/> if it keeps the result.</remarks>
    /// <param name="handler">See <see cref="ICommandHandler"/>. The task fails with its exception.</param>
    /// <param name="after">The latest position that the client's session has seen.</param>
    /// <param name="mode">The mode of the first run.</param>
    /// <param name="index">For a <see cref="ReadConsistency.Lease"/> read: one requested after it arrived.</param>
    public Task<FinishedRead> ReadAsync(
        Action<Transaction> handler,
        ReadConsistency consistency,
        LogPosition after = default,
        ExecutionMode mode = ExecutionMode.Inline,
        ReadIndex? index = null)
    {
        pacer.OnRead();

        // Continuations never run on the loop, and never occupy a dedicated thread.
        var completion = new TaskCompletionSource<FinishedRead>(TaskCreationOptions.RunContinuationsAsynchronously);
        Start(handler, consistency, after, mode, completion.SetResult, completion.SetException, index);
        return completion.Task;
    }

    /// <summary>Starts a read like <see cref="ReadAsync"/>. One of the callbacks is called, on any thread.</summary>
    public void Start(
        Action<Transaction> handler,
        ReadConsistency consistency,
        LogPosition after,
        ExecutionMode mode,
        Action<FinishedRead> onFinished,
        Action<Exception> onFailed,
        ReadIndex? index = null)
    {
        var confirmation = consistency switch
        {
            _ when index is not null => Confirmation.ReadIndex,
            ReadConsistency.Linearizable when coordinator.BeginRead().IsLeader => Confirmation.Quorum,
            ReadConsistency.Linearizable => Confirmation.ReadIndex,
            ReadConsistency.Lease => Confirmation.Lease,
            _ => Confirmation.None,
        };
        var read = new Read(handler, consistency, confirmation, after, onFinished, onFailed) { Index = index };
        if (consistency == ReadConsistency.Session)
        {
            AwaitSession(read);
        }
        else
        {
            ScheduleRun(read, mode);
        }
    }

    private static Transaction CreateTransaction(KeySource source) => new(source) { ContinuesAfterCacheMiss = true };

    private ReadTicket BeginRead(ReadIndex? index) =>
        index is null ? coordinator.BeginRead() : new ReadTicket(index, state.LogEnd);

    // Checks a run of the visible state that writes could interleave with. What it has read must be of one point in
    // time. On the leader, which passes a safe time other than the maximum, it must also agree with the writes on what
    // has expired:
    // - Whatever it has found expired must have expired by the safe time. Otherwise it may have missed a renewal.
    // - Whatever it has found alive must still be alive now. Suppose that MGET a b starts at 999, and a expires at
    //   1000. At 1001 a script finds a missing, and therefore sets b. If the MGET is slow enough to see that b, it
    //   would return both keys, which never existed together.
    //   Under a read index the present time is unknown, so the run must not have seen such a write at all.
    private bool IsValid(Transaction txn, in ReadTicket ticket)
    {
        ref var time = ref txn.Clock;
        var safeTimeMs = ticket.SafeTimeMs;
        return txn.IsConsistent
            && !ticket.IsOutdated
            && !(ticket.IsEarly && (txn.HasRead || time.LastReadUs > 0))
            && time.LatestExpiryMs <= safeTimeMs
            && (safeTimeMs == long.MaxValue
                || time.NextExpiryMs == long.MaxValue
                || (ticket.Index is null ? clock.NowMs < time.NextExpiryMs : !ticket.HasReadLaterEntry(txn)));
    }

    private void AwaitIndex(Read read, ReadIndexKind kind, ExecutionMode mode) =>
        indexes.Request(kind, (outcome, index) =>
        {
            if (index is null)
            {
                read.OnFinished(new FinishedRead(outcome, Ticket: default, Transaction: null));
                return;
            }

            read.Index = index;
            if (read is { After.Index: > 0, SessionGeneration: null })
            {
                AwaitSession(read);
            }
            else
            {
                ScheduleRun(read, mode == ExecutionMode.Inline ? ExecutionMode.ThreadPool : mode);
            }
        });

    private void AwaitSession(Read read) => post(() => coordinator.ReadAfter(read.After, outcome =>
    {
        if (outcome == ReadOutcome.Ready)
        {
            read.SessionGeneration = state.Visible.Generation;
            ScheduleRun(read, ExecutionMode.ThreadPool);
        }
        else
        {
            read.OnFinished(new FinishedRead(outcome, Ticket: default, Transaction: null));
        }
    }));

    private void OutwaitPreviousLease(Read read, ExecutionMode mode) =>
        post(() => coordinator.OutwaitPreviousLease(outcome =>
        {
            if (outcome == ReadOutcome.Ready)
            {
                ScheduleRun(read, mode == ExecutionMode.Inline ? ExecutionMode.ThreadPool : mode);
            }
            else
            {
                read.OnFinished(new FinishedRead(outcome, Ticket: default, Transaction: null));
            }
        }));

    // A truncation after the wait may have removed the session's position from the log.
    private bool HasLostSession(Read read) =>
        read.SessionGeneration is { } generation && generation != state.Visible.Generation;

    private void ScheduleRun(Read read, ExecutionMode mode)
    {
        if (read is { Confirmation: Confirmation.ReadIndex, Index: null })
        {
            var usesLease = read.Consistency == ReadConsistency.Lease;
            AwaitIndex(read, usesLease ? ReadIndexKind.Lease : ReadIndexKind.Quorum, mode);
        }
        else if (coordinator.IsEarly && read.IsConfirmedHere)
        {
            OutwaitPreviousLease(read, mode);
        }
        else if (mode == ExecutionMode.Inline && state.HasEntriesInCache)
        {
            RunOptimistically(read, mode);
        }
        else if (mode is ExecutionMode.Inline or ExecutionMode.ThreadPool)
        {
            _ = runner.StartAsync(ExecutionMode.ThreadPool, () => RunOptimistically(read, ExecutionMode.ThreadPool));
        }
        else if (read.HasMetUnsafeExpiry)
        {
            runner.Reserve(mode, () => post(() => scheduler.StartRead(
                mode, canStart: () => scheduler.TryPushWriteTime(clock.NowMs), () => StartOnLoop(read, mode))));
        }
        else
        {
            runner.Reserve(mode, () => post(() => StartOnLoop(read, mode)));
        }
    }

    private void RunOptimistically(Read read, ExecutionMode mode)
    {
        var txn = read.Confirmation switch
        {
            Confirmation.ReadIndex => CreateReadIndexTransaction(),
            Confirmation.Quorum => CreateTransaction(state.LogTail),
            _ => CreateTransaction(state.Visible),
        };
        var ticket = BeginRead(read.Index);
        txn.BeginAt(ticket.NowUs);
        if (!TryRun(read, txn, mode))
        {
            return;
        }

        if (read.Confirmation == Confirmation.Quorum)
        {
            post(() => ValidateOnLoop(read, txn, mode));
        }
        else if (HasLostSession(read))
        {
            AwaitSession(read);
        }
        else if (read.Confirmation == Confirmation.None ? txn.IsConsistent : IsValid(txn, ticket))
        {
            FinishRun(read, ticket, txn);
        }
        else
        {
            ScheduleRun(read, ExecutionPolicy.GetNextReadMode(mode, Interruption.Conflict));
        }
    }

    private void ValidateOnLoop(Read read, Transaction txn, ExecutionMode mode)
    {
        // A read stores no time, so the one that it has used never becomes too old.
        var ticket = coordinator.BeginRead();
        if (!ticket.IsEarly
            && txn.Validate(clock.NowMs, toleranceMs: long.MaxValue)
            && txn.Clock.LatestExpiryMs <= GetSafeTimeMs(ticket))
        {
            Confirm(read, ticket, txn);
        }
        else
        {
            ScheduleRun(read, ExecutionPolicy.GetNextReadMode(mode, Interruption.Conflict));
        }
    }

    // Chooses the state and the time of a run together, on the loop, where no write can come between them. The run
    // itself is on the loop or pinned, so it needs no validation. The leader reads its log tail here.
    private void StartOnLoop(Read read, ExecutionMode mode)
    {
        if (HasLostSession(read))
        {
            runner.Release(mode);
            AwaitSession(read);
            return;
        }

        if (read.Confirmation == Confirmation.ReadIndex)
        {
            StartUnderIndex(read, mode);
            return;
        }

        var ticket = coordinator.BeginRead();
        if (ticket.IsEarly && read.IsConfirmedHere)
        {
            runner.Release(mode);
            OutwaitPreviousLease(read, mode);
            return;
        }

        var readsLogTail = read.Confirmation == Confirmation.Quorum
            || (read.Confirmation == Confirmation.Lease && ticket.IsLeader);

        // A local read may be stale. Any other disturbs a backdated command only after a run has shown that it must.
        var trustsAllExpiries = !readsLogTail
            || (read.HasMetUnsafeExpiry && scheduler.TryPushWriteTime(ticket.NowUs / 1_000));
        var safeTimeMs = trustsAllExpiries ? long.MaxValue : GetSafeTimeMs(ticket);
        var txn = CreateTransaction(readsLogTail ? state.LogTail : state.Visible);
        RunIsolated(read, ticket, txn, mode, () =>
        {
            if (txn.Clock.LatestExpiryMs > safeTimeMs)
            {
                read.HasMetUnsafeExpiry = true;
                ScheduleRun(read, mode);
            }
            else
            {
                FinishRun(read, ticket, txn);
            }
        });
    }

    private void StartUnderIndex(Read read, ExecutionMode mode)
    {
        var ticket = BeginRead(read.Index);
        if (ticket.IsOutdated)
        {
            runner.Release(mode);
            read.Index = null;
            ScheduleRun(read, mode);
            return;
        }

        var txn = CreateReadIndexTransaction();
        RunIsolated(read, ticket, txn, mode, () =>
        {
            if (txn.Clock.LatestExpiryMs > ticket.SafeTimeMs)
            {
                AwaitIndex(read, ReadIndexKind.SafeTime, mode);
            }
            else
            {
                FinishRun(read, ticket, txn);
            }
        });
    }

    private void RunIsolated(Read read, in ReadTicket ticket, Transaction txn, ExecutionMode mode, Action onCompleted)
    {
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
            if (isCompleted)
            {
                onCompleted();
            }
        }
    }

    // The caller of a lease read confirms the result itself, so that its pipeline can go on meanwhile.
    private void FinishRun(Read read, ReadTicket ticket, Transaction txn)
    {
        var dependency = ticket.GetDependency(txn);
        if (read.Consistency != ReadConsistency.Linearizable || ticket.Index?.IsCommitted(dependency) == true)
        {
            read.Finish(ReadOutcome.Ready, ticket, txn);
        }
        else if (ticket.Index is { } index)
        {
            var ranAt = clock.Elapsed;
            index.Confirm(dependency, outcome => read.OnFinished(
                new FinishedRead(outcome, ticket, txn) { CommitWait = clock.Elapsed - ranAt }));
        }
        else
        {
            post(() => Confirm(read, ticket, txn));
        }
    }

    // Returns the time up to which the log tail proves an expiry. That is any time, unless a command is backdated: no
    // other write can have taken effect without being in the log tail.
    private long GetSafeTimeMs(in ReadTicket ticket) => scheduler.IsBackdating ? ticket.SafeTimeMs : long.MaxValue;

    private void Confirm(Read read, ReadTicket ticket, Transaction txn)
    {
        if (coordinator.BeginRead().LeaderTerm != ticket.LeaderTerm)
        {
            ScheduleRun(read, ExecutionMode.LoopCached); // The log tail that it has read may have been replaced.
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
            ScheduleRun(read, ExecutionPolicy.GetNextReadMode(mode, reason));
        }

        return result is { Failure: null, Interruption: null };
    }

    /// <summary>What shows that a read is not stale. It holds for every run, whatever the role is then.</summary>
    private enum Confirmation
    {
        /// <summary>Nothing: a local read may be stale, and a session's read only waits for its position.</summary>
        None,

        /// <summary>This node's lease, if it leads.</summary>
        Lease,

        /// <summary>A round of this leader's heartbeats, after the read has run on its log tail.</summary>
        Quorum,

        /// <summary>A <see cref="Replication.ReadIndex"/> from the leader, as on a follower.</summary>
        ReadIndex,
    }

    private sealed record Read(
        Action<Transaction> Handler,
        ReadConsistency Consistency,
        Confirmation Confirmation,
        LogPosition After,
        Action<FinishedRead> OnFinished,
        Action<Exception> OnFailed) : ICommandHandler
    {
        /// <summary>The <see cref="KeySource.Generation"/> in which a session's position has become visible.</summary>
        public object? SessionGeneration { get; set; }

        /// <summary>Whether a run has found something expired that a backdated command might be renewing.</summary>
        public bool HasMetUnsafeExpiry { get; set; }

        /// <summary>Whether this node, if it leads, vouches for the read being linearizable.</summary>
        public bool IsConfirmedHere => Confirmation is Confirmation.Lease or Confirmation.Quorum;

        public ReadIndex? Index { get; set; }

        public void Execute(Transaction txn) => Handler(txn);

        public void Finish(ReadOutcome outcome, in ReadTicket ticket, Transaction txn) =>
            OnFinished(new FinishedRead(outcome, ticket, txn));
    }
}
