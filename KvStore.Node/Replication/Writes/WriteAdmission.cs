using KvStore.Node.Configuration;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Decides whether a write enters the log now, is refused, or waits for a <see cref="WaitReason"/>, and releases the
/// writes that it has made wait. Used only on the replication loop.
/// </summary>
/// <remarks>
/// <see cref="GetQueueWait"/> applies to all commands, <see cref="CheckCommand"/> to one whose effect is not known yet,
/// and <see cref="Admit"/> to a validated write. A released write goes through all of them again.
/// </remarks>
internal sealed class WriteAdmission(
    ReplicaOptions options,
    NodeStore store,
    RaftStatus raft,
    CommandQueue commands,
    CommandScheduler scheduler,
    LargeWrites largeWrites,
    PendingReads reads,
    AttemptFences fences,
    ReplicaPolicies policies,
    Evictor evictor,
    ClusterTime clock)
{
    // Long enough for the four steps in which QuotaEviction empties a small cache.
    private static readonly TimeSpan SpaceTimeout = TimeSpan.FromSeconds(30);

    // The keys of moving slots count toward a size limit but cannot be evicted, so waiting may be in vain.
    private static readonly TimeSpan MovingSlotsTimeout = TimeSpan.FromSeconds(5);

    // For so long after a write has timed out, those behind it do not wait for the same reason.
    private static readonly TimeSpan NoWaitTime = TimeSpan.FromSeconds(5);

    // Space also comes from deletions, compactions and changed settings, which end no round of eviction.
    private static readonly TimeSpan RecheckInterval = TimeSpan.FromMilliseconds(20);

    private readonly BulkWritePacer _pacer = new(scheduler, shareBytes: options.Limits.MaxMessageBytes / 2);
    private readonly DiskQuota _quota = policies.Quota;
    private TimeSpan _recheckAt;
    private bool _wasLogFull; // At the start of the batch.
    private long _headroomBytes; // What the batch has left of it.

    /// <summary>The result of every command, because the node is stopping; null if it is not.</summary>
    public WriteResult.Rejected? StopResult { get; set; }

    public bool CanAcceptWrites => raft.Role == Role.Leader && !raft.HasLostQuorum && StopResult is null;

    /// <summary>Whether clients are blocked although this node can no longer accept the write they wait for.</summary>
    public bool HasStrandedClients => commands.Blocked.Count > 0 && !CanAcceptWrites;

    /// <summary>Rule 12: whether commands wait because too much is unapplied, and are not turned away.</summary>
    public bool HasApplyBacklog => raft.IsApplyBehind && CanAcceptWrites;

    /// <summary>Rule 12: whether the part of the log that waits for the followers has reached its bound.</summary>
    public bool IsLogFull => raft.LastIndex - raft.PendingAfterIndex >= options.Limits.MaxPendingEntries
        || raft.PendingBytes >= options.Limits.MaxPendingBytes;

    /// <summary>When held writes or eviction need an iteration, in monotonic time; null if never.</summary>
    public TimeSpan? NextTimer =>
        GetEarlier(GetEarlier(_pacer.NextTimer, evictor.NextRoundAt), IsHoldingForSpace ? _recheckAt : null);

    /// <summary>Whether held writes or eviction need an iteration now.</summary>
    public bool IsDue => NextTimer is { } timer && (clock.Elapsed >= timer || !CanAcceptWrites);

    /// <summary>Whether commands wait because the previous leader may still be serving reads.</summary>
    /// <remarks>
    /// It may yet tell a client that a key has expired. Suppose that its lease ends at 1400, and a lock expires at
    /// 1000. It would never learn of a renewal that this leader logged at 900, and report the lock as free at 1100.
    /// Nothing can be committed meanwhile anyway, and this leader's clock may have to catch up when the lease ends.
    /// </remarks>
    public bool MustOutwaitPreviousLease => raft.IsPreviousLeaseActive && CanAcceptWrites;

    // Measurements leave out a large write's data until its last entry, so until then it has a claim to its space.
    private int ClaimedBytes => largeWrites.Run?.TotalBytes ?? 0;

    private bool IsHoldingForSpace =>
        scheduler.IsHolding(WaitReason.SizeLimit) || scheduler.IsHolding(WaitReason.Quota);

    /// <summary>Returns why this iteration must not touch the commands at all, if there is a reason.</summary>
    /// <param name="isCollecting">Whether <see cref="GroupCommit"/> delays the batch.</param>
    public WaitReason GetQueueWait(bool isCollecting)
    {
        // During a leadership transfer, commands stay queued so that the target can catch up, unless the queue is full.
        // With a slow disk it is full after every fsync, and the target would never catch up. Once the target
        // campaigns, there is no exception: a further entry would cost it the election.
        var mustDrain = commands.QueuedCount >= options.Limits.MaxPendingEntries && !policies.Disk.IsSlow;
        if (raft.IsSuccessorCampaigning || (raft.IsTransferringLeadership && !mustDrain && !HasStrandedClients))
        {
            return WaitReason.LeadershipTransfer;
        }

        return MustOutwaitPreviousLease ? WaitReason.PreviousLease
            : _quota.IsAwaitingReports ? WaitReason.HeadroomReports
            : isCollecting && !HasStrandedClients ? WaitReason.GroupCommit
            : WaitReason.None;
    }

    /// <summary>Releases the writes whose wait has ended with the passing of time.</summary>
    public void BeginIteration() =>
        _pacer.BeginIteration(isBulkLoad: store.State.BulkLoad != BulkLoad.None && CanAcceptWrites, clock.Elapsed);

    /// <summary>Lets a measurement take the place of a large write's claim, if its run has just finished.</summary>
    public void OnRunContinued() => _quota.MeasureAfterLargeWrite(clock.Elapsed);

    /// <summary>Measures the room that the writes of one batch share.</summary>
    public void BeginBatch()
    {
        _wasLogFull = IsLogFull;
        _headroomBytes = _quota.GetHeadroomBytes();
    }

    /// <summary>Lets eviction take a step, and releases the writes for which there may be space now.</summary>
    public void EndIteration()
    {
        var hasEvicted = evictor.Tick(CanAcceptWrites, hasWaiters: IsHoldingForSpace);
        if (IsHoldingForSpace && (hasEvicted || !CanAcceptWrites || clock.Elapsed >= _recheckAt))
        {
            _recheckAt = clock.Elapsed + RecheckInterval;
            evictor.ForgetWaiters();
            scheduler.Release(WaitReason.SizeLimit);

            // A large write runs again when it is released, and the quota can keep it waiting for a long time.
            scheduler.Release(
                WaitReason.Quota,
                held => held.NeededBytes + ClaimedBytes < _quota.GetHeadroomBytes() || !CanWaitForQuota(held));
        }
    }

    /// <summary>Checks a command that has just been dequeued.</summary>
    /// <returns>Null if the command can run.</returns>
    public Verdict? CheckCommand(PendingCommand command) =>
        _pacer.MustWait(command) ? new Verdict.Wait(WaitReason.BulkLoad)
        : CheckNode(command, _wasLogFull)
            ?? (!command.IsExecuted && command.StartWaitingForClient() ? new Verdict.Wait(WaitReason.Client) : null);

    /// <summary>Returns whether this node still accepts a write whose fragments it has begun to log.</summary>
    public bool IsStillAdmitted(PendingCommand command) => CheckNode(command, isLogFull: false) is null;

    /// <summary>Admits a validated write or a change of the settings, refuses it, or makes it wait.</summary>
    public Verdict Admit(PendingCommand command)
    {
        var txn = command.Transaction;
        if (txn is not null && command.Relayed?.StartWaitingForProxy() == true)
        {
            return Hold(command, WaitReason.Proxy);
        }

        if (txn is not null && _pacer.MustWait(command))
        {
            return Hold(command, WaitReason.BulkLoad); // Only now is its size known.
        }

        if (command.Precondition?.Invoke() == false)
        {
            return new Verdict.Respond(new WriteResult.Rejected("A precondition has failed."));
        }

        return (txn is null ? null : CheckSizeLimits(command, txn) ?? CheckQuota(command, txn))
            ?? Verdict.Append.Instance;
    }

    /// <inheritdoc cref="BulkWritePacer.OnAppended"/>
    public void OnAppended(PendingCommand command, int entryBytes) => _pacer.OnAppended(command, entryBytes);

    private static TimeSpan? GetEarlier(TimeSpan? first, TimeSpan? second) =>
        first is null || second < first ? second : first;

    private static Verdict.Wait Hold(PendingCommand command, WaitReason reason)
    {
        command.OnHeld();
        return new Verdict.Wait(reason);
    }

    // Returns null if this node can accept the command.
    private Verdict? CheckNode(PendingCommand command, bool isLogFull)
    {
        if (StopResult is not null)
        {
            return new Verdict.Respond(StopResult);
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

    // Rule 24: holds or refuses a write that grows a database beyond its limit.
    private Verdict? CheckSizeLimits(PendingCommand command, Transaction txn)
    {
        foreach (var limit in evictor.GetLimits())
        {
            if (limit.TryAdmit(txn, SizeClaim.Of(command), GetWaitTime(command), out var refusal))
            {
                continue;
            }

            refusal ??= FindReasonToGiveUp(command, txn, limit);
            if (refusal is not null)
            {
                return new Verdict.Respond(refusal);
            }

            limit.HasWaiters = true;
            return HoldForSpace(command, WaitReason.SizeLimit);
        }

        return null;
    }

    private WriteResult.Rejected? FindReasonToGiveUp(PendingCommand command, Transaction txn, SizeLimit limit)
    {
        var isMoving = txn.Catalog.Slots is { HasForeignKeys: true };
        if (!HasTimedOut(command, WaitReason.SizeLimit, isMoving ? MovingSlotsTimeout : SpaceTimeout))
        {
            return CanAcceptWrites ? null : RejectForLostQuorum(); // Without a quorum nothing is evicted.
        }

        var isImport = txn.Entry!.SlotChange != SlotChange.None;
        var remedy = isImport ? "Raise it, and move them again." : "Raise it, or wait until the move has ended.";
        return isMoving
            ? limit.Refuse("The keys of moving slots do not fit", remedy)
            : new("Eviction has not made room for the write in time. Try again.");
    }

    // Rule 19: holds or refuses a write that grows the data beyond the headroom.
    private Verdict? CheckQuota(PendingCommand command, Transaction txn)
    {
        var bytes = txn.Entry!.DataBytes;
        long neededBytes = bytes;
        if (txn is { Entry.SlotChange: SlotChange.Rows, Source.Catalog.Slots.Move.Phase: MovePhase.Importing })
        {
            neededBytes += _quota.ClientReserveBytes;
        }

        var excessBytes = neededBytes + ClaimedBytes - _headroomBytes;
        if (excessBytes >= 0 && !_quota.CanOverdraw(txn, excessBytes))
        {
            command.NeededBytes = neededBytes;
            return CanWaitForQuota(command)
                ? HoldForSpace(command, WaitReason.Quota)
                : new Verdict.Respond(_quota.Refuse());
        }

        // A deletion must work on a full disk, even if its reply then cannot be recovered.
        if (command.LargeReply is { Length: var replyBytes }
            && replyBytes > options.Limits.MaxEntryBytes
            && replyBytes - _quota.GetOverdraftBytes() > _headroomBytes)
        {
            command.LargeReply = null;
        }

        _headroomBytes -= largeWrites.IsLarge(command) ? 0 : bytes; // A large write has its claim instead.
        return null;
    }

    // A blocked command has a claim to the value that has woken it, which it would lose by waiting.
    private bool CanWaitForQuota(PendingCommand command) => CanAcceptWrites
        && command.BlockingKeys is null
        && evictor.TryMakeRoom(
            command.NeededBytes + ClaimedBytes, GetWaitTime(command), GetTimeout(command, SpaceTimeout))
        && !HasTimedOut(command, WaitReason.Quota, SpaceTimeout)
        && !commands.IsDraining;

    private Verdict.Wait HoldForSpace(PendingCommand command, WaitReason reason)
    {
        command.LacksSpaceSince ??= clock.Elapsed;
        if (!IsHoldingForSpace)
        {
            _recheckAt = clock.Elapsed + RecheckInterval;
        }

        return Hold(command, reason);
    }

    private TimeSpan GetWaitTime(PendingCommand command) => clock.Elapsed - command.LacksSpaceSince ?? TimeSpan.Zero;

    // A client that gave up must not be surprised by its write much later. One may also close its connection right
    // after sending, however, and then gets as long as any write may take.
    private TimeSpan GetTimeout(PendingCommand command, TimeSpan timeout) =>
        command.ClientClosed.IsCancellationRequested && options.WriteTimeout < timeout ? options.WriteTimeout : timeout;

    private bool HasTimedOut(PendingCommand command, WaitReason reason, TimeSpan timeout)
    {
        if (GetWaitTime(command) >= GetTimeout(command, timeout))
        {
            command.Pipeline?.LastTimeout = (reason, clock.Elapsed);
            return true;
        }

        return command.Pipeline?.LastTimeout is { } last
            && last.Reason == reason && clock.Elapsed < last.At + NoWaitTime;
    }

    private WriteResult.Rejected RejectForLostQuorum() =>
        new(ClusterDiagnosis.DescribeLostQuorum(raft)) { IsLeadershipInDoubt = true };
}
