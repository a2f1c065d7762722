namespace KvStore.Tests.Simulation;

/// <summary>
/// The members of one configuration, and their correct quorums. Those are not the product's, in which a bug may be
/// injected.
/// </summary>
internal sealed class ExpectedConfig
{
    public ExpectedConfig(IReadOnlyList<Member> members)
    {
        Members = members;
        NewHalf = GetNames(MemberRole.Voter, MemberRole.Incoming);
        var oldHalf = GetNames(MemberRole.Voter, MemberRole.Outgoing, MemberRole.Demoting);
        Halves = oldHalf.SequenceEqual(NewHalf) ? [NewHalf] : [oldHalf, NewHalf];

        string[] GetNames(params MemberRole[] roles) =>
            [.. members.Where(member => roles.Contains(member.Role)).Select(member => member.NodeId)];
    }

    public IReadOnlyList<Member> Members { get; }

    /// <summary>The voters after the change, or all voters if there is no change.</summary>
    public string[] NewHalf { get; }

    /// <summary>The sets of nodes that each need a quorum: two in a joint configuration, and otherwise one.</summary>
    public string[][] Halves { get; }

    public bool IsJoint => Halves.Length > 1;

    /// <summary>Whether no change is in progress: all members are voters or read replicas.</summary>
    public bool IsSettled => Members.All(member => member.Role is MemberRole.Voter or MemberRole.ReadReplica);

    /// <summary>Returns E, the number of nodes that elect a leader.</summary>
    public static int GetMajority(int nodeCount) => (nodeCount / 2) + 1;

    /// <summary>Returns S, the number of nodes that an election can do without. A commit needs one more.</summary>
    public static int GetTolerance(int nodeCount) => (nodeCount - 1) / 2;

    public bool Contains(string name) => Members.Any(member => member.NodeId == name);

    /// <summary>Whether a list has the same nodes in the same roles, whatever their stores and addresses.</summary>
    public bool HasSameRoles(IEnumerable<Member> others) =>
        Members.Select(Describe).SequenceEqual(others.Select(Describe));

    /// <summary>Whether a node is in at least one half.</summary>
    public bool IsVoter(string name) => Array.Exists(Halves, half => half.Contains(name));

    public bool IsReadReplica(string name) =>
        Members.Any(member => member.NodeId == name && member.Role == MemberRole.ReadReplica);

    /// <summary>Whether the nodes that meet a condition are a majority of each half.</summary>
    public bool IsElectionQuorum(Func<string, bool> isIncluded) =>
        Array.TrueForAll(Halves, half => half.Count(isIncluded) >= GetMajority(half.Length));

    /// <summary>
    /// Whether an election quorum remains without some nodes, also after any number of the learners have been promoted.
    /// </summary>
    public bool CanDoWithout(Func<string, bool> isLost)
    {
        // Promoting a lost learner never helps, and promoting any other never harms.
        var learnerCount = Members.Count(member => member.Role == MemberRole.Learner && isLost(member.NodeId));
        return Array.TrueForAll(Halves, half => half.Count(isLost) <= GetTolerance(half.Length))
            && NewHalf.Count(isLost) + learnerCount <= GetTolerance(NewHalf.Length + learnerCount);
    }

    /// <summary>Returns the configuration that results from removing a node.</summary>
    public ExpectedConfig Without(string name) => new([.. Members.Where(member => member.NodeId != name)]);

    /// <summary>Returns the configuration that results from promoting a node.</summary>
    public ExpectedConfig WithVoter(string name) =>
        new([.. Members.Select(member => member.NodeId == name ? member with { Role = MemberRole.Voter } : member)]);

    /// <inheritdoc />
    public override string ToString() => $"[{string.Join(", ", Members.Select(Describe))}]";

    private static string Describe(Member member) =>
        member.Role == MemberRole.Voter ? member.NodeId : $"{member.NodeId} ({member.Role})";
}
