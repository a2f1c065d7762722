namespace KvStore.Node.Replication;

/// <summary>
/// The reads that wait for a consistency condition (Rule 14 in docs/replication.md). Used only on the replication loop.
/// </summary>
/// <param name="timeout">How long a session read or a linearizable read waits.</param>
internal sealed class PendingReads(RaftNode raftNode, TimeSpan timeout)
{
    private readonly RaftStatus _raft = raftNode.Status;
    private readonly List<Waiter> _waiters = [];
    private readonly List<Waiter> _linearizable = []; // In the order of their deadlines.
    private long? _readIndexRound; // Shared by all linearizable reads of the current iteration.
    private bool _isStopped;

    /// <summary>The time at which the next read times out; <see cref="TimeSpan.MaxValue"/> if none waits.</summary>
    public TimeSpan NextDeadline
    {
        get
        {
            var deadline = _linearizable is [var oldest, ..] ? oldest.Deadline : TimeSpan.MaxValue;
            foreach (var waiter in _waiters)
            {
                if (waiter.Deadline < deadline)
                {
                    deadline = waiter.Deadline;
                }
            }

            return deadline;
        }
    }

    /// <summary>Waits until every entry up to a session's position is visible on this node.</summary>
    public void AddSessionRead(LogPosition after, TimeSpan now, Action<ReadOutcome> complete) =>
        Add(() => CheckSessionRead(after), now + timeout, complete);

    /// <summary>
    /// Waits until a value that the leader read from its log tail is safe to return: <paramref name="index"/> is
    /// committed, and a read-index round has confirmed that no newer leader exists.
    /// </summary>
    public void AddLinearizableRead(long index, TimeSpan now, Action<ReadOutcome> complete)
    {
        var term = GetLeaderTerm();
        var round = StartReadIndexRound();
        _linearizable.Add(new Waiter(() => CheckLinearizableRead(index, term, round), now + timeout, complete));
    }

    /// <summary>
    /// Waits like <see cref="AddLinearizableRead"/>, but needs no round while the leader holds a lease (Rule 17), and
    /// times out as soon as the leader has lost its quorum.
    /// </summary>
    /// <param name="now">A time that is not earlier than the start of the read.</param>
    public void AddLeaseRead(long index, TimeSpan now, Action<ReadOutcome> complete)
    {
        var term = GetLeaderTerm();
        long? round = now < _raft.LeaseExpiresAt ? null : StartReadIndexRound();

        // A new leader's first commit also ensures that the writes that it lacks can no longer take effect. A client
        // can therefore read to learn the fate of a write with an unknown outcome.
        if (_raft.Terms.TermAt(_raft.CommitIndex) != term)
        {
            index = Math.Max(index, _raft.LastIndex);
        }

        _linearizable.Add(new Waiter(Check, now + timeout, complete));

        ReadOutcome? Check() =>
            CheckLinearizableRead(index, term, round) ?? (_raft.HasLostQuorum ? ReadOutcome.TimedOut : null);
    }

    /// <inheritdoc cref="RaftNode.RenewLease"/>
    public void RenewLease() => raftNode.RenewLease();

    /// <summary>Waits for an arbitrary condition.</summary>
    /// <param name="check">Called after each iteration. It returns the outcome, or null to keep waiting.</param>
    public void Add(Func<ReadOutcome?> check, TimeSpan deadline, Action<ReadOutcome> complete) =>
        _waiters.Add(new Waiter(check, deadline, complete));

    /// <summary>Checks whether this node can serve a write or a linearizable read for a session.</summary>
    /// <returns>Null if it can; otherwise the reason.</returns>
    public ReadOutcome? CheckLeaderAccess(LogPosition after)
    {
        // A session that has seen a later term proves that another node has been elected.
        if (_raft.Role != Role.Leader || after.Term > _raft.Term)
        {
            return ReadOutcome.NotLeader;
        }

        // The leader never receives more entries of earlier terms, so an entry that its log lacks is lost.
        return _raft.ContainsEntry(after) == true ? null : ReadOutcome.SessionLost;
    }

    /// <summary>Makes reads time out instead of waiting from now on, because the node is stopping.</summary>
    public void Stop() => _isStopped = true;

    /// <summary>Completes the reads whose outcome is known or whose deadline has passed.</summary>
    public void CompleteReady(TimeSpan now)
    {
        _readIndexRound = null;
        CompleteLinearizable(now);
        RemoveCompleted(_waiters, now);
    }

    /// <summary>
    /// Completes only linearizable reads. They depend on committed entries alone, so they need not wait for the fsync
    /// of the current iteration.
    /// </summary>
    public void CompleteLinearizable(TimeSpan now) => RemoveCompleted(_linearizable, now);

    private long GetLeaderTerm()
    {
        Invariant.Check(
            _raft.Role == Role.Leader, $"Linearizability: a {_raft.Role} of term {_raft.Term} would confirm a read.");
        return _raft.Term;
    }

    private long StartReadIndexRound() => _readIndexRound ??= raftNode.ReadIndex();

    // Unlike RemoveAll with a closure, this allocates nothing. A callback may append further waiters.
    private void RemoveCompleted(List<Waiter> waiters, TimeSpan now)
    {
        var keptCount = 0;
        for (var i = 0; i < waiters.Count; i++)
        {
            if (!TryComplete(waiters[i], now))
            {
                waiters[keptCount] = waiters[i];
                keptCount++;
            }
        }

        waiters.RemoveRange(keptCount, waiters.Count - keptCount);
    }

    private bool TryComplete(Waiter waiter, TimeSpan now)
    {
        var outcome = waiter.Check();
        if (outcome is null && !_isStopped && now < waiter.Deadline)
        {
            return false;
        }

        waiter.Complete(outcome ?? ReadOutcome.TimedOut);
        return true;
    }

    private ReadOutcome? CheckSessionRead(LogPosition after) => _raft.ContainsEntry(after) switch
    {
        _ when _raft.IsHalted && after.Index > 0 => ReadOutcome.TimedOut,
        true when after.Index <= _raft.VisibleIndex => ReadOutcome.Ready,
        false => ReadOutcome.SessionLost,
        _ => null,
    };

    private ReadOutcome? CheckLinearizableRead(long index, long term, long? round)
    {
        if (_raft.Role != Role.Leader || _raft.Term != term)
        {
            return ReadOutcome.NotLeader;
        }

        var isConfirmed = index <= _raft.CommitIndex && (round is null || _raft.IsTermConfirmed(round.Value));
        return isConfirmed ? ReadOutcome.Ready : null;
    }

    private readonly record struct Waiter(Func<ReadOutcome?> Check, TimeSpan Deadline, Action<ReadOutcome> Complete);
}
