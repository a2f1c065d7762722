namespace KvStore.Raft;

/// <summary>
/// The lease of one term's leader (Rule 17): the time during which no later leader commits an entry, so that the leader
/// can serve linearizable reads without asking its followers. It also makes the leader wait for the leases of its
/// predecessors.
/// </summary>
/// <param name="previousLeases">The leases that this node and its voters had granted when they voted.</param>
internal sealed class LeaderLease(RaftState state, LeaderState leader, List<GrantedLease> previousLeases)
{
    /// <summary>
    /// How long the leader uses a lease, from when it sent the request. It exceeds the heartbeat interval, so that an
    /// idle leader keeps its lease.
    /// </summary>
    internal static readonly TimeSpan Duration = TimeSpan.FromSeconds(1.25);

    /// <summary>
    /// How long a follower honours a lease, from when it received the request. It is below the shortest election
    /// timeout, so that the lease of a crashed leader does not prolong the failover.
    /// </summary>
    internal static readonly TimeSpan GrantDuration = TimeSpan.FromSeconds(1.4);

    /// <summary>
    /// The fraction by which a monotonic clock may run fast or slow. <see cref="Duration"/> on the slowest such clock
    /// elapses before <see cref="GrantDuration"/> on the fastest.
    /// </summary>
    internal const double MaxClockDrift = 0.05;

    /// <summary>Whether an earlier leader may still be serving reads, so that nothing may be committed.</summary>
    public bool IsPreviousLeaseActive => previousLeases.Count > 0;

    /// <inheritdoc cref="RaftStatus.PreviousLeaseExpiresAt"/>
    public TimeSpan? PreviousExpiresAt => IsPreviousLeaseActive ? previousLeases.Max(lease => lease.ExpiresAt) : null;

    /// <summary>When the next previous lease expires; <see cref="TimeSpan.MaxValue"/> if there is none.</summary>
    public TimeSpan NextTimer =>
        previousLeases.Count > 0 ? previousLeases.Min(lease => lease.ExpiresAt) : TimeSpan.MaxValue;

    /// <summary>The value for <see cref="AppendEntries.LeaseRequestMs"/>.</summary>
    /// <remarks>
    /// A follower remembers only its latest grant, so a leader asks for none until its first commit has shown that all
    /// earlier leases are over.
    /// </remarks>
    public long RequestMs => leader.HasCommittedInTerm ? (long)state.Now.TotalMilliseconds : 0;

    /// <inheritdoc cref="RaftStatus.LeaseExpiresAt"/>
    public TimeSpan ExpiresAt
    {
        get
        {
            var requestMs = state.Quorum.GetCommitQuorumValue(
                leader.Followers, static follower => follower.LastResponse?.LeaseRequestMs ?? 0);
            if (requestMs == long.MaxValue)
            {
                // No other node can be elected without this node's vote.
                return leader.HasCommittedInTerm ? TimeSpan.MaxValue : TimeSpan.MinValue;
            }

            return requestMs > 0 ? TimeSpan.FromMilliseconds(requestMs) + Duration : TimeSpan.MinValue;
        }
    }

    /// <summary>Forgets the previous leases that have expired or that their holders have given up.</summary>
    public void Tick()
    {
        if (previousLeases.Count > 0)
        {
            previousLeases.RemoveAll(lease => state.Now >= lease.ExpiresAt || IsGivenUp(lease));
        }
    }

    // A node gives up its lease before it responds in a later term. A leadership transfer therefore does not wait.
    // An unknown holder is among the voters, because this node has every entry that the holder committed.
    private bool IsGivenUp(GrantedLease lease) => lease.HolderId is { } holder
        ? holder == state.Options.NodeId || leader.FindFollower(holder) is { HasResponded: true }
        : Array.TrueForAll(
            leader.Followers, static follower => follower.HasResponded || follower.Peer.Role == MemberRole.Learner);
}
