namespace KvStore.Raft;

/// <summary>
/// Remembers how often each peer has recently failed as a leader, as a candidate or as the target of a transfer, and
/// for how long it should therefore not lead (Rule 13). Every node keeps its own count, because any may lead next.
/// </summary>
internal sealed class Cooldowns(RaftState state)
{
    // A node may have campaigned many times in one outage, but has caused at most that outage.
    private readonly HashSet<Peer> _failedSinceLastLeader = [];

    private Peer? Claimant => state.Follower?.Leader ?? state.Roster.Find(state.VotedFor);

    /// <summary>Notes that some node leads, which ends the outage.</summary>
    public void OnLeaderKnown() => _failedSinceLastLeader.Clear();

    /// <summary>Counts a failure of the term's leader or candidate, unless it has made way for a failback.</summary>
    /// <param name="successorId">The node that has started the next term, or has told this node of it.</param>
    public void OnTermEnding(string successorId)
    {
        if (successorId != state.PreferredLeaderId || !state.HasActiveLeader)
        {
            RecordFailureOfClaimant();
        }
    }

    /// <summary>Counts a failure if the peer leads, or has this node's vote.</summary>
    public void OnDisconnected(Peer peer)
    {
        if (peer == Claimant)
        {
            RecordFailureOfClaimant();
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

    private void RecordFailureOfClaimant()
    {
        if (Claimant is { } peer && _failedSinceLastLeader.Add(peer))
        {
            RecordFailure(peer);
        }
    }
}
