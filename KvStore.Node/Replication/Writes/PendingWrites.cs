using KvStore.Node.Execution;

namespace KvStore.Node.Replication;

/// <summary>
/// Tracks logged writes and completes each one when its outcome is known (Rule 10 in docs/replication.md).
/// </summary>
/// <remarks>
/// A write succeeds when it is committed and W followers have acknowledged it. While the leader cannot commit, its own
/// fsync and W acknowledgements are enough unless the write <see cref="LoggedWrite.RequiresCommit"/>, and the result
/// says that the write is not committed. A deposed leader keeps waiting, because the new leader's heartbeats report the
/// progress of the followers. Used only on the replication loop.
/// </remarks>
/// <param name="commands">Receives the results.</param>
internal sealed class PendingWrites(RaftStatus raft, CommandQueue commands, WriteStatistics statistics)
{
    private const int MaxScannedIndexes = 100_000;

    private readonly Dictionary<long, LoggedWrite> _byIndex = []; // The most recent request for each log index.
    private readonly Queue<LoggedWrite> _byDeadline = new(); // Sorted, because all writes have the same timeout.
    private long _checkedIndex; // Writes up to here have been checked since they became committed and durable.
    private LogPosition _lastAdded; // Of the newest entry; a retry waits for an older one.
    private bool _couldCommit = true;

    /// <summary>The time at which the next write times out; <see cref="TimeSpan.MaxValue"/> if none waits.</summary>
    public TimeSpan NextDeadline => _byDeadline.TryPeek(out var first) ? first.Deadline : TimeSpan.MaxValue;

    /// <summary>Starts waiting for a new entry, or for an existing one if the client has retried its write.</summary>
    public void Add(LoggedWrite write)
    {
        var index = write.Position.Index;
        Invariant.Check(
            write.IsDuplicate || _lastAdded.IsOlderThan(write.Position),
            $"Log Matching: the write at {write.Position} was logged after the one at {_lastAdded}.");
        _lastAdded = _lastAdded.Max(write.Position);
        if (_byIndex.TryGetValue(index, out var previous))
        {
            Invariant.Check(
                write.IsDuplicate,
                $"Accurate Outcomes: the writes at {previous.Position} and {write.Position} would share a result.");

            // Requests for one entry complete together, so the largest of their quorums applies (Write Quorum).
            write = write with
            {
                Previous = previous,
                WriteQuorum = Math.Max(write.WriteQuorum, previous.WriteQuorum),
                RequiresCommit = write.RequiresCommit || previous.RequiresCommit,
            };
        }

        _byIndex[index] = write;
        _byDeadline.Enqueue(write);
        statistics.OnLogged(write);
        if (write.IsDuplicate)
        {
            CompleteAcknowledged(index, index);
        }
    }

    /// <summary>Completes the writes in an inclusive range of indexes that have succeeded.</summary>
    public void CompleteAcknowledged(long firstIndex, long lastIndex)
    {
        // The first range of a leader, or of a follower after a snapshot, spans the whole history and any IndexGap.
        if (lastIndex - firstIndex > MaxScannedIndexes)
        {
            foreach (var index in _byIndex.Keys.Where(index => index >= firstIndex && index <= lastIndex).Order())
            {
                CompleteAcknowledged(index, index);
            }

            return;
        }

        for (var index = firstIndex; index <= lastIndex && _byIndex.Count > 0; index++)
        {
            if (_byIndex.TryGetValue(index, out var write) && HasSucceeded(write))
            {
                Complete(write, unknownReason: null);
            }
        }
    }

