namespace KvStore.Raft;

/// <summary>
/// Remembers how often each peer has recently failed as a leader, as a candidate or as the target of a transfer, and
/// for how long it should therefore not lead (Rule 13). Every node keeps its own count, because any may lead next.
/// </summary>
internal sealed class Cooldowns(RaftState state)
{
    // Long enough for another node to be elected on a fast network.
    private static readonly TimeSpan HeadStart = 2 * ElectionTimer.NoLeaderTimeout;

    // A node may have lost many campaigns in one outage, but has caused at most that outage.
    private readonly HashSet<Peer> _failedSinceLastLeader = [];

    // A candidate that crashes, however, prolongs the outage each time.
    private readonly HashSet<(Peer Peer, long Term)> _disconnectedSinceLastLeader = [];

    private Peer? Claimant => state.Follower?.Leader ?? state.Roster.Find(state.VotedFor);

    /// <summary>Notes that some node leads, which ends the outage.</summary>
    public void OnLeaderKnown()
    {
        _failedSinceLastLeader.Clear();
        _disconnectedSinceLastLeader.Clear();
    }

    /// <summary>Counts a failure of the term's leader or candidate, unless it has made way for a failback.</summary>
    /// <param name="successorId">The node that has started the next term, or has told this node of it.</param>
    public void OnTermEnding(string successorId)
    {
        var isFailback = successorId == state.PreferredLeaderId && state.HasActiveLeader;
        if (!isFailback && Claimant is { } peer && _failedSinceLastLeader.Add(peer))
        {
            RecordFailure(peer);
        }
    }

    /// <summary>Counts a failure if the peer leads, or has this node's vote.</summary>
    public void OnDisconnected(Peer peer)
    {
        if (peer == Claimant && _disconnectedSinceLastLeader.Add((peer, state.Term)))
        {
            _failedSinceLastLeader.Add(peer);
            RecordFailure(peer);
        }
    }

    /// <summary>Doubles a peer's cooldown. The first failure is free, because any node fails now and then.</summary>
    public void RecordFailure(Peer peer)
    {
        var previousCount = CountFailures(peer);
        var timeouts = state.Timeouts;
        var factor = Math.Min(Math.Pow(2, previousCount), timeouts.MaxCooldown / timeouts.Yield);
        peer.FailureCount = previousCount + 1;
        peer.FailedAt = state.Now;
        peer.CooldownEndsAt = state.Now + (previousCount > 0 ? factor * timeouts.Yield : TimeSpan.Zero);
    }

    /// <inheritdoc cref="RaftStatus.CountFailures"/>
    public int CountFailures(Peer peer) =>
        state.Now < peer.CooldownEndsAt + state.Timeouts.MaxCooldown ? peer.FailureCount : 0;

    /// <inheritdoc cref="RaftStatus.IsCoolingDown"/>
    public bool IsCoolingDown(Peer peer, TimeSpan limit) =>
        state.Now < peer.CooldownEndsAt && state.Now - peer.FailedAt < limit;

    /// <summary>
    /// Returns whether a peer's pre-votes are refused, so that another node can win. That lasts only for the start of
    /// its cooldown, because it may be the only one that can.
    /// </summary>
    public bool MustLetOthersGoFirst(Peer peer)
    {
        // If it has been elected and lost again, the others need more time than they have had.
        var isInCrashLoop = _disconnectedSinceLastLeader.Count(lost => lost.Peer == peer) > 1;
        return IsCoolingDown(peer, isInCrashLoop ? 2 * HeadStart : HeadStart);
    }
}
