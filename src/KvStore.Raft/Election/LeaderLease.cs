namespace KvStore.Raft;

/// <summary>
/// The lease of one term's leader (Rule 17): the time during which no later leader commits an entry, so that the leader
/// can serve linearizable reads without asking its followers. It also makes the leader wait for the leases of its
/// predecessors, and continue their cluster time from where those leases end (Rule 15).
/// </summary>
/// <param name="previousLeases">The leases that this node and its voters had granted when they voted.</param>
internal sealed class LeaderLease(RaftState state, LeaderState leader, List<GrantedLease> previousLeases)
{
    /// <summary>
    /// The fraction by which a monotonic clock may run fast or slow. A lease on the slowest such clock elapses before
    /// its grant on the fastest.
    /// </summary>
    internal const double MaxClockDrift = 0.05;

    /// <summary>
    /// The lease on a network without delay. The successor of a crashed leader waits for it, whereas a lower value
    /// costs more heartbeats, and makes reads wait whenever the leader has stalled for that long.
    /// </summary>
    internal static readonly TimeSpan MinDuration = TimeSpan.FromMilliseconds(100);

    /// <summary>The longest lease. It must never grow, because a node that restarts waits only this long.</summary>
    internal static readonly TimeSpan MaxDuration = TimeSpan.FromSeconds(1.25);

    private const double GrantFactor = 1.12; // At least (1 + MaxClockDrift) / (1 - MaxClockDrift).
    private const int RoundTripsPerLease = 4;
    private const double SampleWeight = 1.0 / 8; // As for TCP's smoothed round-trip time (RFC 6298).

    private double _roundTripMs;
    private long _grantedRequestMs; // The latest request that a commit quorum has granted.

    /// <summary>
    /// The value for <see cref="AppendEntries.LeaseDurationMs"/>. A lease must outlast its own renewal, which takes a
    /// round trip to the commit quorum, including any fsync on the way.
    /// </summary>
    public int DurationMs => (int)Math.Min(
        MinDuration.TotalMilliseconds + (RoundTripsPerLease * _roundTripMs), MaxDuration.TotalMilliseconds);

    /// <summary>Whether even the longest lease would have expired, so that another node may be leading.</summary>
    public bool IsOverdue => state.Now.TotalMilliseconds - _grantedRequestMs >= MaxDuration.TotalMilliseconds;

    /// <summary>Whether an earlier leader may still be serving reads, so that nothing may be committed.</summary>
    public bool IsPreviousLeaseActive => previousLeases.Count > 0;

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
            var endMs = state.Quorum.GetCommitQuorumValue(leader.Followers, GetLeaseEndMs);
            if (endMs == long.MaxValue)
            {
                // No other node can be elected without this node's vote.
                return leader.HasCommittedInTerm ? TimeSpan.MaxValue : TimeSpan.MinValue;
            }

            return endMs > 0 ? TimeSpan.FromMilliseconds(endMs) : TimeSpan.MinValue;
        }
    }

    /// <summary>Returns for how long a follower honours a lease, from when it has received the request.</summary>
    public static TimeSpan GetGrantDuration(TimeSpan lease) => GrantFactor * lease;

    /// <summary>Returns the latest cluster time at which the leader can use the lease that it requests.</summary>
    /// <remarks>
    /// Its clock may slew meanwhile. That time has nevertheless passed when the grant expires, which lasts longer.
    /// </remarks>
    public static long GetEndTimeMs(AppendEntries request)
    {
        var slewMs = ClusterClock.MaxSlewRate * (request.LeaseDurationMs + RaftTimeouts.Heartbeat.TotalMilliseconds);
        return request.ClusterTimeMs + request.LeaseDurationMs + (long)Math.Ceiling(slewMs);
    }

    /// <summary>Measures the round trip, and forgets the previous leases that are over or given up.</summary>
    public void Tick()
    {
        MeasureRoundTrip();
        for (var i = previousLeases.Count - 1; i >= 0; i--)
        {
            var lease = previousLeases[i];
            if ((state.Now >= lease.ExpiresAt ? lease.EndTimeMs : FindGiveUpTimeMs(lease)) is { } endTimeMs)
            {
                state.Clock.AdvanceTo(endTimeMs, state.Now);
                previousLeases.RemoveAt(i);
            }
        }
    }

    // The duration is the one that the follower has granted, because this leader may be asking for another by now.
    private static long GetLeaseEndMs(Progress follower) => follower.LastResponse is { LeaseRequestMs: > 0 } granted
        ? granted.LeaseRequestMs + granted.LeaseDurationMs
        : 0;

    private void MeasureRoundTrip()
    {
        var nowMs = (long)state.Now.TotalMilliseconds;
        var requestMs = Math.Min(nowMs, state.Quorum.GetCommitQuorumValue(
            leader.Followers, static follower => follower.LastResponse?.LeaseRequestMs ?? 0));
        if (requestMs > _grantedRequestMs)
        {
            var sampleMs = Math.Min(nowMs - requestMs, MaxDuration.TotalMilliseconds);
            var weight = _grantedRequestMs == 0 ? 1 : SampleWeight;
            _roundTripMs += weight * (sampleMs - _roundTripMs);
            _grantedRequestMs = requestMs;
        }
    }

    // A node gives up its lease before it responds in a later term. A leadership transfer therefore does not wait.
    // Returns the cluster time at which the holder did so; null if it has not, or has restarted and cannot tell.
    private long? FindGiveUpTimeMs(GrantedLease lease)
    {
        if (lease.HolderId is { } holder)
        {
            var timeMs = holder == state.Options.NodeId ? state.LedUntilMs : leader.FindFollower(holder)?.LedUntilMs;
            return timeMs > 0 ? timeMs : null;
        }

        // An unknown holder is among the voters, because this node has every entry that the holder committed.
        var voters = Array.FindAll(leader.Followers, static follower => follower.Peer.Role.IsVoting);
        return Array.TrueForAll(voters, static follower => follower.HasResponded)
            ? voters.Select(static follower => follower.LedUntilMs).DefaultIfEmpty().Max()
            : null;
    }
}
