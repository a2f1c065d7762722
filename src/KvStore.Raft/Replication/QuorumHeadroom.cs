namespace KvStore.Raft;

/// <summary>
/// The leader's view of how much more data its followers have space for (Rule 19). Each report refers to the follower's
/// match index, so subtracting the entries after that index also covers a burst of writes since the report.
/// </summary>
internal sealed class QuorumHeadroom(RaftState state, LeaderState leader, TimeSpan electedAt)
{
    // A follower that is connected but silent must not hold up a new leader for long.
    private static readonly TimeSpan ReportTimeout = TimeSpan.FromSeconds(1);

    /// <inheritdoc cref="RaftNode.IsAwaitingHeadroom"/>
    public bool IsAwaitingReports =>
        state.Now - electedAt < ReportTimeout
        && state.HeadroomBytes is not null
        && leader.Followers.Any(static follower => follower is { LastResponse: null, Peer.IsConnected: true })
        && leader.Followers.Count(follower => IsCounted(follower) && GetBytes(follower) > 0) < RequiredFollowers;

    // Enough for writes to succeed, and for the nodes that have them to elect a leader among themselves.
    private int RequiredFollowers => Math.Max(state.LatestSettings!.WriteQuorum, state.Quorum.New.Election - 1);

    /// <summary>
    /// Returns the headroom that enough followers have; <see cref="long.MaxValue"/> if there is no limit. If fewer are
    /// active than required, each of them is needed, and the least headroom applies.
    /// </summary>
    public long GetQuorumBytes()
    {
        Span<long> headrooms = stackalloc long[leader.Followers.Length];
        var count = 0;
        foreach (var follower in leader.Followers)
        {
            if (IsCounted(follower))
            {
                headrooms[count++] = GetBytes(follower);
            }
        }

        headrooms[..count].Sort();
        return count == 0 ? long.MaxValue : headrooms[Math.Max(0, count - Math.Max(1, RequiredFollowers))];
    }

    /// <summary>Returns a follower's headroom; <see cref="long.MaxValue"/> if it has reported no limit.</summary>
    public long GetBytes(Progress follower) => follower.LastResponse is { HeadroomBytes: { } bytes } response
        ? Math.Max(0, bytes - state.Log.BytesBetween(response.MatchIndex, state.LastIndex))
        : long.MaxValue;

    /// <summary>
    /// Returns whether this node is out of space, and the others could accept writes without it. They must have ample
    /// headroom, or nodes that fill up together would pass the leadership around.
    /// </summary>
    public bool ShouldTransferLeadership() =>
        state.HeadroomBytes == 0 && leader.Followers.Count(HasAmpleHeadroom) > RequiredFollowers;

    /// <summary>Returns whether a follower is an active voter with much more space than a full node.</summary>
    public bool HasAmpleHeadroom(Progress follower) =>
        IsCounted(follower) && GetBytes(follower) >= state.AmpleHeadroomBytes;

    private bool IsCounted(Progress follower) =>
        follower is { IsVoter: true, IsPaused: false, IsDamaged: false, LastResponse: not null }
        && state.IsActive(follower.Peer);
}
