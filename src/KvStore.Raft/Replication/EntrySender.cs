namespace KvStore.Raft;

/// <summary>
/// Sends the leader's log to its probed followers (Rule 6), and decides how much and how often: it batches entries that
/// no quorum needs, bounds what is in flight (Rule 12), and turns to a snapshot if the log will not do.
/// </summary>
internal sealed class EntrySender(RaftState state, LeaderState leader, SnapshotTransfer snapshots)
{
    /// <summary>
    /// The longest time that entries are held back for a follower with many entries in flight. A lower value reduces
    /// the latency of writes that wait for a distant follower.
    /// </summary>
    internal static readonly TimeSpan BatchingInterval = TimeSpan.FromMilliseconds(5);

    /// <summary>
    /// The time between messages to a spare follower, which no quorum currently needs. A higher value costs less CPU
    /// and makes local reads on that follower more stale.
    /// </summary>
    internal static readonly TimeSpan SpareFollowerInterval = TimeSpan.FromMilliseconds(10);

    /// <summary>
    /// How long the latest commit index waits for entries to carry it, before it is sent in a heartbeat. A lower value
    /// adds messages between the writes of a busy client; a higher one delays the followers' watchers.
    /// </summary>
    internal static readonly TimeSpan CommitNoticeDelay = TimeSpan.FromMilliseconds(10);

    // With this many entries in flight to a follower, further entries are batched: one large message costs the
    // follower one fsync, whereas several small ones cost one each. A higher value results in smaller messages.
    private const int BatchingThreshold = 8;

    // For this long after a linearizable read, a follower is not spare. Its next read would wait for its fsync.
    private static readonly TimeSpan ReaderTimeout = TimeSpan.FromSeconds(1);

    private TimeSpan _nextBatchAt = TimeSpan.MaxValue;
    private TimeSpan _commitNoticeAt = TimeSpan.MaxValue;

    /// <summary>When held-back entries or a commit index are due; <see cref="TimeSpan.MaxValue"/> for never.</summary>
    public TimeSpan NextTimer => TimeSpans.Min(_nextBatchAt, _commitNoticeAt);

    /// <summary>Notes that the commit index has advanced, which the followers have yet to learn.</summary>
    public void OnCommitted() => _commitNoticeAt = state.Now + CommitNoticeDelay;

    /// <summary>Sends new entries to the followers, in parallel with the leader's own fsync (Rule 6).</summary>
    public void BroadcastEntries()
    {
        _nextBatchAt = TimeSpan.MaxValue;
        for (var i = 0; i < leader.Followers.Length; i++)
        {
            var follower = leader.Followers[i];
            while (CanSendEntries(follower))
            {
                if (follower.NextIndex < state.FirstIndex || IsSnapshotFaster(follower))
                {
                    snapshots.StartSending(follower.Peer);
                    break;
                }

                // Waiting is pointless if the unsent entries already fill a message.
                var sendAt = follower.EntriesSentAt + GetSendInterval(i);
                if (state.Now < sendAt && LastIndexOfNextMessage(follower) == state.LastIndex)
                {
                    _nextBatchAt = TimeSpans.Min(_nextBatchAt, sendAt);
                    break;
                }

                SendNextEntries(follower);
            }
        }

        SendCommitIndexIfDue();
    }

    /// <summary>Sends a follower the commit index and the other followers' progress, if it is probed.</summary>
    public void SendHeartbeat(Progress follower)
    {
        if (follower.IsProbed)
        {
            follower.SentCommitIndex = state.CommitIndex;
            Invariant.Check(
                follower.MatchIndex < follower.NextIndex,
                $"Log Matching: {follower.Peer.Id} has match {follower.MatchIndex}, next {follower.NextIndex}.");
            state.Output.Send(follower.Peer, CreateAppendEntries(follower.NextIndex, count: 0, lagMs: null));
        }
    }

    // Rule 9. A follower that has entries still to come learns the commit index from those.
    private void SendCommitIndexIfDue()
    {
        if (state.Now < _commitNoticeAt)
        {
            return;
        }

        _commitNoticeAt = TimeSpan.MaxValue;
        foreach (var follower in leader.Followers)
        {
            if (follower.SentCommitIndex < state.CommitIndex && follower.NextIndex > state.LastIndex)
            {
                SendHeartbeat(follower);
            }
        }
    }

    private AppendEntries CreateAppendEntries(long firstIndex, int count, IReadOnlyList<int>? lagMs)
    {
        var lastIndex = firstIndex + count - 1;
        Invariant.Check(
            lastIndex <= state.LastIndex,
            $"Log Matching: a follower has been sent entry {lastIndex}, but the log ends at {state.LastIndex}.");
        Invariant.Check(
            state.Clock.IsSynchronizedInTerm,
            $"Expiration Accuracy: the leader of term {state.Term} sends a time that it has not set.");
        var terms = state.Terms.StartsBetween(firstIndex, lastIndex);
        var configs = state.Log.ConfigsBetween(firstIndex, lastIndex);
        return new AppendEntries(firstIndex, count, terms, configs, lagMs)
        {
            Round = leader.ReadIndexRound,
            HasMajority = leader.ClaimsMajority,
            ClusterTimeMs = state.Clock.GetTimeMs(state.Now),
            VisibleIndexes = Array.ConvertAll(
                leader.Followers, static follower => follower.Peer.Role.IsVoting ? follower.Visible.UpTo : 0),
            LeaseRequestMs = leader.Lease.RequestMs,
            LeaseDurationMs = leader.Lease.DurationMs,
            Health = state.Health,
        };
    }

