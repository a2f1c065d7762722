namespace KvStore.Client;

/// <summary>
/// What a <see cref="MembershipReconciler"/> is to achieve. A member that is neither listed nor surplus is left alone.
/// </summary>
/// <param name="Voters">The nodes that must be voters. They are added or promoted, by ID.</param>
/// <param name="IsSurplus">Returns whether a member is to be removed.</param>
/// <param name="WriteQuorum">
/// The write quorum at the end, at most the number of followers then, or null to leave it as it is. With a single
/// voter, the cluster itself changes it to 0.
/// </param>
public sealed record MembershipGoal(
    IReadOnlyList<NodeAddress> Voters, Func<MemberInfo, bool> IsSurplus, int? WriteQuorum)
{
    /// <summary>The nodes that must be read replicas. They are added or demoted, by ID.</summary>
    public IReadOnlyList<NodeAddress> ReadReplicas { get; init; } = [];

    /// <summary>
    /// Whether the cluster is to have the default write quorum, which follows its voters. <see cref="WriteQuorum"/>
    /// then applies only if <see cref="SkipsCatchUp"/> is set and the default would be a raise.
    /// </summary>
    public bool UsesDefaultWriteQuorum { get; init; }

    /// <summary>
    /// Whether to go on without waiting until the added nodes vote, because they have yet to start. A chosen write
    /// quorum is then only lowered, never raised, and no member is promoted or demoted.
    /// </summary>
    public bool SkipsCatchUp { get; init; }
}
