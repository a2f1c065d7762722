using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Storage;
using static KvStore.Storage.Fragment.Types;

namespace KvStore.Node.Replication;

/// <summary>
/// A large write while the leader logs its fragments (Rule 18 in docs/replication.md). It creates the entries, and
/// paces them so that only a few are on their way at a time. Used only on the replication loop.
/// </summary>
/// <param name="command">An executed command, after <see cref="Entry.PrepareForFragments"/>.</param>
/// <param name="firstIndex">The index that the first fragment will get.</param>
internal sealed class FragmentedWrite(
    PendingCommand command, long firstIndex, RaftStatus raft, RaftLimits limits, ClusterTime clock)
{
    private readonly Entry _write = command.Transaction!.Entry!;
    private readonly ReadOnlyMemory<byte> _rows = command.Transaction!.Entry!.PackedRows.Memory;

    // Keyspace events can repeat long keys and field names. Otherwise they stay in the last entry.
    private readonly ReadOnlyMemory<byte> _events =
        command.Transaction!.Entry! is var entry
        && (entry.Events.Length > limits.FragmentBytes || entry.PackedRows.IsEmpty)
            ? entry.Events.Memory
            : default;

    private readonly EncodedReply? _reply = command.LargeReply;
    private readonly Queue<long> _inflightIndexes = new();
    private int _offset;
    private int _replyOffset;

    public PendingCommand Command => command;

    public long Term { get; } = raft.Term;

    /// <summary>The data of all fragments, if it is in one buffer; otherwise empty.</summary>
    public ReadOnlyMemory<byte> Data => _events.IsEmpty ? _rows : default;

    /// <summary>Whether the rows and the reply are in the log, so that the last entry comes next.</summary>
    public bool IsLogged => _offset == TotalBytes && _replyOffset == (_reply?.Length ?? 0);

    /// <summary>When a fragment last reached its quorum, or the write began.</summary>
    public TimeSpan LastProgressAt { get; private set; } = clock.Elapsed;

    /// <summary>The size of the other writes that were logged among the fragments.</summary>
    public long InterleavedBytes { get; set; }

    /// <summary>The size of the data of all fragments together.</summary>
    public int TotalBytes => _rows.Length + _events.Length;

    /// <summary>Returns whether few enough fragments are on their way for another entry to follow.</summary>
    public bool HasRoom()
    {
        var replicatedIndex = GetReplicatedIndex();
        while (_inflightIndexes.TryPeek(out var index) && index <= replicatedIndex)
        {
            _inflightIndexes.Dequeue();
            LastProgressAt = clock.Elapsed;
        }

        return _inflightIndexes.Count < raft.FragmentWindow;
    }

    /// <summary>Creates the entry with the next piece of the rows or, after them, of the reply.</summary>
    public Entry CreateFragment(long index)
    {
        var entry = CreateEntry(Kind.Data, index);
        _inflightIndexes.Enqueue(index);
        entry.Fragment.Offset = _offset;
        if (_offset == TotalBytes)
        {
            var length = Math.Min(limits.FragmentBytes, _reply!.Length - _replyOffset);
            var sessionId = command.Relayed!.Receipts.Attempt.SessionId;
            entry.Receipt = Receipt.EncodePiece(sessionId, _reply, _replyOffset, length);
            _replyOffset += length;
            return entry;
        }

        var rest = _offset < _rows.Length ? _rows[_offset..] : _events[(_offset - _rows.Length)..];
        var data = rest[..Math.Min(limits.FragmentBytes, rest.Length)];
        entry.Fragment.Data = UnsafeByteOperations.UnsafeWrap(data);
        _offset += data.Length;
        return entry;
    }

    /// <summary>Creates the entry that abandons the write.</summary>
    public Entry CreateCancellation(long index) => CreateEntry(Kind.Cancel, index);

    /// <summary>Turns the command's own entry into the last one of the run, which is logged without its rows.</summary>
    public void PrepareLastEntry()
    {
        Invariant.Check(
            IsLogged,
            $"Durability: the write from {firstIndex} ends after {_offset} of {TotalBytes} bytes, or lacks its reply.");
        var firstKey = _write.KeyCount > 0 ? ByteString.CopyFrom(_write.GetRow(0).Key.Span) : ByteString.Empty;
        _write.Fragment = CreateHeader(Kind.Last);
        _write.Fragment.FirstKey = firstKey;
        _write.Fragment.EventsBytes = _events.Length;
        _write.PackedRows = ByteString.Empty;
        if (!_events.IsEmpty)
        {
            _write.Events = ByteString.Empty;
        }

        command.LargeReply = null;
    }

    private Fragment CreateHeader(Kind kind) =>
        new() { Type = kind, FirstIndex = firstIndex, TotalBytes = TotalBytes };

    private Entry CreateEntry(Kind kind, long index) =>
        new() { Index = index, Term = Term, TimeMs = clock.NowMs, Fragment = CreateHeader(kind) };

    // The write timeout starts with the last entry, so the followers that the write will wait for must keep up.
    private long GetReplicatedIndex()
    {
        var writeQuorumIndex = raft.Followers
            .Where(follower => follower.Peer.Role.IsVoting && !follower.IsPaused && raft.IsActive(follower.Peer))
            .Select(follower => follower.MatchIndex)
            .OrderDescending()
            .Take(raft.Settings!.WriteQuorum)
            .LastOrDefault(raft.PersistedIndex);
        var needsCommit = raft.CanCommit || command.RequiresCommit;
        return needsCommit ? Math.Min(raft.CommitIndex, writeQuorumIndex) : writeQuorumIndex;
    }
}
