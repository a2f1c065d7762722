using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.ExactlyOnce;

/// <summary>
/// Finds out from the receipts in the log which of a session's unanswered requests have taken effect, and with which
/// replies (Rule 23 in docs/replication.md; Ongaro's thesis, section 6.3). Used only on the replication loop.
/// </summary>
/// <remarks>
/// The log is read on a worker thread, once for all the sessions that are waiting.
/// </remarks>
/// <param name="runOnWorker">Runs work on the thread pool, and then its continuation on the loop.</param>
internal sealed class SessionRecovery(
    NodeStore store,
    RaftStatus raft,
    AttemptFences fences,
    PendingReads reads,
    ClusterTime clock,
    Action<Action, Action> runOnWorker)
{
    // After this, the proxy tries again. It would take a node that is silent for 5 s for unreachable.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3);

    private readonly Dictionary<long, Search> _awaitingScan = []; // By session, so that no reply is copied twice.
    private bool _isScanning;

    /// <summary>Starts the recovery for an attempt that <see cref="RelayAttempt.NeedsRecovery"/>.</summary>
    /// <param name="answeredPosition">The proxy has the replies up to this position.</param>
    /// <param name="complete">Called on the loop, now or later.</param>
    public void Start(RelayAttempt attempt, long answeredPosition, Action<RecoveryResult> complete)
    {
        var isSameTerm = attempt.LostTerm >= attempt.Term;
        if (!IsLeaderOf(attempt) || (isSameTerm && !fences.TryFenceBefore(attempt)))
        {
            complete(new RecoveryResult.Unavailable());
            return;
        }

        // From here on, no earlier attempt can add to this node's log.
        var lastIndex = isSameTerm ? raft.LastIndex : raft.Terms.Starts[^1].FirstIndex - 1;
        var search = new Search(attempt, answeredPosition, lastIndex);
        reads.Add(
            () => Advance(search),
            clock.Elapsed + Timeout,
            outcome => complete(outcome == ReadOutcome.Ready ? GetResult(search) : new RecoveryResult.Unavailable()));
    }

    /// <summary>Starts reading the log for the recoveries that wait for it. Call after the reads' checks.</summary>
    public void ScanIfDue()
    {
        if (_isScanning || _awaitingScan.Count == 0)
        {
            return;
        }

        var searches = _awaitingScan.Values.ToList();
        _awaitingScan.Clear();
        foreach (var search in searches.Where(search => search.Attempt.AfterIndex < raft.FirstIndex - 1))
        {
            search.Stage = Stage.LogCompacted;
        }

        var readable = searches.FindAll(search => search.Stage == Stage.Scanning);
        var reader = readable.Count == 0 ? null : store.Log.OpenReader(
            readable.Min(search => search.Attempt.AfterIndex) + 1, readable.Max(search => search.LastIndex));
        _isScanning = true;
        runOnWorker(() => Scan(reader, readable), () =>
        {
            _isScanning = false;
            readable.ForEach(search => search.Stage = Stage.AwaitingWriteQuorum);
        });
    }

    private static void Scan(LogReader? reader, List<Search> searches)
    {
        var bySession = searches.ToDictionary(search => search.Attempt.SessionId);
        using (reader)
        {
            reader?.VisitReceipts((index, writeQuorum, fragment, bytes) =>
            {
                var receipt = new Receipt(bytes);
                bySession.GetValueOrDefault(receipt.SessionId)?.Add(index, writeQuorum, fragment, receipt);
            });
        }
    }

    private bool IsLeaderOf(RelayAttempt attempt) =>
        raft is { Role: Role.Leader, IsHalted: false } && raft.Term == attempt.Term;

    private ReadOutcome? Advance(Search search)
    {
        if (!IsLeaderOf(search.Attempt))
        {
            return ReadOutcome.NotLeader;
        }

        // Until an entry of this term is committed, a later leader could still commit a write that this one lacks.
        if (search.Stage == Stage.AwaitingCommit
            && raft.Terms.TermAt(raft.CommitIndex) == raft.Term
            && Math.Min(raft.CommitIndex, raft.PersistedIndex) >= search.LastIndex)
        {
            search.Stage = search.Attempt.AfterIndex >= search.LastIndex ? Stage.AwaitingWriteQuorum
                : _awaitingScan.TryAdd(search.Attempt.SessionId, search) ? Stage.Scanning
                : Stage.AwaitingCommit;
        }

        return search.Stage == Stage.LogCompacted
            || (search.Stage == Stage.AwaitingWriteQuorum && search.Writes.TrueForAll(HasWriteQuorum))
            ? ReadOutcome.Ready
            : null;
    }

    private bool HasWriteQuorum(Write write) => raft.CountAcknowledgements(write.Index) >= GetWriteQuorum(write);

    // If members have been removed since, the original quorum could never be reached.
    private int GetWriteQuorum(Write write) => Math.Min(write.WriteQuorum, raft.FollowerCount);

    private RecoveryResult GetResult(Search search)
    {
        if (search.Stage == Stage.LogCompacted)
        {
            return new RecoveryResult.LogCompacted();
        }

        var lastWrite = search.Writes is not [.., var last] ? null : new WriteResult.Success(
            last.Index,
            raft.Terms.TermAt(last.Index),
            raft.CountAcknowledgements(last.Index),
            GetWriteQuorum(last),
            IsCommitted: true,
            IsDuplicate: true,
            Lag: default);
        return new RecoveryResult.Recovered(search.Position, search.Replies, lastWrite);
    }

    private enum Stage
    {
        AwaitingCommit,
        Scanning,
        AwaitingWriteQuorum,
        LogCompacted,
    }

    private readonly record struct Write(long Index, int WriteQuorum);

    // The worker thread has what is found for as long as the stage is Scanning.
    private sealed class Search(RelayAttempt attempt, long answeredPosition, long lastIndex)
    {
        private readonly long _answeredPosition = answeredPosition;

        // The reply whose pieces are being read, and the first index of their run.
        private (long FirstIndex, byte[] Bytes, int Length) _pieces;

        public RelayAttempt Attempt => attempt;

        /// <summary>No later entry has a receipt of an earlier attempt.</summary>
        public long LastIndex => lastIndex;

        public Stage Stage { get; set; }

        public long Position { get; private set; } = answeredPosition;

        public List<Write> Writes { get; } = [];

        public Dictionary<long, byte[]> Replies { get; } = [];

        public void Add(long index, int writeQuorum, Fragment? fragment, Receipt receipt)
        {
            if (fragment is { Type: Fragment.Types.Kind.Data })
            {
                AddPiece(fragment.FirstIndex, receipt);
                return;
            }

            if (index > lastIndex || receipt.Position <= _answeredPosition)
            {
                return;
            }

            if (fragment?.FirstIndex == _pieces.FirstIndex && _pieces.Length == _pieces.Bytes.Length)
            {
                Replies[receipt.Position] = _pieces.Bytes;
            }

            Position = Math.Max(Position, receipt.Position);
            Writes.Add(new Write(index, writeQuorum));
            for (var replies = receipt.Replies; !replies.IsEmpty;)
            {
                var reply = Receipt.ReadReply(ref replies, receipt.Position, out var position);
                if (position > _answeredPosition)
                {
                    Replies[position] = reply.ToArray();
                }
            }
        }

        private void AddPiece(long firstIndex, Receipt receipt)
        {
            var piece = receipt.ReadPiece(out var replyBytes);
            if (firstIndex != _pieces.FirstIndex)
            {
                _pieces = (firstIndex, GC.AllocateUninitializedArray<byte>(replyBytes), Length: 0);
            }

            piece.CopyTo(_pieces.Bytes.AsSpan(_pieces.Length));
            _pieces.Length += piece.Length;
        }
    }
}
