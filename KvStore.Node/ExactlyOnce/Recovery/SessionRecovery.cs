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
/// A proxy asks for this when it has lost a leader, or its connection to one, with requests in flight. Each write of
/// the session was logged in the same entry as its <see cref="Receipt"/>, so a write has taken effect if and only if
/// its receipt is committed. To find no receipt proves something only when none can appear later. A recovery therefore
/// takes these steps, in this order:
/// <list type="number">
/// <item>Stop the earlier attempts from writing to this log (<see cref="AttemptFences"/>).</item>
/// <item>Wait until an entry of this term is committed, and with it all that those attempts have logged here. A write
/// that exists only in another node's log can then never be committed.</item>
/// <item>Read the session's receipts from the log, after <see cref="RelayAttempt.AfterIndex"/>.</item>
/// <item>Wait until the entry of each receipt has its write quorum, as its first reply would have had to.</item>
/// </list>
/// <para>
/// For example, a client has sent the requests A, B and C, and the log has a receipt for B. The result then says that A
/// and B have been executed, with the replies in that receipt, and that C has had no effect. The recovery itself
/// executes and logs nothing: the proxy sends all three again, and <see cref="RelayAttachment"/> answers A and B from
/// the result and executes C.
/// </para>
/// <para>
/// After a failover all sessions recover at once, so one worker thread reads the log for all that are waiting.
/// </para>
/// </remarks>
/// <param name="reads">Checks each recovery in every iteration of the loop, as it does a read that waits.</param>
/// <param name="runOnWorker">Runs work on the thread pool, and then its continuation on the loop.</param>
internal sealed class SessionRecovery(
    NodeStore store,
    RaftStatus raft,
    AttemptFences fences,
    PendingReads reads,
    ClusterTime clock,
    Action<Action, Action> runOnWorker)
{
    // A recovery that takes longer fails, and the proxy tries again. This is less than the 5 s of silence after which
    // the proxy would consider the node unreachable.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3);

    private readonly Dictionary<long, Search> _awaitingScan = []; // By session, so that no reply is copied twice.
    private bool _isScanning;

    /// <summary>Called whenever the requests that a session has lost with an earlier leader are recovered.</summary>
    public Action? OnRecoveredAfterFailover { get; init; }

    /// <summary>Starts the recovery for an attempt that <see cref="RelayAttempt.NeedsRecovery"/>.</summary>
    /// <param name="answeredPosition">The proxy has the replies up to this position.</param>
    /// <param name="complete">Called on the loop, now or later.</param>
    public void Start(RelayAttempt attempt, long answeredPosition, Action<RecoveryResult> complete)
    {
        // If the requests were lost in this term, only the connection has failed. The earlier attempt may still have
        // commands on their way to this loop, so it needs a fence. An attempt of an earlier term is already refused
        // because of its term.
        var isSameTerm = attempt.LostTerm == attempt.Term;

        // A leader that has been replaced without its knowledge lacks the receipts of its successors.
        var isOutdated = attempt.LostTerm > attempt.Term;
        if (!IsLeaderOf(attempt) || isOutdated || (isSameTerm && !fences.TryFenceBefore(attempt)))
        {
            complete(new RecoveryResult.Unavailable());
            return;
        }

        // From here on, no earlier attempt can add to this node's log. Their receipts lie before the current end of the
        // log or, if they were lost in an earlier term, before the first entry of this term.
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
        // If entries after AfterIndex have been compacted, a receipt may have been among them. To report that there is
        // none would make the proxy repeat a write that has taken effect.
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

    // Moves a search to its next stage if it can. Returns null for as long as the search must wait.
    private ReadOutcome? Advance(Search search)
    {
        if (!IsLeaderOf(search.Attempt))
        {
            return ReadOutcome.NotLeader;
        }

        // Until an entry of this term is committed, a later leader could still commit a write that this one lacks
        // (Raft, section 5.4.2). The entries up to LastIndex must be committed so that their receipts are final, and on
        // this node's disk so that the scan finds them.
        if (search.Stage == Stage.AwaitingCommit
            && raft.Terms.TermAt(raft.CommitIndex) == raft.Term
            && Math.Min(raft.CommitIndex, raft.PersistedIndex) >= search.LastIndex)
        {
            // An empty range needs no scan. If another search of the session is waiting for the next scan, this one
            // stays in its stage and tries again later.
            search.Stage = search.Attempt.AfterIndex >= search.LastIndex ? Stage.AwaitingWriteQuorum
                : _awaitingScan.TryAdd(search.Attempt.SessionId, search) ? Stage.Scanning
                : Stage.AwaitingCommit;
        }

        return search.Stage == Stage.LogCompacted
            || (search.Stage == Stage.AwaitingWriteQuorum && search.Writes.TrueForAll(HasWriteQuorum))
            ? ReadOutcome.Ready
            : null;
    }

    // A reply tells the client that the write quorum has the write, which can be more nodes than a commit needs.
    private bool HasWriteQuorum(Write write) => raft.CountAcknowledgements(write.Index) >= GetWriteQuorum(write);

    // If members have been removed since, the original quorum could never be reached.
    private int GetWriteQuorum(Write write) => Math.Min(write.WriteQuorum, raft.FollowerCount);

    private RecoveryResult GetResult(Search search)
    {
        if (search.Stage == Stage.LogCompacted)
        {
            return new RecoveryResult.LogCompacted();
        }

        if (search.Attempt.LostTerm < search.Attempt.Term)
        {
            OnRecoveredAfterFailover?.Invoke();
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
        /// <summary>It is not yet final which entries of the earlier attempts take effect.</summary>
        AwaitingCommit,

        /// <summary>The search waits for the worker thread to read the session's receipts.</summary>
        Scanning,

        /// <summary>The receipts are known. The search ends once each of their entries has its write quorum.</summary>
        AwaitingWriteQuorum,

        /// <summary>The search has failed, because the log no longer reaches back far enough.</summary>
        LogCompacted,
    }

    private readonly record struct Write(long Index, int WriteQuorum);

    // One recovery, and what it has found. While the stage is Scanning, only the worker thread touches the findings.
    private sealed class Search(RelayAttempt attempt, long answeredPosition, long lastIndex)
    {
        private readonly long _answeredPosition = answeredPosition;

        // The reply whose pieces are being read, and the first index of their run.
        private (long FirstIndex, byte[] Bytes, int Length) _pieces;

        public RelayAttempt Attempt => attempt;

        /// <summary>No later entry has a receipt of an earlier attempt.</summary>
        public long LastIndex => lastIndex;

        public Stage Stage { get; set; }

        /// <summary>The highest position in a receipt so far: the requests up to it have been executed.</summary>
        public long Position { get; private set; } = answeredPosition;

        /// <summary>The entries with a receipt for an unanswered request, in log order.</summary>
        public List<Write> Writes { get; } = [];

        /// <summary>The logged replies that the proxy lacks, by the position of their request.</summary>
        public Dictionary<long, byte[]> Replies { get; } = [];

        public void Add(long index, int writeQuorum, Fragment? fragment, Receipt receipt)
        {
            // A data fragment has only a piece of a large reply. The write takes effect with the last entry of its run
            // of fragments, which has an ordinary receipt.
            if (fragment is { Type: Fragment.Types.Kind.Data })
            {
                AddPiece(fragment.FirstIndex, receipt);
                return;
            }

            // The scan covers the ranges of all waiting searches, and also finds requests that have been answered.
            if (index > lastIndex || receipt.Position <= _answeredPosition)
            {
                return;
            }

            // This entry completes the run whose pieces were collected, so they are the reply to its write.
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
