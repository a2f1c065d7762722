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
    private readonly RaftStatus _raft = raftNode.Status;
    private readonly EntryBatch _batch = new();

    /// <summary>Whether writes have been appended that <see cref="ProposeBatch"/> has yet to propose.</summary>
    public bool HasBatch => _batch.Entries.Count > 0;

    /// <summary>The index that the next entry will get.</summary>
    public long NextIndex => _raft.LastIndex + 1 + _batch.Entries.Count;

    /// <summary>Adds a validated command's writes to the batch.</summary>
    /// <returns>The size of the entry's data, in bytes.</returns>
    public int AppendWrite(PendingCommand command)
    {
        var entry = CreateEntry(command);
        AddWrite(command, entry);
        _batch.Entries.Add(entry);
        return entry.DataBytes;
    }

    /// <summary>Proposes the entries that the batch has collected, if any, and empties the batch.</summary>
    public void ProposeBatch()
    {
        if (HasBatch)
        {
            ProposeRow(_batch.Entries.Count, _batch.ToByteString());
            _batch.Entries.Clear();
        }
    }

    /// <summary>Forgets a batch that a failure of the store has interrupted. Its writes will not be proposed.</summary>
    public void DiscardBatch() => _batch.Entries.Clear();

    /// <summary>Proposes a fragment as a log row of its own, which therefore fits into one message.</summary>
    /// <param name="rows">The data of the whole large write, if it is in one buffer and this is its start.</param>
    public void ProposeFragment(Entry entry, ReadOnlyMemory<byte> rows = default)
    {
        CheckBatchIsProposed();
        var encoded = Encode(entry);
        store.State.Add(entry, MemoryMarshal.AsMemory(rows));
        ProposeRow(count: 1, encoded);
    }

    /// <summary>Proposes the last entry of a large write, which gives its fragments their effect.</summary>
    public void ProposeLastFragment(PendingCommand command)
    {
        CheckBatchIsProposed();
        var entry = CreateEntry(command);
        var encoded = Encode(entry); // The store gives the entry its rows back.
        AddWrite(command, entry);
        ProposeRow(count: 1, encoded);
    }

    /// <summary>Proposes a command's change of the settings as a configuration entry.</summary>
    public void ProposeSettings(PendingCommand command)
    {
        CheckBatchIsProposed();
        var index = raftNode.Propose(command.UpdateSettings!(_raft.LatestSettings!));
        store.AppendConfig(index, _raft.Term, clock.NowMs);
        Track(command, new LogPosition(_raft.Term, index), writeQuorum: 0);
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
        Track(command, new LogPosition(_raft.Terms.TermAt(index), index), writeQuorum, isDuplicate: true);
    }

    private static ByteString Encode(Entry entry) => new EntryBatch { Entries = { entry } }.ToByteString();

    private void CheckBatchIsProposed() =>
        Invariant.Check(!HasBatch, $"Log Matching: an entry would overtake the batch after index {_raft.LastIndex}.");

    private Entry CreateEntry(PendingCommand command)
    {
        var txn = command.Transaction!;
        var entry = txn.Entry!;
        entry.SetPosition(_raft.Term, NextIndex);
        entry.WriteQuorum = _raft.Settings!.WriteQuorum;
        entry.TimeMs = Math.Max(clock.NowMs, txn.NowMs); // A clock correction can move time back after execution.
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

    // The entry joins the log tail immediately, so the next command of the batch is validated against it.
    private void AddWrite(PendingCommand command, Entry entry)
    {
        store.State.Add(entry);
        blocked.SignalKeys(entry, store.State.LogTail.Catalog);
        Track(command, new LogPosition(_raft.Term, entry.Index), entry.WriteQuorum);
    }

    private void ProposeRow(int count, ByteString encoded)
    {
        store.Log.Append(new LogSlice(_raft.LastIndex + 1, count, encoded));
        raftNode.Propose(count, encoded.Length);
    }

    private void Track(PendingCommand command, LogPosition position, int writeQuorum, bool isDuplicate = false)
    {
        command.OnLogged();
        var deadline = clock.Elapsed + options.WriteTimeout;
        writes.Add(new LoggedWrite(command, position, writeQuorum, isDuplicate, deadline)
        {
            // The default W promises a commit, which its acknowledgements alone do not give in a joint configuration.
            RequiresCommit = command.RequiresCommit || _raft.LatestSettings!.IsWriteQuorumDefault,
        });
    }
}
