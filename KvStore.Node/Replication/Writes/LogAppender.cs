using System.Runtime.InteropServices;
using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Appends the leader's own entries to the store and to the Raft core's log, and hands their commands to
/// <see cref="PendingWrites"/>. Writes are collected in a batch, which becomes one row of the log. Used only on the
/// replication loop.
/// </summary>
internal sealed class LogAppender(
    ReplicaOptions options,
    NodeStore store,
    RaftNode raftNode,
    BlockedCommands blocked,
    PendingWrites writes,
    ClusterTime clock)
{
    // The buffer grows by doubling, and an entry that is not split into fragments must not make it grow every time.
    private const int MaxIdleBatchBytes = 2 * Limits.LargeBytes;

    private readonly RaftStatus _raft = raftNode.Status;
    private ArrayBufferWriter<byte> _batch = new(); // An encoded EntryBatch.
    private int _batchCount;

    /// <summary>Whether writes have been appended that <see cref="ProposeBatch"/> has yet to propose.</summary>
    public bool HasBatch => _batchCount > 0;

    /// <summary>The index that the next entry will get.</summary>
    public long NextIndex => _raft.LastIndex + 1 + _batchCount;

    /// <summary>Adds a validated command's writes to the batch.</summary>
    /// <returns>The size of the entry's data, in bytes.</returns>
    public int AppendWrite(PendingCommand command, TimeSpan now)
    {
        var entry = CreateEntry(command, now);
        var bytes = entry.DataBytes;
        AddToBatch(entry);
        AddWrite(command, entry, now);
        return bytes;
    }

    /// <summary>Proposes the entries that the batch has collected, if any, and empties the batch.</summary>
    public void ProposeBatch()
    {
        if (HasBatch)
        {
            store.Log.Append(new LogSlice(_raft.LastIndex + 1, _batchCount, ByteString.CopyFrom(_batch.WrittenSpan)));
            raftNode.Propose(_batchCount, _batch.WrittenCount);
            Invariant.Check(
                store.State.LastIndex == _raft.LastIndex,
                $"Log Matching: the log tail ends at {store.State.LastIndex}, but the batch at {_raft.LastIndex}.");
            DiscardBatch();
        }
    }

    /// <summary>Empties the batch, once it is proposed or a failure of the store has interrupted it.</summary>
    public void DiscardBatch()
    {
        _batchCount = 0;
        _batch.ResetWrittenCount();
        if (_batch.Capacity > MaxIdleBatchBytes)
        {
            _batch = new();
        }
    }

    /// <summary>Proposes a fragment as a log row of its own, which therefore fits into one message.</summary>
    /// <param name="rows">The data of the whole large write, if it is in one buffer and this is its start.</param>
    public void ProposeFragment(Entry entry, ReadOnlyMemory<byte> rows = default)
    {
        CheckBatchIsProposed();
        AddToBatch(entry);
        store.State.Add(entry, MemoryMarshal.AsMemory(rows));
        ProposeBatch();
    }

    /// <summary>Proposes the last entry of a large write, which gives its fragments their effect.</summary>
    public void ProposeLastFragment(PendingCommand command)
    {
        CheckBatchIsProposed();
        AppendWrite(command, clock.Elapsed);
        ProposeBatch();
    }

    /// <summary>Proposes a command's change of the settings as a configuration entry.</summary>
    public void ProposeSettings(PendingCommand command)
    {
        CheckBatchIsProposed();
        var index = raftNode.Propose(command.UpdateSettings!(_raft.LatestSettings!));
        store.AppendConfig(index, _raft.Term, clock.NowMs);
        Track(command, new LogPosition(_raft.Term, index), writeQuorum: 0, clock.Elapsed);
    }

    /// <summary>Makes a retried command wait for the entry that has its idempotency key.</summary>
    public void TrackDuplicate(PendingCommand command, long index)
    {
        var writeQuorum = _raft.Settings!.WriteQuorum;
        try
        {
            if (index >= _raft.FirstIndex)
            {
                writeQuorum = store.ReadEntry(index)!.WriteQuorum;
            }
        }
        catch (CorruptionException)
        {
            // As for a compacted entry, the original quorum is unknown, so the current setting applies.
        }

        // If members have been removed since, the original quorum could never be reached.
        writeQuorum = Math.Min(writeQuorum, _raft.FollowerCount);
        Track(command, _raft.Terms.PositionAt(index), writeQuorum, clock.Elapsed, isDuplicate: true);
    }

    // This precedes StateMachine.Add, which changes the entry: it drops the receipt, and assembles a large write.
    private void AddToBatch(Entry entry)
    {
        Invariant.Check(
            _raft.Role == Role.Leader && entry.Term == _raft.Term,
            $"Election Safety: the {_raft.Role} of term {_raft.Term} creates an entry of term {entry.Term}.");
        Invariant.Check(
            entry.Index == NextIndex && entry.Index == store.State.LastIndex + 1,
            $"Log Matching: entry {entry.Index} is not next in Raft ({NextIndex}) or after {store.State.LastIndex}.");
        LogSlice.Write(entry, _batch);
        _batchCount++;
    }

    private void CheckBatchIsProposed() =>
        Invariant.Check(!HasBatch, $"Log Matching: an entry would overtake the batch after index {_raft.LastIndex}.");

    private Entry CreateEntry(PendingCommand command, TimeSpan now)
    {
        Invariant.Check(command.IsExecuted, $"Isolation: entry {NextIndex} would log an incomplete or discarded run.");
        var txn = command.Transaction!;
        var entry = txn.Entry!;
        entry.SetPosition(_raft.Term, NextIndex);
        entry.WriteQuorum = _raft.Settings!.WriteQuorum;

        // A clock correction can move time back after the run.
        entry.TimeMs = Math.Max(clock.ToClusterTimeUs(now) / 1_000, txn.NowMs);
        entry.IdempotencyKey = command.IdempotencyKey ?? "";
        entry.Fingerprint = command.Fingerprint;
        entry.Writer = command.Writer;
        entry.Receipt = command.Relayed?.CreateReceipt() ?? ByteString.Empty;
        if (!entry.MovedIdempotency.IsEmpty)
        {
            entry.MovedIdempotency = store.State.Idempotency.RemoveKnown(entry.MovedIdempotency);
        }

        return entry;
    }

    // The entry joins the log tail immediately, so the next command of the batch sees it.
    private void AddWrite(PendingCommand command, Entry entry, TimeSpan now)
    {
        store.State.Add(entry);
        blocked.SignalKeys(entry, store.State.LogTail.Catalog);
        Track(command, new LogPosition(_raft.Term, entry.Index), entry.WriteQuorum, now);
    }

    private void Track(
        PendingCommand command, LogPosition position, int writeQuorum, TimeSpan now, bool isDuplicate = false)
    {
        command.OnLogged();
        var deadline = now + options.WriteTimeout;
        writes.Add(new LoggedWrite(command, position, writeQuorum, isDuplicate, deadline)
        {
            // The default W promises a commit, which its acknowledgements alone do not give in a joint configuration.
            RequiresCommit = command.RequiresCommit || _raft.LatestSettings!.IsWriteQuorumDefault,
        });
    }
}
