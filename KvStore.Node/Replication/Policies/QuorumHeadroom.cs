namespace KvStore.Node.Replication;

/// <summary>
/// The leader's view of how much more data its followers have space for (Rule 19). Each report refers to the follower's
/// match index, so subtracting the entries after that index also covers a burst of writes since the report.
/// </summary>
internal sealed class QuorumHeadroom(RaftStatus raft)
{
    // A follower that is connected but silent must not hold up a new leader for long.
    private static readonly TimeSpan ReportTimeout = TimeSpan.FromSeconds(1);

    private TimeSpan _reportDeadline = TimeSpan.MinValue;

    /// <summary>The headroom that other nodes need to take over when this one is full.</summary>
    public long AmpleBytes { get; set; } = 1;

    /// <summary>Whether this node has just become leader, and too few followers have reported their headroom.</summary>
    public bool IsAwaitingReports =>
        raft.Now < _reportDeadline
        && raft.Followers.Any(
            static follower => follower is { LastResponse: null, Peer: { IsConnected: true, Role.IsVoting: true } })
        && raft.Followers.Count(follower => IsCounted(follower) && GetBytes(follower) > 0) < RequiredFollowers;

    /// <summary>
    /// Whether the followers could accept writes without this node. They must have ample headroom, or nodes that fill
    /// up together would pass the leadership around.
    /// </summary>
    public bool CanWriteWithoutLeader => raft.Followers.Count(HasAmpleHeadroom) > RequiredFollowers;

    // Enough for writes to succeed, and for the nodes that have them to elect a leader among themselves.
    private int RequiredFollowers => Math.Max(raft.LatestSettings!.WriteQuorum, raft.Quorums.Election - 1);

    /// <summary>Returns whether a follower has reported that it has no space for more data.</summary>
    public static bool IsFull(Progress follower) => follower.LastResponse?.Health.HeadroomBytes == 0;

    public void OnBecameLeader() => _reportDeadline = raft.Now + ReportTimeout;

    /// <summary>
    /// Returns the headroom that enough followers have; <see cref="long.MaxValue"/> if there is no limit, or if this
    /// node is not the leader. If fewer are active than required, each is needed, and the least headroom applies.
    /// </summary>
    /// <param name="withOverdraft">Whether to add what they allow the workers of a job queue.</param>
    public long GetQuorumBytes(bool withOverdraft = false)
    {
        Span<long> headrooms = stackalloc long[raft.Followers.Length];
        var count = 0;
        foreach (var follower in raft.Followers)
        {
            if (IsCounted(follower))
            {
                headrooms[count++] = GetBytes(follower, withOverdraft);
            }
        }

        headrooms[..count].Sort();
        return count == 0 ? long.MaxValue : headrooms[Math.Max(0, count - Math.Max(1, RequiredFollowers))];
    }

    /// <summary>Returns whether a follower is an active voter with much more space than a full node.</summary>
    public bool HasAmpleHeadroom(Progress follower) => IsCounted(follower) && GetBytes(follower) >= AmpleBytes;

    private long GetBytes(Progress follower, bool withOverdraft = false)
    {
        if (follower.LastResponse is not { Health.HeadroomBytes: { } bytes } response)
        {
            return long.MaxValue;
        }

        bytes += withOverdraft ? response.Health.OverdraftBytes : 0;
        return Math.Max(0, bytes - raft.GetLogBytesAfter(response.MatchIndex));
    }

    private bool IsCounted(Progress follower) =>
        follower is { IsVoter: true, IsPaused: false, IsDamaged: false, LastResponse: not null }
        && raft.IsActive(follower.Peer);
}
