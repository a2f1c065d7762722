using KvStore.Node.Configuration;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Dequeues commands, validates them against the log tail, and decides whether each one is logged, blocked, executed
/// again or answered. Every write enters the log through this class. Used only on the replication loop.
/// </summary>
/// <param name="executor">Executes the commands that were deferred or fail validation.</param>
/// <param name="appender">Appends the writes that pass.</param>
/// <param name="reads">Confirms the results of commands that wrote nothing.</param>
internal sealed class Proposer(
    ReplicaOptions options,
    NodeStore store,
    RaftStatus raft,
    CommandQueue commands,
    CommandScheduler scheduler,
    CommandExecutor executor,
    LogAppender appender,
    PendingReads reads,
    AttemptFences fences,
    DiskQuota quota,
    Evictor evictor,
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

    private readonly LargeWrites _largeWrites = new(options, raft, commands, scheduler, appender, clock);
    private readonly BulkWritePacer _pacer = new(scheduler, shareBytes: options.Limits.MaxMessageBytes / 2);
    private readonly Queue<PendingCommand> _awaitingPreviousLease = new();
    private WriteResult.Rejected? _stopResult;
    private long _lastClockReadUs; // The latest result of TIME in a command that has been logged.
    private long _previousLeaseEndMs; // In cluster time. It is kept after the lease has ended.

    /// <summary>Whether <see cref="ProposePending"/> has a command or a fragment to process.</summary>
    public bool HasPending => scheduler.HasPending(CanTakeWaiting, CanRetryBlocked)
        || _largeWrites.CanContinueRun
        || CanResumeAfterPreviousLease
        || (PostponedUntil is { } until && (clock.Elapsed >= until || !CanAcceptWrites));

    /// <summary>When commands that were set aside need an iteration, in monotonic time; null if none does.</summary>
    public TimeSpan? PostponedUntil =>
        _pacer.NextTimer is null || evictor.NextTimer < _pacer.NextTimer ? evictor.NextTimer : _pacer.NextTimer;

    /// <summary>The total size of the large writes that this node has accepted for slots that move away.</summary>
    public long LargeExportBytes { get; private set; }

    private bool CanResumeAfterPreviousLease =>
        _awaitingPreviousLease.Count > 0 && (raft.PreviousLeaseExpiresAt is null || !CanAcceptWrites);

    /// <summary>Whether clients are blocked although this node can no longer accept the write they wait for.</summary>
    public bool HasStrandedClients => commands.Blocked.Count > 0 && !CanAcceptWrites;

    private bool CanAcceptWrites => raft.Role == Role.Leader && !raft.HasLostQuorum && _stopResult is null;

    // Rule 12: commands wait while too much is unapplied, unless this node has to turn them away.
    private bool CanTakeWaiting => !raft.IsApplyBehind || !CanAcceptWrites;

    // Blocked clients keep waiting while the log is full, instead of being rejected because of other clients' writes.
    private bool CanRetryBlocked => commands.Blocked.HasReadyKeys && !IsLogFull;

    // Rule 12 in docs/replication.md: the part of the log that waits for the followers is bounded.
    private bool IsLogFull => raft.LastIndex - raft.PendingAfterIndex >= options.Limits.MaxPendingEntries
        || raft.PendingBytes >= options.Limits.MaxPendingBytes;

    /// <summary>Rejects all commands from now on, with the given result.</summary>
    public void Stop(WriteResult.Rejected result)
    {
        _stopResult = result;
        appender.DiscardBatch();
    }

    /// <summary>Processes pending commands until none are left or this iteration's time is used up.</summary>
    public void ProposePending()
    {
        if (HasStrandedClients)
        {
            commands.UnblockAll();
        }

        if (raft.PreviousLeaseExpiresAt is { } leaseEnd)
        {
            _previousLeaseEndMs = clock.ToClusterTimeMs(leaseEnd);
        }

        while (CanResumeAfterPreviousLease)
        {
            scheduler.Resume(_awaitingPreviousLease.Dequeue());
        }

        _pacer.BeginIteration(isBulkLoad: store.State.BulkLoad != BulkLoad.None && CanAcceptWrites, clock.Elapsed);
        var deadline = clock.Elapsed + MaxTimePerIteration;
        if (_largeWrites.Run is { } run)
        {
            _largeWrites.ContinueRun(isAdmitted: CheckAdmission(run.Command, isLogFull: false) is null);
        }

        while (scheduler.HasPending(CanTakeWaiting, CanRetryBlocked) && clock.Elapsed < deadline)
        {
            ProposeBatch(deadline);
        }

        evictor.Tick(CanAcceptWrites);
    }

    /// <summary>
    /// Stops holding commands back for an exclusive execution that has timed out, or whose writes this node could no
    /// longer accept.
    /// </summary>
    public void CheckExclusiveExecution()
    {
        if (scheduler.Exclusive is not null && (!CanAcceptWrites || clock.Elapsed >= scheduler.ExclusiveDeadline))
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

    private static Verdict.Respond? CheckPrecondition(PendingCommand command) =>
        command.Precondition?.Invoke() == false ? new(new WriteResult.Rejected("A precondition has failed.")) : null;

    private static long MeasureLargeExport(Transaction? txn) =>
        txn is { Catalog.Slots.Move: { IsExport: true } move, Entry: { DataBytes: >= MinLargeExportBytes } entry }
        && new SlotChanges(move.Slots, txn.Catalog).Concerns(entry)
            ? entry.DataBytes
            : 0;

    private void ProposeBatch(TimeSpan deadline)
    {
        var batchBytes = 0;
        var isLogFull = IsLogFull;
        var headroomBytes = quota.GetHeadroomBytes();
        while (batchBytes < options.Limits.MaxMessageBytes && clock.Elapsed < deadline)
        {
            // A settings change is proposed on its own, so it cannot follow entries that are still being collected.
            var command = scheduler.Dequeue(CanTakeWaiting, CanRetryBlocked, allowSettingsChange: !appender.HasBatch);
            if (command is null)
            {
                break;
            }

            if (_pacer.TryPostpone(command))
            {
                continue;
            }

            var verdict = CheckAdmission(command, isLogFull) ?? Validate(command);
            if (verdict is Verdict.Append)
            {
                verdict = CheckPrecondition(command) ?? CheckSpace(command, ref headroomBytes);
            }

            if (verdict is Verdict.Append)
            {
                LargeExportBytes += MeasureLargeExport(command.Transaction);
            }

            switch (verdict)
            {
                case Verdict.Append when command.UpdateSettings is not null:
                    appender.ProposeSettings(command);
                    break;
                case Verdict.Append when _largeWrites.IsLarge(command):
                    _largeWrites.StartRunOrWait(command);
                    continue;
                case Verdict.Append:
                    var entryBytes = _largeWrites.Interleave(command);
                    batchBytes += entryBytes;
                    _pacer.OnAppended(command, entryBytes);
                    break;
                case Verdict.Duplicate duplicate:
                    appender.TrackDuplicate(command, duplicate.Index);
                    break;
                case Verdict.Block:
                    commands.Blocked.Add(command); // No write runs between validation and blocking: no lost wake-up.
                    break;
                case Verdict.Offload:
                    scheduler.Offload(command, raft.Term);
                    continue;
                case Verdict.AwaitPreviousLease:
                    CommandScheduler.Suspend(command);
                    _awaitingPreviousLease.Enqueue(command);
                    continue;
                case Verdict.AwaitProxy:
                    CommandScheduler.Suspend(command);
                    continue;
                case Verdict.AwaitEviction awaiting:
                    evictor.Hold(command, awaiting.NeededBytes);
                    _largeWrites.EndTurn(command); // An eviction can be a large write too.
                    continue;
                case Verdict.Respond response:
                    Respond(command, response);
                    break;
            }

            _largeWrites.OnSequenced(command);
        }

        appender.ProposeBatch();
    }

    /// <summary>Checks whether this node can accept a command at all.</summary>
    /// <returns>Null if the command proceeds to validation.</returns>
    private Verdict? CheckAdmission(PendingCommand command, bool isLogFull)
    {
        if (_stopResult is not null)
        {
            return new Verdict.Respond(_stopResult);
        }

        var accessError = reads.CheckLeaderAccess(command.SessionPosition);
        if (accessError == ReadOutcome.SessionLost)
        {
            // The loss is certain only once the entries that replaced the session's position are committed.
            return new Verdict.Respond(new WriteResult.SessionLost(), ReadIndex: raft.LastIndex);
        }

        if (accessError is not null || (command.Relayed is { } relayed && !fences.Admits(relayed.Receipts)))
        {
            var leaderId = raft.Role == Role.Leader ? null : raft.ActiveLeaderId;
            return new Verdict.Respond(new WriteResult.NotLeader(leaderId));
        }

        // This precedes the checks below: a retry of a write that is already in the log must not be rejected.
        if (command.IdempotencyKey is { } key && store.State.Idempotency.Find(key) is { } original)
        {
            return original.Fingerprint == command.Fingerprint
                ? new Verdict.Duplicate(original.Index)
                : new Verdict.Respond(new WriteResult.IdempotencyConflict(), ReadIndex: original.Index);
        }

        if (command.RequiresCommit && raft.HasLostQuorum)
        {
            return new Verdict.Respond(RejectForLostQuorum());
        }

        // A read takes no room in the log. A change of the settings waits only for its commit, and may be the remedy
        // for a follower's backlog.
        if (isLogFull
            && !command.IsReadOnly
            && (command.UpdateSettings is null || raft.PendingAfterIndex == raft.CommitIndex))
        {
            var reason = $"{raft.LastIndex - raft.PendingAfterIndex} writes are waiting to be replicated; "
                + "new writes are rejected until the followers catch up.";
            return new Verdict.Respond(new WriteResult.Rejected(reason) { IsLeadershipInDoubt = !raft.CanCommit });
        }

        return null;
    }

    /// <summary>Rule 24: holds or refuses a validated write that grows a database beyond its limit.</summary>
    /// <inheritdoc cref="CheckQuota" path="/param"/>
    private Verdict CheckSpace(PendingCommand command, ref long headroomBytes)
    {
        if (evictor.TryAdmit(command, out var refusal))
        {
            var largeReply = command.LargeReply;
            var verdict = CheckQuota(command, ref headroomBytes);
            command.LargeReply = verdict is Verdict.AwaitEviction ? largeReply : command.LargeReply;
            return verdict;
        }

        // Without a quorum nothing is evicted.
        return refusal is null && CanAcceptWrites
            ? new Verdict.AwaitEviction(NeededBytes: 0)
            : new Verdict.Respond(refusal ?? RejectForLostQuorum());
    }

    private WriteResult.Rejected RejectForLostQuorum() =>
        new(ClusterDiagnosis.DescribeLostQuorum(raft)) { IsLeadershipInDoubt = true };

    /// <summary>Rule 19: refuses a validated write that grows the data beyond the headroom.</summary>
    /// <param name="headroomBytes">What the batch has left of the headroom. An accepted write reduces it.</param>
    private Verdict CheckQuota(PendingCommand command, ref long headroomBytes)
    {
        // A deletion must work on a full disk, even if its reply then cannot be recovered.
        if (command.LargeReply is { Length: var replyBytes }
            && replyBytes > options.Limits.MaxEntryBytes
            && replyBytes - quota.GetOverdraftBytes() > headroomBytes)
        {
            command.LargeReply = null;
        }

        if (command.Transaction is not { Entry.DataBytes: var bytes } txn)
        {
            return Verdict.Append.Instance;
        }

        // A large write in progress has a claim to its space until it is applied.
        var neededBytes = bytes + (_largeWrites.Run?.TotalBytes ?? 0L);
        if (txn is { Entry.SlotChange: SlotChange.Rows, Source.Catalog.Slots.Move.Phase: MovePhase.Importing })
        {
            neededBytes += quota.ClientReserveBytes;
        }

        if (neededBytes < headroomBytes || quota.CanOverdraw(txn, excessBytes: neededBytes - headroomBytes))
        {
            headroomBytes -= bytes;
            return Verdict.Append.Instance;
        }

        return CanAcceptWrites && evictor.CanMakeRoom(command, neededBytes)
            ? new Verdict.AwaitEviction(neededBytes)
            : new Verdict.Respond(quota.Refuse());
    }

    /// <summary>Ensures that a command has been executed against the current log tail, if the loop can.</summary>
    private Verdict Validate(PendingCommand command)
    {
        if (command.Execute is null)
        {
            return Verdict.Append.Instance; // A settings change reads no keys.
        }

        if (command.IsExecuted && !IsValid(command, command.Transaction!))
        {
            command.Interrupt(Interruption.Conflict);
        }

        while (command is { IsExecuted: false, Failure: null, Mode.IsOnLoop: true })
        {
            executor.Execute(command);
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
            // precede a read that may have reported an expiry, however. This leader's reads have raised
            // MinWriteTimeMs, and the previous leader's can have run until its lease ended.
            command.EndExclusive(isTimedOut: false);
            var minWriteTimeMs = Math.Max(_previousLeaseEndMs, scheduler.MinWriteTimeMs);
            nowMs = Math.Clamp(minWriteTimeMs, txn.StartTimeMs, Math.Max(nowMs, txn.StartTimeMs));
        }

        // TIME increases in the order of the log, so that scripts can derive unique, ordered IDs from it.
        var isTimeInOrder = txn.Clock.LastReadUs == 0 || txn.Clock.StartUs > _lastClockReadUs;
        return isTimeInOrder && txn.Validate(nowMs, GetClockToleranceMs(command));
    }

    private Verdict Accept(PendingCommand command, Transaction txn)
    {
        // The previous leader may yet tell a client that a key has expired, which this write has found alive. Suppose
        // that its lease ends at 1400, and a lock expires at 1000. It never learns of a renewal that this leader logs
        // at 900, and reports the lock as free at 1100. So the renewal waits until 1400, and then finds no lock either.
        if (txn.Entry is not null
            && raft.PreviousLeaseExpiresAt is { } leaseEnd
            && txn.Clock.NextExpiryMs <= clock.ToClusterTimeMs(leaseEnd)
            && CanAcceptWrites)
        {
            return Verdict.AwaitPreviousLease.Instance;
        }

        if (txn.Entry is not null && command.Relayed?.StartWaitingForProxy() == true)
        {
            return Verdict.AwaitProxy.Instance;
        }

        if (txn.Clock.LastReadUs > 0 && !command.Mode.IsPinned)
        {
            _lastClockReadUs = txn.Entry is null ? _lastClockReadUs : txn.Clock.LastReadUs;
            clock.AdvancePast(txn.Clock.LastReadUs);
        }

        if (txn.Entry is not null)
        {
            return Verdict.Append.Instance;
        }

        if (command is { HasEmptyResult: true, BlockingKeys: not null, IsBlockingCanceled: false })
        {
            return Verdict.Block.Instance;
        }

        return new Verdict.Respond(new WriteResult.Unchanged(txn.ReadPosition), txn.ReadPosition.Index);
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
                ReadOutcome.Ready => response.Result,
                ReadOutcome.NotLeader => new WriteResult.NotLeader(raft.ActiveLeaderId)
                {
                    UnchangedInTerm = response.Result is WriteResult.Unchanged ? term : null,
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

    /// <summary>What to do with a dequeued command, as determined by admission and validation.</summary>
    private abstract record Verdict
    {
        /// <summary>Append the command's writes or settings to the log.</summary>
        public sealed record Append : Singleton<Append>;

        /// <summary>Wait for the existing entry that has the command's idempotency key.</summary>
        public sealed record Duplicate(long Index) : Verdict;

        /// <summary>Block the command until one of its keys receives a value.</summary>
        public sealed record Block : Singleton<Block>;

        /// <summary>Execute the command on a worker thread, because it needs the disk or is too slow.</summary>
        public sealed record Offload : Singleton<Offload>;

        /// <summary>Validate the command again once no earlier leader can be serving reads.</summary>
        public sealed record AwaitPreviousLease : Singleton<AwaitPreviousLease>;

        /// <summary>Validate the command again once its proxy has the replies that no receipt holds.</summary>
        public sealed record AwaitProxy : Singleton<AwaitProxy>;

        /// <summary>Validate the command again once eviction may have made room for it.</summary>
        /// <param name="NeededBytes">The headroom that the quota lacks; 0 if a limit holds the command back.</param>
        public sealed record AwaitEviction(long NeededBytes) : Verdict;

        /// <summary>Complete the command without logging it, so it never takes effect (Accurate Outcomes).</summary>
        /// <param name="ReadIndex">The index that must be committed for the result to be correct, if any.</param>
        public sealed record Respond(WriteResult Result, long? ReadIndex = null) : Verdict;

        /// <summary>A verdict without data, whose one instance saves an allocation per command.</summary>
        public abstract record Singleton<T> : Verdict
            where T : Verdict, new()
        {
            public static readonly Verdict Instance = new T();
        }
    }
}