    private void SendNextEntries(Progress follower)
    {
        var firstIndex = follower.NextIndex;
        Invariant.Check(
            firstIndex > follower.MatchIndex,
            $"Log Matching: {follower.Peer.Id} has match index {follower.MatchIndex}, but next index {firstIndex}.");
        var lastIndex = LastIndexOfNextMessage(follower);
        var lagMs = DrawLags(follower, firstIndex, lastIndex);
        follower.NextIndex = lastIndex + 1;
        follower.EntriesSentAt = state.Now;
        follower.SentCommitIndex = state.CommitIndex;

        // Less than a full message says nothing about the bandwidth.
        var inflightBytes = state.Log.BytesBetween(follower.MatchIndex, lastIndex);
        if (inflightBytes >= state.Options.Limits.MaxMessageBytes)
        {
            follower.Peer.Link.OnSent(lastIndex, inflightBytes, state.Now);
        }

        var count = (int)(lastIndex - firstIndex + 1);
        state.Output.SendEntries(follower.Peer, CreateAppendEntries(firstIndex, count, lagMs));
    }

    // Rule 7: draws a random simulated lag for each entry, except for those that the follower is catching up on.
    private int[]? DrawLags(Progress follower, long firstIndex, long lastIndex)
    {
        var settings = state.Settings!;
        if (settings.MaxDelayMs <= 0 || lastIndex <= follower.CatchUpIndex)
        {
            return null;
        }

        var lagMs = new int[lastIndex - firstIndex + 1];
        for (var index = Math.Max(firstIndex, follower.CatchUpIndex + 1); index <= lastIndex; index++)
        {
            lagMs[index - firstIndex] = state.Random.Next(settings.MinDelayMs, settings.MaxDelayMs + 1);
        }

        return lagMs;
    }

    // Returns the minimum time between two messages with entries to a follower.
    private TimeSpan GetSendInterval(int followerNumber)
    {
        var follower = leader.Followers[followerNumber];
        if (follower.ReadAt == state.Now)
        {
            return TimeSpan.Zero;
        }

        var hasReaders = state.Now - follower.ReadAt < ReaderTimeout;
        if (!hasReaders && IsSpare(followerNumber))
        {
            return SpareFollowerInterval;
        }

        var entriesInFlight = follower.NextIndex - 1 - follower.MatchIndex;
        return entriesInFlight < BatchingThreshold ? TimeSpan.Zero : BatchingInterval;
    }

    // A follower is spare if enough others for both the write and the commit quorum are ahead of it. It takes over
    // when one of those falls behind. With simulated lag none is spare, because any follower may acknowledge first.
    private bool IsSpare(int followerNumber)
    {
        var matchIndex = leader.Followers[followerNumber].MatchIndex;
        var aheadCount = 0;
        for (var i = 0; i < leader.Followers.Length; i++)
        {
            var other = leader.Followers[i];
            var isAhead = other.MatchIndex > matchIndex || (other.MatchIndex == matchIndex && i < followerNumber);
            if (isAhead && other is { IsProbed: true, IsVoter: true, IsPaused: false })
            {
                aheadCount++;
            }
        }

        var settings = state.Settings!;
        return settings.MaxDelayMs == 0
            && !state.Quorum.IsJoint
            && aheadCount >= Math.Max(settings.WriteQuorum, state.Quorum.New.Commit);
    }

    // The state is hardly larger than the whole log, and loading it takes a fraction of the time that replaying the log
    // does. A damaged leader sends no snapshots (Rule 20).
    private bool IsSnapshotFaster(Progress follower) =>
        follower.NextIndex == 1
        && !state.IsDamaged
        && state.Log.BytesBetween(0, state.Log.AppliedIndex) > state.Options.Limits.MinWindowBytes;

    private bool CanSendEntries(Progress follower) =>
        follower is { IsProbed: true, IsPaused: false, Peer: { IsConnected: true, SnapshotIndex: 0 } }
        && follower.NextIndex <= state.LastIndex
        && follower is { IsStoreListed: true } or { IsDamaged: false }
        && IsWithinFlowControlLimits(follower);

    // Rule 12: bounds the entries that a follower has not acknowledged, has not made visible, and has not applied.
    private bool IsWithinFlowControlLimits(Progress follower)
    {
        var limits = state.Options.Limits;
        var lastSentIndex = follower.NextIndex - 1;
        return state.Log.BytesBetween(follower.MatchIndex, lastSentIndex) < state.GetWindowBytes(follower.Peer)
            && state.Log.BytesBetween(follower.Visible.UpTo, lastSentIndex) < limits.MaxPendingBytes
            && lastSentIndex - follower.Visible.UpTo < limits.MaxPendingEntries
            && follower.LastResponse is not { IsApplyBehind: true };
    }

    private long LastIndexOfNextMessage(Progress follower) =>
        state.Log.LastIndexOfMessage(follower.NextIndex, state.Options.Limits.MaxMessageBytes);
}
