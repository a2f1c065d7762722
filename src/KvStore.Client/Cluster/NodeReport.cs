namespace KvStore.Client;

/// <summary>What <see cref="ClusterDiscovery"/> needs from <c>GET /</c> or <c>GET /replication</c>.</summary>
/// <param name="Id">The node's ID.</param>
/// <param name="ClusterId">Null until the node has joined a cluster.</param>
/// <param name="Term">The node's current term.</param>
/// <param name="CommitIndex">Tells which of two nodes has the more recent list of members.</param>
/// <param name="IsLeader">Whether the node claims to lead.</param>
/// <param name="Members">The members as this node knows them.</param>
public sealed record NodeReport(
    string Id, string? ClusterId, long Term, long CommitIndex, bool IsLeader, IReadOnlyList<MemberInfo> Members)
{
    /// <inheritdoc cref="NodeInfo.FormerClusterIds"/>
    public IReadOnlyList<string>? FormerClusterIds { get; init; }

    /// <summary>Creates the report of a response to <c>GET /replication</c>.</summary>
    public static NodeReport From(ReplicationInfo info) =>
        new(info.Id, info.ClusterId, info.Term, info.CommitIndex, info.Role == "leader", info.Members)
        {
            FormerClusterIds = info.FormerClusterIds,
        };

    /// <summary>Creates the report of a response to <c>GET /</c>.</summary>
    public static NodeReport From(NodeInfo info) =>
        new(info.Id, info.ClusterId, info.Term, info.CommitIndex, info.Role == "leader", info.Members)
        {
            FormerClusterIds = info.FormerClusterIds,
        };
}