    /// <summary>Completes the writes whose outcome this iteration determined or whose deadline has passed.</summary>
    public void CompleteReady(TimeSpan now)
    {
        var durableCommitIndex = Math.Min(raft.CommitIndex, raft.PersistedIndex);
        Invariant.Check(
            durableCommitIndex >= _checkedIndex,
            $"Durability: the durable commit index fell from {_checkedIndex} to {durableCommitIndex}.");
        var canCommit = raft.CanCommit;
        CompleteAcknowledged(_checkedIndex + 1, durableCommitIndex);
        if (_byIndex.Count > 0 && (canCommit != _couldCommit || raft.Role != Role.Leader))
        {
            CompleteWhere(HasSucceeded, unknownReason: null);
        }

        if (_byIndex.Count > 0 && raft.HasLostQuorum)
        {
            CompleteWithoutQuorum();
        }

        _checkedIndex = durableCommitIndex;
        _couldCommit = canCommit;

        // This also drops completed writes from the head of the queue; completing them again has no effect.
        while (_byDeadline.TryPeek(out var first) && (first.Command.Result is not null || first.Deadline <= now))
        {
            Complete(_byDeadline.Dequeue(), "The followers did not acknowledge the write in time.");
        }
    }

    /// <summary>Completes the writes after <paramref name="lastIndex"/>, which were truncated, as unknown.</summary>
    public void Truncate(long lastIndex) => CompleteWhere(
        write => write.Position.Index > lastIndex, "A new leader was elected, and its log does not contain the write.");

    /// <summary>Completes all pending writes with <see cref="WriteResult.Unknown"/>.</summary>
    public void CompleteAllAsUnknown(string reason) => CompleteWhere(static _ => true, reason);

    // Writes that cannot succeed with the remaining followers fail now instead of at their deadline.
    private void CompleteWithoutQuorum()
    {
        var activeFollowers = raft.Followers.Count(
            follower => follower is { Peer.Role.IsVoting: true, LacksStore: false } && raft.IsActive(follower.Peer));
        CompleteWhere(
            write => write.RequiresCommit || write.WriteQuorum > activeFollowers,
            ClusterDiagnosis.DescribeLostQuorum(raft));
    }

    private bool HasSucceeded(LoggedWrite write)
    {
        var index = write.Position.Index;
        var isCommitted = IsCommitted(write.Position);
        return index <= raft.PersistedIndex
            && (isCommitted || CanSucceedUncommitted(write))
            && raft.CountAcknowledgements(index) >= write.WriteQuorum;
    }

    private bool IsCommitted(LogPosition position) =>
        position.Index <= raft.CommitIndex && raft.Terms.TermAt(position.Index) == position.Term;

    private bool CanSucceedUncommitted(LoggedWrite write) =>
        raft.Role == Role.Leader && !raft.CanCommit && !write.RequiresCommit;

    private void CompleteWhere(Func<LoggedWrite, bool> predicate, string? unknownReason)
    {
        foreach (var write in _byIndex.Values.Where(predicate).OrderBy(write => write.Position.Index).ToList())
        {
            Complete(write, unknownReason);
        }
    }

    /// <summary>
    /// Completes a request and all earlier requests for the same entry. A write that has a log index is never reported
    /// as rejected, because it can still take effect (Accurate Outcomes).
    /// </summary>
    /// <param name="unknownReason">Why the outcome is unknown; null for success.</param>
    private void Complete(LoggedWrite latest, string? unknownReason)
    {
        var (term, index) = latest.Position;
        var acknowledgements = raft.CountAcknowledgements(index);
        var isCommitted = IsCommitted(latest.Position);
        Invariant.Check(
            unknownReason is not null || (index <= raft.PersistedIndex && acknowledgements >= latest.WriteQuorum),
            $"Durability: the write at {index} would be acknowledged before its fsync or its write quorum.");
        Invariant.Check(
            unknownReason is not null || isCommitted || !latest.RequiresCommit,
            $"Accurate Outcomes: the write at {index} would be acknowledged before it is committed.");
        if (ReferenceEquals(_byIndex.GetValueOrDefault(index), latest))
        {
            _byIndex.Remove(index); // Otherwise the slot belongs to a later request, which keeps waiting.
        }

        for (var write = latest; write is { Command.Result: null }; write = write.Previous)
        {
            var lag = statistics.OnCompleted(write, unknownReason);
            var quorum = write.WriteQuorum;
            WriteResult result = unknownReason is null
                ? new WriteResult.Success(index, term, acknowledgements, quorum, isCommitted, write.IsDuplicate, lag)
                : new WriteResult.Unknown(index, term, acknowledgements, quorum, unknownReason)
                {
                    IsCommitted = isCommitted,
                };
            commands.Complete(write.Command, result);
        }
    }
}
