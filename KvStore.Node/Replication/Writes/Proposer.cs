using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Turns the queued commands into a batch: runs each against the log tail, asks <see cref="WriteAdmission"/>, and
/// carries out the <see cref="Verdict"/>. Every write enters the log here. Used only on the replication loop.
/// </summary>
/// <param name="appender">Appends the writes that pass.</param>
/// <param name="reads">Confirms the results of commands that wrote nothing.</param>
internal sealed class Proposer(
    ReplicaOptions options,
    RaftStatus raft,
    CommandQueue commands,
    CommandScheduler scheduler,
    PipelineTurns turns,
    CommandExecutor executor,
    LogAppender appender,
    PendingReads reads,
    WriteAdmission admission,
    LargeWrites largeWrites,
    BackgroundPacer pacer,
    ClusterTime clock)
{
    // The maximum age, at validation, of the clock value that a command used. A TTL can be too short by this much.
    // As in Redis, the time that a long command takes itself comes on top.
    private const int ClockToleranceMs = 10;
    private const int LongRunningClockToleranceMs = 1_000;
    private const int RetriedClockToleranceMs = 5_000;

    private const int MinLargeExportBytes = 64 << 10;

    // Expensive commands must not keep the leader from sending heartbeats.
    private static readonly TimeSpan MaxTimePerIteration = TimeSpan.FromMilliseconds(100);

    private long _lastClockReadUs; // The latest result of TIME in a write that has been admitted.
    private long _leaderTerm; // The last in which this node has proposed as the leader.

    /// <summary>Whether <see cref="ProposePending"/> has a command or a fragment to process.</summary>
    public bool HasPending => scheduler.HasPending(CanTakeWaiting, CanRetryBlocked)
        || largeWrites.CanContinueRun
        || admission.IsDue;

    /// <summary>The total size of the large writes that this node has accepted for slots that move away.</summary>
    public long LargeExportBytes { get; private set; }

    private bool CanTakeWaiting => !admission.HasApplyBacklog;

    // Blocked clients keep waiting while the log is full, instead of being rejected because of other clients' writes.
    private bool CanRetryBlocked => commands.Blocked.HasReadyKeys && !admission.IsLogFull;

    /// <summary>Rejects all commands from now on, with the given result.</summary>
    public void Stop(WriteResult.Rejected result)
    {
        admission.StopResult = result;
        appender.DiscardBatch();
    }

    /// <summary>Processes pending commands until none are left or this iteration's time is used up.</summary>
    /// <param name="syncMs">How long an fsync takes.</param>
    public void ProposePending(double syncMs)
    {
        if (admission.HasStrandedClients)
        {
            commands.UnblockAll();
        }

        if (raft.Role == Role.Leader && raft.Term != _leaderTerm)
        {
            // A command that has read TIME before now may have been behind the previous leader.
            _leaderTerm = raft.Term;
            _lastClockReadUs = clock.NowUs - 1;
        }

        admission.BeginIteration();
        var startedAt = clock.Elapsed;
        var deadline = startedAt + MaxTimePerIteration;
        turns.BeginIteration(startedAt, syncMs);
        if (largeWrites.Run is { } run)
        {
            largeWrites.ContinueRun(admission.IsStillAdmitted(run.Command));
            admission.OnRunContinued();
        }

        while (scheduler.HasPending(CanTakeWaiting, CanRetryBlocked) && clock.Elapsed < deadline)
        {
            ProposeBatch(deadline);
        }

        Invariant.Check(
            !appender.HasBatch,
            $"Log Matching: the entries after {raft.LastIndex} are in the log tail, but were not proposed.");
        turns.EndIteration();
        admission.EndIteration();
    }

    /// <summary>
    /// Stops holding commands back for an exclusive execution that has timed out, or whose writes this node could no
    /// longer accept.
    /// </summary>
    public void CheckExclusiveExecution()
    {
        if (scheduler.Exclusive is not null
            && (!admission.CanAcceptWrites || clock.Elapsed >= scheduler.ExclusiveDeadline))
        {
            scheduler.AbandonExclusive();
        }
    }

    /// <summary>
    /// Stops a command from blocking, for example because its timeout has elapsed. A command that has already found a
    /// value completes normally.
    /// </summary>
    public void CancelBlocking(PendingCommand command)
    {
        if (commands.Blocked.Remove(command))
        {
            // That the keys are empty is the result of a read, which may have seen an uncommitted write.
            var position = command.Transaction!.ReadPosition;
            var response = raft.Role == Role.Leader
                ? new Verdict.Respond(new WriteResult.Unchanged(position), position.Index)
                : new Verdict.Respond(new WriteResult.NotLeader(raft.ActiveLeaderId));
            Respond(command, response);
        }

        command.CancelBlocking(); // The command might still be queued, and must not block when it is dequeued.
    }

    private static long GetClockToleranceMs(PendingCommand command) => command switch
    {
        { Mode.IsOnDedicatedThread: false } => ClockToleranceMs,
        { ConflictCount: < ExecutionPolicy.ConflictsBeforeExclusive } =>
            LongRunningClockToleranceMs + (long)command.RunTime.TotalMilliseconds,
        _ => RetriedClockToleranceMs + (long)command.RunTime.TotalMilliseconds,
    };

    private static long MeasureLargeExport(Transaction txn) =>
        txn is { Catalog.Slots.Move: { IsExport: true } move, Entry: { DataBytes: >= MinLargeExportBytes } entry }
        && new SlotChanges(move.Slots, txn.Catalog).Concerns(entry)
            ? entry.DataBytes
            : 0;

    private void ProposeBatch(TimeSpan deadline)
    {
        var batchBytes = 0;
        admission.BeginBatch();
        for (var now = clock.Elapsed; batchBytes < options.Limits.MaxMessageBytes && now < deadline;)
        {
            // A settings change is proposed on its own, so it cannot follow entries that are still being collected.
            var command = scheduler.Dequeue(CanTakeWaiting, CanRetryBlocked, allowSettingsChange: !appender.HasBatch);
            if (command is null)
            {
                break;
            }

            var startedAt = clock.Elapsed; // A command must not run at a time before it was sent.
            var runsHere = command is { IsExecuted: false, Mode.IsOnLoop: true };
            batchBytes += Propose(command, startedAt);
            now = clock.Elapsed;
            turns.Charge(command, now - startedAt);
            command.ProposedAt = now;
            if (runsHere)
            {
                command.AddRunTime(now - startedAt);
            }
        }

        executor.EndBatch();
        appender.ProposeBatch();
    }

    /// <returns>The size of the data that the command has added to the batch, in bytes.</returns>
    private int Propose(PendingCommand command, TimeSpan now)
    {
        var verdict = admission.CheckCommand(command) ?? Execute(command, now) ?? admission.Admit(command);
        if (verdict is Verdict.Append && command.Transaction is { } txn)
        {
            if (largeWrites.IsLarge(command) && !largeWrites.TakeTurnOrWait(command))
            {
                return 0;
            }

            OnAdmitted(command, txn);
        }

        var entryBytes = 0;
        switch (verdict)
        {
            case Verdict.Append when command.UpdateSettings is not null:
                appender.ProposeSettings(command);
                break;
            case Verdict.Append when largeWrites.IsLarge(command):
                largeWrites.StartRun(command);
                return 0;
            case Verdict.Append:
                largeWrites.RestartIfDeletesAll(command);
                entryBytes = appender.AppendWrite(command, now);
                largeWrites.CountInterleaved(entryBytes);
                admission.OnAppended(command, entryBytes);
                break;
            case Verdict.Duplicate duplicate:
                appender.TrackDuplicate(command, duplicate.Index);
                break;
            case Verdict.Block:
                commands.Blocked.Add(command); // No write runs between validation and blocking: no lost wake-up.
                break;
            case Verdict.Offload:
                scheduler.Offload(command, raft.Term);
                return 0;
            case Verdict.Wait wait:
                scheduler.Hold(command, wait.Reason);
                largeWrites.EndTurn(command); // Other large writes go on, and an eviction can be one of them.
                return 0;
            case Verdict.Respond response:
                Respond(command, response);
                break;
        }

        scheduler.OnSequenced(command);
        largeWrites.EndTurn(command);
        return entryBytes;
    }

    /// <summary>Ensures that a command has been executed against the current log tail, if the loop can.</summary>
    /// <returns>Null if the command has something to log, for which it must be admitted.</returns>
    private Verdict? Execute(PendingCommand command, TimeSpan now)
    {
        if (command.UpdateSettings is not null)
        {
            return null; // A settings change reads no keys.
        }

        if (command.IsExecuted && !IsValid(command, command.Transaction!))
        {
            command.Interrupt(Interruption.Conflict);
        }

        while (command is { IsExecuted: false, Failure: null, Mode.IsOnLoop: true })
        {
            executor.Execute(command, now);
        }

        if (command.Failure is { } failure)
        {
            return new Verdict.Respond(new WriteResult.Rejected(failure));
        }

        return command.IsExecuted ? Accept(command, command.Transaction!) : Verdict.Offload.Instance;
    }

    private bool IsValid(PendingCommand command, Transaction txn)
    {
        if (command.Mode.IsPinned)
        {
            return command.OffloadedInTerm == raft.Term; // It was sequenced when this leader pinned its log tail.
        }

        var nowMs = clock.NowMs;
        if (command.Mode == ExecutionMode.Exclusive)
        {
            // The command is backdated: it is validated as of the start of its run, and not as of now. It must not
            // precede a read that may have reported an expiry, however, and such reads have raised MinWriteTimeMs.
            command.EndExclusive(isTimedOut: false);
            nowMs = Math.Clamp(scheduler.MinWriteTimeMs, txn.StartTimeMs, Math.Max(nowMs, txn.StartTimeMs));
        }

        // TIME increases in the order of the log, so that scripts can derive unique, ordered IDs from it.
        var isTimeInOrder = txn.Clock.LastReadUs == 0 || txn.Clock.StartUs > _lastClockReadUs;
        return isTimeInOrder && txn.Validate(nowMs, GetClockToleranceMs(command));
    }

    private Verdict? Accept(PendingCommand command, Transaction txn)
    {
        if (txn.Clock.LastReadUs > 0 && !command.Mode.IsPinned)
        {
            clock.AdvancePast(txn.Clock.LastReadUs);
        }

        if (txn.Entry is not null)
        {
            return null;
        }

        if (command is { HasEmptyResult: true, BlockingKeys: not null, IsBlockingCanceled: false })
        {
            return Verdict.Block.Instance;
        }

        return new Verdict.Respond(new WriteResult.Unchanged(txn.ReadPosition), txn.ReadPosition.Index);
    }

    private void OnAdmitted(PendingCommand command, Transaction txn)
    {
        if (txn.Clock.LastReadUs > 0)
        {
            _lastClockReadUs = txn.Clock.LastReadUs;
        }

        LargeExportBytes += MeasureLargeExport(txn);
        pacer.OnWrites(count: 0, bytes: command.HasClient ? txn.Entry!.DataBytes : 0);
    }

    // Rule 14: a result that depends on what the command read is confirmed like a linearizable read.
    private void Respond(PendingCommand command, Verdict.Respond response)
    {
        command.OnAnswered(response.Result);
        if (response.ReadIndex is not { } index)
        {
            commands.Complete(command, response.Result);
            return;
        }

        Confirm(command, response.Result, index);
    }

    private void Confirm(PendingCommand command, WriteResult unconfirmed, long index)
    {
        var term = raft.Term;
        if (command.AllowsLeaseRead)
        {
            reads.AddLeaseRead(index, clock.Elapsed, OnConfirmed);
        }
        else
        {
            reads.AddLinearizableRead(index, clock.Elapsed, OnConfirmed);
        }

        void OnConfirmed(ReadOutcome outcome)
        {
            var result = outcome switch
            {
                ReadOutcome.Ready => unconfirmed,
                ReadOutcome.NotLeader => new WriteResult.NotLeader(raft.ActiveLeaderId)
                {
                    UnchangedInTerm = unconfirmed is WriteResult.Unchanged ? term : null,
                },
                _ => new WriteResult.Rejected("Too few followers confirmed that this node is still the leader.")
                {
                    IsUnconfirmed = true,
                    IsLeadershipInDoubt = raft.IsLeadershipInDoubt,
                },
            };
            commands.Complete(command, result);
        }
    }
}
