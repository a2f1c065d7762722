namespace KvStore.Node.Replication;

/// <summary>
/// A command that has its place in the log, where nobody changes it any more, and whose client waits for followers.
/// </summary>
/// <param name="IsDuplicate">Whether it was in the log already, under its idempotency key.</param>
/// <param name="Deadline">When its client is told that it is unknown what becomes of it.</param>
internal sealed record LoggedWrite(
    PendingCommand Command, LogPosition Position, int WriteQuorum, bool IsDuplicate, TimeSpan Deadline)
{
    /// <summary>Who waited for the same place before; null for nobody.</summary>
    public LoggedWrite? Previous { get; init; }
}

/// <summary>
/// The writes that clients wait for, and when they are answered (Rule 10): when W followers have acknowledged them and
/// they are committed. Where nothing can be committed, the leader's disk and W acknowledgements are enough, and the
/// answer says so. A leader that is replaced goes on waiting: the next one tells it how its entries fare.
/// </summary>
/// <param name="commands">Takes the answers.</param>
internal sealed class PendingWrites(RaftNode raft, CommandQueue commands, WriteStatistics statistics)
{
    private readonly Dictionary<long, LoggedWrite> _byIndex = []; // The newest at each.
    private readonly Queue<LoggedWrite> _byDeadline = new(); // All wait equally long, so they are in order.
    private long _decidedIndex; // Up to here commits and fsyncs are looked at.
    private bool _couldCommit = true;

    public TimeSpan NextDeadline => _byDeadline.TryPeek(out var first) ? first.Deadline : TimeSpan.MaxValue;

    /// <summary>
    /// A client waits for an entry: a new one, or one that is there already, since it sent its write again.
    /// </summary>
    public void Add(LoggedWrite write)
    {
        var index = write.Position.Index;
        if (_byIndex.TryGetValue(index, out var earlier))
        {
            // They are answered together, so none may have to wait for more followers than the newest (QUORUM).
            write = write with { Previous = earlier, WriteQuorum = Math.Max(write.WriteQuorum, earlier.WriteQuorum) };
        }

        _byIndex[index] = write;
        _byDeadline.Enqueue(write);
        statistics.OnLogged(write);
        if (BugInjection.IsActive(InjectedBug.RespondsBeforeFsync))
        {
            Answer(write, unknownBecause: null);
        }
        else if (write.IsDuplicate)
        {
            CompleteAcknowledged(index, index);
        }
    }

    /// <summary>A follower has acknowledged entries.</summary>
    public void CompleteAcknowledged(long from, long to)
    {
        for (var index = from; index <= to && _byIndex.Count > 0; index++)
        {
            if (_byIndex.TryGetValue(index, out var write) && IsDone(write))
            {
                Answer(write, unknownBecause: null);
            }
        }
    }

    /// <summary>Answers what a step has decided, and what waits no longer.</summary>
    public void CompleteReady(TimeSpan now)
    {
        var decidedIndex = Math.Min(raft.CommitIndex, raft.PersistedIndex);
        var canCommit = raft.CanCommit;
        CompleteAcknowledged(_decidedIndex + 1, decidedIndex);
        if (_byIndex.Count > 0 && (canCommit != _couldCommit || raft.Role != Role.Leader))
        {
            Answer(IsDone, unknownBecause: null);
        }

        if (_byIndex.Count > 0 && raft.IsIsolated)
        {
            // It does not let its clients wait to be told so.
            var answering = raft.Peers.Count(raft.IsActive);
            Answer(write => write.Command.RequiresCommit || write.WriteQuorum > answering, DescribeLostQuorum(raft));
        }

        _decidedIndex = decidedIndex;
        _couldCommit = canCommit;
        while (_byDeadline.TryPeek(out var first) && (first.Command.Result is not null || first.Deadline <= now))
        {
            Answer(_byDeadline.Dequeue(), "The followers did not confirm it in time.");
        }
    }

    /// <summary>What stands behind an index is cut off: another node leads, and lacks it.</summary>
    public void Truncate(long lastIndex) =>
        Answer(write => write.Position.Index > lastIndex, "Another node leads now, and lacks it.");

    /// <summary>Answers all with *unknown*, at once.</summary>
    public void CompleteAllAsUnknown(string reason) => Answer(static _ => true, reason);

    /// <summary>What a leader says that cannot know whether it still leads.</summary>
    public static string DescribeLostQuorum(RaftNode raft)
    {
        var silent = raft.Peers.Where(peer => !raft.IsActive(peer)).Select(peer => peer.Id).ToList();
        return $"Only {raft.Peers.Count - silent.Count} of {raft.Peers.Count} followers answer this leader, "
            + $"so another node may lead by now: try {string.Join(", ", silent)}.";
    }

    private void Answer(Func<LoggedWrite, bool> isMeant, string? unknownBecause) =>
        _byIndex.Values
            .Where(isMeant)
            .OrderBy(write => write.Position.Index)
            .ToList()
            .ForEach(write => Answer(write, unknownBecause));

    private bool IsDone(LoggedWrite write)
    {
        var (term, index) = write.Position;
        var isCommitted = (index <= raft.CommitIndex || BugInjection.IsActive(InjectedBug.RespondsBeforeCommit))
            && raft.Terms.TermAt(index) == term;
        return index <= raft.PersistedIndex
            && (isCommitted || (raft.Role == Role.Leader && !raft.CanCommit && !write.Command.RequiresCommit))
            && raft.CountAcknowledgements(index) >= write.WriteQuorum;
    }

    // HONEST: whatever has an index is a success or unknown, never rejected. All are answered who wait for it.
    private void Answer(LoggedWrite newest, string? unknownBecause)
    {
        var (term, index) = newest.Position;
        var count = raft.CountAcknowledgements(index);
        if (ReferenceEquals(_byIndex.GetValueOrDefault(index), newest))
        {
            _byIndex.Remove(index); // Else somebody waits who came later.
        }

        for (var write = newest; write is { Command.Result: null }; write = write.Previous)
        {
            var lag = statistics.OnCompleted(write, unknownBecause);
            commands.Complete(write.Command, unknownBecause is null
                ? new WriteResult.Success(
                    index, term, count, write.WriteQuorum, index <= raft.CommitIndex, write.IsDuplicate, lag)
                : new WriteResult.Unknown(index, term, count, write.WriteQuorum, unknownBecause));
        }
    }
}
