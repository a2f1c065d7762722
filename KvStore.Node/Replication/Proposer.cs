using KvStore.Node.Configuration;
using KvStore.Node.Telemetry;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Replication;

/// <summary>
/// Takes the commands whose turn it is, looks whether what they have decided still holds, and puts what they change
/// into the log. This is the one way there. Of the loop alone.
/// </summary>
/// <param name="writes">Takes what is in the log, and waits for its followers.</param>
internal sealed class Proposer(
    ReplicaOptions options,
    NodeStore store,
    RaftNode raft,
    CommandQueue commands,
    PendingWrites writes,
    PendingReads reads,
    ClusterTime clock,
    ILogger log)
{
    private const int ExpiredMax = 1_000;
    private const int DecisionsMax = 20;
    private const int LateMs = 10; // By so much a lifetime may be too short.
    private const int LongLateMs = 1_000;

    // Commands that read much must not keep a leader from saying that it lives.
    private static readonly TimeSpan TakingMax = TimeSpan.FromMilliseconds(100);

    private PendingCommand? _ending; // The newest that deletes what has ended.
    private volatile bool _isMoreEnded; // Than it could delete.
    private bool _isStopping;

    /// <summary>Whether there is something to take.</summary>
    public bool HasPending => commands.QueuedCount > 0 || HaveAwaited;

    // Who waits for a key is not refused for what others write.
    private bool HaveAwaited => commands.Blocked.HasReadyKeys && !IsFull;

    // Rule 12.
    private bool IsFull =>
        raft.LastIndex - raft.CommitIndex >= options.Limits.MaxPendingEntries
        || raft.UncommittedBytes >= options.Limits.MaxPendingBytes;

    /// <summary>Takes no more: whoever comes is refused.</summary>
    public void Stop() => _isStopping = true;

    /// <summary>
    /// Has the leader delete what has ended, which nobody shows any more. It reads the disk; any one thread.
    /// </summary>
    /// <param name="isLeader">
    /// Whether this node leads, as its status says: what <c>raft</c> knows is the loop's alone.
    /// </param>
    /// <returns>Whether there is more.</returns>
    public bool SweepExpiredKeys(bool isLeader)
    {
        if (_ending is { Completion.IsCompleted: false })
        {
            return true; // One after another, so that other writes come between.
        }

        _ending = null;
        var keys = store.FindExpired(clock.NowMs, ExpiredMax);
        if (keys.Count > 0 && isLeader)
        {
            _ending = new PendingCommand(keys[0], arrivedAt: 0)
            {
                Execute = transaction => _isMoreEnded = ActiveExpiration.DeleteExpired(transaction, keys),
            };
            _ = commands.SubmitAsync(_ending);
        }

        return keys.Count == ExpiredMax || (keys.Count > 0 && _isMoreEnded);
    }

    /// <summary>Puts those into the log whose turn it is, in batches.</summary>
    public void ProposePending()
    {
        if (commands.Blocked.Count > 0 && (raft.Role != Role.Leader || raft.IsIsolated || _isStopping))
        {
            commands.UnblockAll();
        }

        var endsAt = clock.Elapsed + TakingMax;
        while (HasPending && clock.Elapsed < endsAt)
        {
            var batch = new EntryBatch();
            var first = raft.LastIndex + 1;
            var bytes = 0;
            var isFull = IsFull;
            while (bytes < options.Limits.MaxMessageBytes
                && clock.Elapsed < endsAt
                && Next(isFirst: batch.Entries.Count == 0) is { } command)
            {
                switch (Validate(command, isFull))
                {
                    case Decision.Log when command.UpdateSettings is { } configure:
                        first = raft.Propose(configure(raft.LatestSettings!));
                        store.AppendConfig(first, raft.Term, clock.NowMs);
                        Await(command, new LogPosition(raft.Term, first), writeQuorum: 0);
                        first++;
                        break;
                    case Decision.Log:
                        var entry = MakeEntry(command, first + batch.Entries.Count);
                        batch.Entries.Add(entry);
                        bytes += entry.Mutations.Count == 0
                            ? entry.Key.Length + entry.Value.Length
                            : entry.CalculateSize();
                        break;
                    case Decision.Repeat { Index: var index }:
                        // Of what is cut from the log nobody knows the quorum any more: it waits as a new write would.
                        var quorum = index < raft.FirstIndex
                            ? raft.Settings!.WriteQuorum
                            : store.ReadEntry(index)!.WriteQuorum;
                        Await(command, new LogPosition(raft.Terms.TermAt(index), index), quorum, isRepetition: true);
                        break;
                    case Decision.Wait:
                        commands.Blocked.Add(command); // Nothing has come between the look and this.
                        break;
                    case Decision.DecideElsewhere
                        when !BugInjection.IsActive(InjectedBug.ExpensiveCommandNotReexecuted):
                        _ = commands.ExecuteOnWorkerAsync(command);
                        break;
                    case Decision.Answer answer:
                        Answer(command, answer);
                        break;
                }
            }

            if (batch.Entries.Count > 0)
            {
                var slice = new LogSlice(first, batch.Entries.Count, batch.ToByteString());
                store.AppendRow(slice);
                raft.Propose(slice.Count, slice.Batch.Length);
            }
        }
    }

    // Who waits for a key that has a value now is served before anybody who comes later.
    private PendingCommand? Next(bool isFirst) =>
        (HaveAwaited ? commands.Blocked.DequeueReady() : null) ?? commands.Dequeue(isSettingsTurn: isFirst);

    private Decision Validate(PendingCommand command, bool isFull)
    {
        if (_isStopping)
        {
            return Refuse("The node is stopping.");
        }

        switch (reads.CheckLeaderAccess(command.SessionPosition))
        {
            case ReadOutcome.SessionLost:
                // When what stands here is committed.
                return new Decision.Answer(new WriteResult.SessionLost(), raft.LastIndex);
            case not null:
                return new Decision.Answer(
                    new WriteResult.NotLeader(raft.Role == Role.Leader ? null : raft.ActiveLeaderId));
        }

        // Before the limit: a write that is in the log already must not be told that it was rejected.
        if (command.IdempotencyKey is { } key && store.Idempotency.Find(key) is { } row)
        {
            return row.Fingerprint == command.Fingerprint
                ? new Decision.Repeat(row.Index)
                : new Decision.Answer(new WriteResult.IdempotencyConflict(), row.Index);
        }

        if (command.RequiresCommit && raft.IsIsolated)
        {
            return Refuse(PendingWrites.DescribeLostQuorum(raft));
        }

        if (isFull)
        {
            return Refuse($"{raft.LastIndex - raft.CommitIndex} writes wait for enough followers to have them on disk; "
                + "no more are taken until some are committed.");
        }

        if (command.Transaction is not { } transaction)
        {
            return Decision.Logged; // Settings.
        }

        if (!transaction.Validate(clock.NowMs, command.IsLongRunning ? LongLateMs : LateMs)
            && !BugInjection.IsActive(InjectedBug.SkipsValidation))
        {
            if (command.IsLongRunning)
            {
                return command.ExecutionCount < DecisionsMax
                    ? Decision.Elsewhere
                    : Refuse("What the command reads changes faster than it can decide.");
            }

            if (Reexecute(command, transaction) is { } fault)
            {
                return Refuse(fault);
            }
        }

        return transaction.Writes.Count > 0 ? Decision.Logged
            : command is { HasEmptyResult: true, BlockingKeys: not null } ? Decision.Waits
            : new Decision.Answer(new WriteResult.Unchanged(transaction.ReadPosition), transaction.ReadPosition.Index);

        static Decision Refuse(string reason) => new Decision.Answer(new WriteResult.Rejected(reason));
    }

    private string? Reexecute(PendingCommand command, Transaction transaction)
    {
        transaction.BeginReexecution(clock.NowMs);
        try
        {
            command.Execute!(transaction);
            transaction.PackWrites();
            return null;
        }
        catch (OffloadRequiredException)
        {
            return "What the command reads has changed, and it takes long now.";
        }
        catch (Exception e) when (e is not StorageException)
        {
            log.CommandFailed(e);
            return "The command failed; the leader's log says why.";
        }
    }

    // Rule 14: what is answered because of what was read is checked like a *latest* read.
    private void Answer(PendingCommand command, Decision.Answer answer)
    {
        if (answer.ReadIndex is not { } index)
        {
            commands.Complete(command, answer.Result);
            return;
        }

        reads.AddLinearizableRead(index, clock.Elapsed, outcome => commands.Complete(command, outcome switch
        {
            ReadOutcome.Ready => answer.Result,
            ReadOutcome.NotLeader => new WriteResult.NotLeader(raft.ActiveLeaderId),
            _ => new WriteResult.Rejected("Too few followers have said that this node still leads."),
        }));
    }

    private Entry MakeEntry(PendingCommand command, long index)
    {
        var changes = command.Transaction!.Writes;
        var dropped = command.Transaction.DroppedCollectionIds;
        var entry = command.Transaction.PackedWrites is { } rows ? new Entry { PackedRows = rows }
            : changes.Count == 1 ? changes.First()
            : new Entry { Mutations = { changes } };
        entry.Index = index;
        entry.Term = raft.Term;
        foreach (var part in entry.Mutations)
        {
            part.Index = index;
            part.Term = raft.Term;
        }

        entry.DroppedCollectionIds.AddRange(dropped);
        entry.WriteQuorum = raft.Settings!.WriteQuorum;
        // A clock that is put right may have gone back since it decided.
        entry.TimeMs = Math.Max(clock.NowMs, command.Transaction.NowMs);
        entry.IdempotencyKey = command.IdempotencyKey ?? "";
        entry.Fingerprint = command.Fingerprint;
        entry.Writer = command.Writer;
        store.Add(entry);
        commands.Blocked.SignalKeys(changes);
        command.Transaction = null; // What it has read need not live as long as its client waits.
        Await(command, new LogPosition(raft.Term, index), entry.WriteQuorum);
        return entry;
    }

    private void Await(PendingCommand command, LogPosition at, int writeQuorum, bool isRepetition = false) =>
        writes.Add(new LoggedWrite(command, at, writeQuorum, isRepetition, clock.Elapsed + options.WriteTimeout));

    /// <summary>What becomes of a command whose turn has come.</summary>
    private abstract record Decision
    {
        public static readonly Decision Logged = new Log();
        public static readonly Decision Waits = new Wait();
        public static readonly Decision Elsewhere = new DecideElsewhere();

        /// <summary>It changes something, and gets its place in the log.</summary>
        public sealed record Log : Decision;

        /// <summary>It is in the log already.</summary>
        public sealed record Repeat(long Index) : Decision;

        /// <summary>It waits until one of its keys gets a value.</summary>
        public sealed record Wait : Decision;

        /// <summary>What it has read has changed, and it takes long to decide anew.</summary>
        public sealed record DecideElsewhere : Decision;

        /// <summary>It never has an index (HONEST).</summary>
        /// <param name="ReadIndex">What must be committed for the answer to be right; null for nothing.</param>
        public sealed record Answer(WriteResult Result, long? ReadIndex = null) : Decision;
    }
}
