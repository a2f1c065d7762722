namespace KvStore.Raft;

/// <summary>
/// The quorums of one configuration, as seen by one node (Rule 22; section 6 of the Raft paper). Every decision needs
/// its quorum in both the old and the new half.
/// </summary>
/// <param name="members">The members; none for a node that has not joined a cluster.</param>
/// <param name="nodeId">The node that counts.</param>
internal sealed class JointQuorum(IReadOnlyList<Member> members, string nodeId)
{
    public Quorums Old { get; } = Quorums.ForClusterSize(members.Count(member => member.Role.IsInOldConfig));

    public Quorums New { get; } = Quorums.ForClusterSize(members.Count(member => member.Role.IsInNewConfig));

    /// <summary>This node's role; <see cref="MemberRole.Learner"/> if it is not a member.</summary>
    public MemberRole OwnRole { get; } =
        members.FirstOrDefault(member => member.NodeId == nodeId)?.Role ?? MemberRole.Learner;

    /// <summary>Whether the halves differ.</summary>
    public bool IsJoint { get; } = members.Any(member => member.Role.IsChanging);

    /// <summary>The number of members that are in at least one half.</summary>
    public int VoterCount { get; } = members.Count(member => member.Role.IsVoting);

    public bool HasLearners { get; } = members.Any(member => member.Role == MemberRole.Learner);

    /// <summary>Whether this node is an election quorum on its own.</summary>
    public bool IsSoleVoter => VoterCount == 1 && OwnRole == MemberRole.Voter;

    /// <summary>Starts a count that includes this node.</summary>
    public Tally StartTally()
    {
        var tally = new Tally(this);
        tally.Add(OwnRole);
        return tally;
    }

    /// <summary>Returns whether this node and some peers are an election quorum.</summary>
    public bool CanElect(IEnumerable<Peer> peers)
    {
        var tally = StartTally();
        foreach (var peer in peers)
        {
            tally.Add(peer.Role);
        }

        return tally.CanElect;
    }

    /// <summary>
    /// Returns the highest value that the voters of a commit quorum have all reached, given that the leader has. It is
    /// <see cref="long.MaxValue"/> if the leader alone is a commit quorum, and 0 if there are too few voters.
    /// </summary>
    public long GetCommitQuorumValue(Progress[] followers, Func<Progress, long> getValue)
    {
        var oldValue = GetValue(followers, getValue, isNewHalf: false);
        return IsJoint ? Math.Min(oldValue, GetValue(followers, getValue, isNewHalf: true)) : oldValue;
    }

    private long GetValue(Progress[] followers, Func<Progress, long> getValue, bool isNewHalf)
    {
        var needed = (isNewHalf ? New : Old).Commit + (IsInHalf(OwnRole) ? 0 : 1);
        if (needed <= 0)
        {
            return long.MaxValue;
        }

        Invariant.Check(
            needed <= followers.Length,
            $"Leader Completeness: a commit needs {needed} followers, but the leader tracks {followers.Length}.");
        Span<long> values = stackalloc long[followers.Length];
        for (var i = 0; i < followers.Length; i++)
        {
            values[i] = followers[i].IsVoter && IsInHalf(followers[i].Peer.Role) ? getValue(followers[i]) : 0;
        }

        values.Sort();
        return values[^needed];

        bool IsInHalf(MemberRole role) => isNewHalf ? role.IsInNewConfig : role.IsInOldConfig;
    }

    /// <summary>Counts nodes in both halves.</summary>
    internal struct Tally(JointQuorum quorum)
    {
        private int _inOld;
        private int _inNew;

        public readonly bool CanElect => _inNew >= quorum.New.Election && _inOld >= quorum.Old.Election;

        public readonly bool CanCommit => _inOld > quorum.Old.Commit && _inNew > quorum.New.Commit;

        public void Add(MemberRole role)
        {
            _inOld += role.IsInOldConfig ? 1 : 0;
            _inNew += role.IsInNewConfig ? 1 : 0;
        }
    }
}
