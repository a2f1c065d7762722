namespace KvStore.Node.Replication;

/// <summary>
/// The reads that wait for a consistency condition (Rule 14 in docs/replication.md). Used only on the replication loop.
/// </summary>
/// <param name="timeout">How long a session read or a linearizable read waits.</param>
internal sealed class PendingReads(RaftNode raft, TimeSpan timeout)
{
    private readonly List<Waiter> _waiters = [];
    private long? _readIndexRound; // Shared by all linearizable reads of the current iteration.
    private bool _isStopped;

    /// <summary>The time at which the next read times out; <see cref="TimeSpan.MaxValue"/> if none waits.</summary>
    public TimeSpan NextDeadline => _waiters.Count > 0 ? _waiters.Min(waiter => waiter.Deadline) : TimeSpan.MaxValue;

    /// <summary>Waits until every entry up to a session's position is visible on this node.</summary>
    public void AddSessionRead(LogPosition after, TimeSpan now, Action<ReadOutcome> complete) =>
        Add(() => CheckSessionRead(after), now + timeout, complete);

    /// <summary>
    /// Waits until a value that the leader read from its log tail is safe to return: <paramref name="index"/> is
    /// committed, and a read-index round has confirmed that no newer leader exists.
    /// </summary>
    public void AddLinearizableRead(long index, TimeSpan now, Action<ReadOutcome> complete)
    {
        _readIndexRound ??= raft.ReadIndex();
        var round = _readIndexRound.Value;
        var term = raft.Term;
        Add(() => CheckLinearizableRead(index, term, round), now + timeout, complete);
    }

    /// <summary>Waits for an arbitrary condition.</summary>
    /// <param name="check">Called after each iteration. It returns the outcome, or null to keep waiting.</param>
    public void Add(Func<ReadOutcome?> check, TimeSpan deadline, Action<ReadOutcome> complete) =>
        _waiters.Add(new Waiter(check, deadline, complete));

    /// <summary>Checks whether this node can serve a write or a linearizable read for a session.</summary>
    /// <returns>Null if it can; otherwise the reason.</returns>
    public ReadOutcome? CheckLeaderAccess(LogPosition after)
    {
        // A session that has seen a later term proves that another node has been elected.
        if (raft.Role != Role.Leader || after.Term > raft.Term)
        {
            return ReadOutcome.NotLeader;
        }

        // The leader never receives more entries of earlier terms, so an entry that its log lacks is lost.
        return raft.ContainsEntry(after) == true ? null : ReadOutcome.SessionLost;
    }

    /// <summary>Makes reads time out instead of waiting from now on, because the node is stopping.</summary>
    public void Stop() => _isStopped = true;

    /// <summary>Completes the reads whose outcome is known or whose deadline has passed.</summary>
    public void CompleteReady(TimeSpan now)
    {
        _readIndexRound = null;
        _waiters.RemoveAll(waiter => TryComplete(waiter, now));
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

    private ReadOutcome? CheckSessionRead(LogPosition after) => raft.ContainsEntry(after) switch
    {
        true when after.Index <= raft.VisibleIndex => ReadOutcome.Ready,
        false => ReadOutcome.SessionLost,
        _ => null,
    };

    private ReadOutcome? CheckLinearizableRead(long index, long term, long round)
    {
        if (raft.Role != Role.Leader || raft.Term != term)
        {
            return ReadOutcome.NotLeader;
        }

        return index <= raft.CommitIndex && raft.IsTermConfirmed(round) ? ReadOutcome.Ready : null;
    }

    private readonly record struct Waiter(Func<ReadOutcome?> Check, TimeSpan Deadline, Action<ReadOutcome> Complete);
}
