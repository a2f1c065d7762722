namespace KvStore.Client;

/// <summary>One node of a <see cref="ClusterStatus"/>, with the result of its latest poll.</summary>
/// <param name="Member">The node's entry in the list of members, or one with the role <see cref="NoMember"/>.</param>
/// <param name="Address">Where the node responded, or else where it is expected; <c>about:blank</c> if unknown.</param>
/// <param name="Status">What the node reported, or null if it did not respond.</param>
/// <param name="Writes">A leader's write statistics, if the poller has asked for them.</param>
/// <param name="Error">Why the poll failed, if the poller has kept the reason.</param>
/// <param name="DisplayIndex">A small number that a continuous poller keeps for a member, to select its color.</param>
public sealed record PolledNode(
    MemberInfo Member,
    Uri Address,
    ReplicationInfo? Status,
    WriteStatisticsInfo? Writes = null,
    string? Error = null,
    int DisplayIndex = 0)
{
    /// <summary>The <see cref="MemberInfo.Role"/> of a node that was removed, or has not been added yet.</summary>
    public const string NoMember = "none";

    /// <summary>Whether the poll has timed out, so that the node may well be running.</summary>
    public bool IsSilent { get; init; }

    /// <summary>After a failed poll: the age of the node's last answer, if the poller has had one.</summary>
    public TimeSpan? SinceAnswer { get; init; }

    /// <summary>The node's ID.</summary>
    public string Id => Member.Id;

    /// <summary>Whether the node claims to lead. A deposed leader keeps its claim for a moment.</summary>
    public bool IsLeader => Status?.Role == "leader";

    /// <summary>Whether the node is a new member, which neither counts toward quorums nor serves reads.</summary>
    public bool IsLearner => Member.Role == MemberInfo.Learner;
}
