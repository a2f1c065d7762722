namespace KvStore.Raft;

/// <summary>
/// The lease of one term's leader (Rule 17): the time during which no later leader commits an entry, so that the leader
/// can serve linearizable reads without asking its followers. It also makes the leader wait for the leases of its
/// predecessors.
/// </summary>
/// <param name="termStartIndex">The index of the term's first entry.</param>
/// <param name="previousLeases">The leases that this node and its voters had granted when they voted.</param>
internal sealed class LeaderLease(
    RaftState state, Progress[] followers, long termStartIndex, List<GrantedLease> previousLeases)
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

    // A leader of an earlier release would not wait for the lease.
    private const int MinFormat = 3;

    /// <summary>Whether an earlier leader may still be serving reads, so that nothing may be committed.</summary>
    public bool IsPreviousLeaseActive =>
        previousLeases.Count > 0 && !BugInjection.IsActive(InjectedBug.NewLeaderIgnoresLease);

    /// <summary>When the next previous lease expires; <see cref="TimeSpan.MaxValue"/> if there is none.</summary>
    public TimeSpan NextTimer =>
        previousLeases.Count > 0 ? previousLeases.Min(lease => lease.ExpiresAt) : TimeSpan.MaxValue;

    /// <summary>The value for <see cref="AppendEntries.LeaseRequestMs"/>.</summary>
    /// <remarks>
    /// A follower remembers only its latest grant, so a leader asks for none until its first commit has shown that all
    /// earlier leases are over.
    /// </remarks>
    public long RequestMs =>
        state.CommitIndex >= termStartIndex && state.Log.ConfigAt(state.CommitIndex)!.Format >= MinFormat
            ? (long)state.Now.TotalMilliseconds
            : 0;

    /// <inheritdoc cref="RaftState.LeaseExpiresAt"/>
    public TimeSpan ExpiresAt
    {
        get
        {
            var quorum = state.Quorums.Commit;
            if (quorum == 0)
            {
                // No other node can be elected without this node's vote.
                return state.CommitIndex >= termStartIndex ? TimeSpan.MaxValue : TimeSpan.MinValue;
            }

            Span<long> grantedMs = stackalloc long[followers.Length];
            for (var i = 0; i < followers.Length; i++)
            {
                grantedMs[i] = followers[i] is { IsVoter: true, LastResponse: { } last } ? last.LeaseRequestMs : 0;
            }

            grantedMs.Sort();
            var requestMs = grantedMs[^quorum];
            var duration = BugInjection.IsActive(InjectedBug.LeaseIgnoresClockDrift) ? GrantDuration : Duration;
            return requestMs > 0 ? TimeSpan.FromMilliseconds(requestMs) + duration : TimeSpan.MinValue;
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
    private bool IsGivenUp(GrantedLease lease) => Array.TrueForAll(
        followers, follower => follower.HasResponded || (lease.HolderId is { } holder && holder != follower.Peer.Id));
}
