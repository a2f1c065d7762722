using KvStore.Node.Configuration;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Dequeues executed commands, validates them against the log tail, and proposes their writes to Raft in batches. Every
/// write enters the log through this class. Used only on the replication loop.
/// </summary>
/// <param name="executor">Re-executes the commands that fail validation.</param>
/// <param name="writes">Receives the commands that are appended to the log.</param>
/// <param name="reads">Confirms the results of commands that wrote nothing.</param>
internal sealed class Proposer(
    ReplicaOptions options,
    NodeStore store,
    RaftNode raft,
    CommandQueue commands,
    CommandExecutor executor,
    PendingWrites writes,
    PendingReads reads,
    ClusterTime clock)
{
    // The number of executions after which a long-running command that keeps failing validation is rejected.
    private const int MaxExecutions = 20;

    // The maximum age, at validation, of the clock value that a command used. A TTL can be too short by this much.
    private const int ClockToleranceMs = 10;
    private const int LongRunningClockToleranceMs = 1_000;

    // Expensive commands must not keep the leader from sending heartbeats.
    private static readonly TimeSpan MaxTimePerIteration = TimeSpan.FromMilliseconds(100);

    private bool _isStopping;

    /// <summary>Whether a command is queued, or a blocked command is ready to be retried.</summary>
    public bool HasPending => commands.QueuedCount > 0 || CanRetryBlocked;

    // Blocked clients keep waiting while the log is full, instead of being rejected because of other clients' writes.
    private bool CanRetryBlocked => commands.Blocked.HasReadyKeys && !IsLogFull;

    // Rule 12 in docs/replication.md: the uncommitted part of the log is bounded.
    private bool IsLogFull => raft.LastIndex - raft.CommitIndex >= options.Limits.MaxPendingEntries
        || raft.UncommittedBytes >= options.Limits.MaxPendingBytes;

    /// <summary>Rejects all commands from now on.</summary>
    public void Stop() => _isStopping = true;

    /// <summary>Processes pending commands until none are left or this iteration's time is used up.</summary>
    public void ProposePending()
    {
        if (commands.Blocked.Count > 0 && (raft.Role != Role.Leader || raft.HasLostQuorum || _isStopping))
        {
            commands.UnblockAll();
        }

        var deadline = clock.Elapsed + MaxTimePerIteration;
        while (HasPending && clock.Elapsed < deadline)
        {
            ProposeBatch(deadline);
        }
    }

    private static Verdict.Respond Reject(string reason) => new(new WriteResult.Rejected(reason));

    private static int EstimateBytes(Entry entry) =>
        entry.Mutations.Count == 0 ? entry.Key.Length + entry.Value.Length : entry.CalculateSize();

    private void ProposeBatch(TimeSpan deadline)
    {
        var batch = new EntryBatch();
        var firstIndex = raft.LastIndex + 1;
        var batchBytes = 0;
        var isLogFull = IsLogFull;
        while (batchBytes < options.Limits.MaxMessageBytes && clock.Elapsed < deadline)
        {
            var command = DequeueNext(isBatchEmpty: batch.Entries.Count == 0);
            if (command is null)
            {
                break;
            }

            switch (CheckAdmission(command, isLogFull) ?? Validate(command))
            {
                case Verdict.Append when command.UpdateSettings is not null:
                    firstIndex = AppendSettings(command) + 1;
                    break;
                case Verdict.Append:
                    var entry = AppendWrite(command, firstIndex + batch.Entries.Count);
                    batch.Entries.Add(entry);
                    batchBytes += EstimateBytes(entry);
                    break;
                case Verdict.Duplicate duplicate:
                    TrackDuplicate(command, duplicate.Index);
                    break;
                case Verdict.Block:
                    commands.Blocked.Add(command); // No write runs between validation and blocking: no lost wake-up.
                    break;
                case Verdict.ReexecuteOnWorker when !BugInjection.IsActive(InjectedBug.LongRunningCommandNotReexecuted):
                    _ = executor.ExecuteOnWorkerAsync(command);
                    break;
                case Verdict.Respond response:
                    Respond(command, response);
                    break;
            }
        }

        if (batch.Entries.Count > 0)
        {
            var slice = new LogSlice(firstIndex, batch.Entries.Count, batch.ToByteString());
            store.AppendRow(slice);
            raft.Propose(slice.Count, slice.Batch.Length);
        }
    }

    // A blocked command whose key is ready goes first, so that a later command cannot take its value. A settings change
    // is proposed on its own, so it cannot follow entries that are still being collected.
    private PendingCommand? DequeueNext(bool isBatchEmpty)
    {
        var unblocked = CanRetryBlocked ? commands.Blocked.DequeueReady() : null;
        return unblocked ?? commands.Dequeue(allowSettingsChange: isBatchEmpty);
    }

    /// <summary>Checks whether this node can accept a command at all.</summary>
    /// <returns>Null if the command proceeds to validation.</returns>
    private Verdict? CheckAdmission(PendingCommand command, bool isLogFull)
    {
        if (_isStopping)
        {
            return Reject("The node is stopping.");
        }

        var accessError = reads.CheckLeaderAccess(command.SessionPosition);
        if (accessError == ReadOutcome.SessionLost)
        {
            // The loss is certain only once the entries that replaced the session's position are committed.
            return new Verdict.Respond(new WriteResult.SessionLost(), ReadIndex: raft.LastIndex);
        }

        if (accessError is not null)
        {
            var leaderId = raft.Role == Role.Leader ? null : raft.ActiveLeaderId;
            return new Verdict.Respond(new WriteResult.NotLeader(leaderId));
        }

        // This precedes the checks below: a retry of a write that is already in the log must not be rejected.
        if (command.IdempotencyKey is { } key && store.Idempotency.Find(key) is { } original)
        {
            return original.Fingerprint == command.Fingerprint
                ? new Verdict.Duplicate(original.Index)
                : new Verdict.Respond(new WriteResult.IdempotencyConflict(), ReadIndex: original.Index);
        }

        if (command.RequiresCommit && raft.HasLostQuorum)
        {
            return Reject(PendingWrites.DescribeLostQuorum(raft));
        }

        if (isLogFull)
        {
            return Reject($"{raft.LastIndex - raft.CommitIndex} writes are waiting to be committed; "
                + "new writes are rejected until the followers catch up.");
        }

        return null;
    }

    /// <summary>Checks that what a command read is unchanged, and re-executes the command if it is not.</summary>
    private Verdict Validate(PendingCommand command)
    {
        if (command.Transaction is not { } txn)
        {
            return Verdict.Append.Instance; // A settings change reads no keys.
        }

        var toleranceMs = command.IsLongRunning ? LongRunningClockToleranceMs : ClockToleranceMs;
        var isValid = txn.Validate(clock.NowMs, toleranceMs) || BugInjection.IsActive(InjectedBug.SkipsValidation);
        if (!isValid && command.IsLongRunning)
        {
            return command.ExecutionCount < MaxExecutions
                ? Verdict.ReexecuteOnWorker.Instance
                : Reject("The command kept conflicting with concurrent writes to the keys that it reads.");
        }

        if (!isValid)
        {
            switch (executor.Reexecute(command))
            {
                case ExecutionOutcome.NeedsOffload:
                    return Reject("The command conflicted with a concurrent write and is too expensive to re-execute.");
                case ExecutionOutcome.Failed:
                    return Reject(CommandExecutor.FailureReason);
            }
        }

        if (txn.Writes.Count > 0)
        {
            return Verdict.Append.Instance;
        }

        if (command is { HasEmptyResult: true, BlockingKeys: not null })
        {
            return Verdict.Block.Instance;
        }

        return new Verdict.Respond(new WriteResult.Unchanged(txn.ReadPosition), txn.ReadPosition.Index);
    }

    // Rule 14: a result that depends on what the command read is confirmed like a linearizable read.
    private void Respond(PendingCommand command, Verdict.Respond response)
    {
        if (response.ReadIndex is not { } index)
        {
            commands.Complete(command, response.Result);
            return;
        }

        reads.AddLinearizableRead(index, clock.Elapsed, OnConfirmed);

        void OnConfirmed(ReadOutcome outcome)
        {
            var result = outcome switch
            {
                ReadOutcome.Ready => response.Result,
                ReadOutcome.NotLeader => new WriteResult.NotLeader(raft.ActiveLeaderId),
                _ => new WriteResult.Rejected("Too few followers confirmed that this node is still the leader."),
            };
            commands.Complete(command, result);
        }
    }

    /// <returns>The index of the new configuration entry.</returns>
    private long AppendSettings(PendingCommand command)
    {
        var index = raft.Propose(command.UpdateSettings!(raft.LatestSettings!));
        store.AppendConfig(index, raft.Term, clock.NowMs);
        Track(command, new LogPosition(raft.Term, index), writeQuorum: 0);
        return index;
    }

    // The entry joins the log tail immediately, so the next command of the batch is validated against it.
    private Entry AppendWrite(PendingCommand command, long index)
    {
        var entry = CreateEntry(command, index);
        store.Add(entry);
        commands.Blocked.SignalKeys(command.Transaction!.Writes);
        command.Transaction = null; // Frees the read set while the client waits for replication.
        Track(command, new LogPosition(raft.Term, index), entry.WriteQuorum);
        return entry;
    }

    private Entry CreateEntry(PendingCommand command, long index)
    {
        var txn = command.Transaction!;
        var entry = txn switch
        {
            { PackedWrites: { } rows } => new Entry { PackedRows = rows },
            { Writes.Count: 1 } => txn.Writes.First(),
            _ => new Entry { Mutations = { txn.Writes } },
        };
        entry.Index = index;
        entry.Term = raft.Term;
        foreach (var mutation in entry.Mutations)
        {
            mutation.Index = index;
            mutation.Term = raft.Term;
        }

        entry.DroppedCollectionIds.AddRange(txn.DroppedCollectionIds);
        entry.WriteQuorum = raft.Settings!.WriteQuorum;
        entry.TimeMs = Math.Max(clock.NowMs, txn.NowMs); // A clock correction can move time back after execution.
        entry.IdempotencyKey = command.IdempotencyKey ?? "";
        entry.Fingerprint = command.Fingerprint;
        entry.Writer = command.Writer;
        return entry;
    }

    private void TrackDuplicate(PendingCommand command, long index)
    {
        // The original quorum of a compacted entry is unknown, so the current setting applies.
        var writeQuorum = index < raft.FirstIndex ? raft.Settings!.WriteQuorum : store.ReadEntry(index)!.WriteQuorum;
        Track(command, new LogPosition(raft.Terms.TermAt(index), index), writeQuorum, isDuplicate: true);
    }

    private void Track(PendingCommand command, LogPosition position, int writeQuorum, bool isDuplicate = false) =>
        writes.Add(new LoggedWrite(command, position, writeQuorum, isDuplicate, clock.Elapsed + options.WriteTimeout));

    /// <summary>What to do with a dequeued command, as determined by admission and validation.</summary>
    private abstract record Verdict
    {
        /// <summary>Append the command's writes or settings to the log.</summary>
        public sealed record Append : Verdict
        {
            public static readonly Verdict Instance = new Append();
        }

        /// <summary>Wait for the existing entry that has the command's idempotency key.</summary>
        public sealed record Duplicate(long Index) : Verdict;

        /// <summary>Block the command until one of its keys receives a value.</summary>
        public sealed record Block : Verdict
        {
            public static readonly Verdict Instance = new Block();
        }

        /// <summary>Re-execute the command on a dedicated thread, because it is too slow for the loop.</summary>
        public sealed record ReexecuteOnWorker : Verdict
        {
            public static readonly Verdict Instance = new ReexecuteOnWorker();
        }

        /// <summary>Complete the command without logging it, so it never takes effect (Accurate Outcomes).</summary>
        /// <param name="ReadIndex">The index that must be committed for the result to be correct, if any.</param>
        public sealed record Respond(WriteResult Result, long? ReadIndex = null) : Verdict;
    }
}
