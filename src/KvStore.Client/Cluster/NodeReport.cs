namespace KvStore.ServiceDefaults.Cluster;

/// <summary>What <see cref="ClusterDiscovery"/> needs from <c>GET /</c> or <c>GET /replication</c>.</summary>
/// <param name="ClusterId">Null until the node has joined a cluster.</param>
/// <param name="Members">The members as this node knows them; null from a release that does not report them.</param>
public sealed record NodeReport(
    string Id, string? ClusterId, long Term, long CommitIndex, bool IsLeader, IReadOnlyList<MemberInfo>? Members)
{
    /// <summary>Creates the report of a response to <c>GET /replication</c>.</summary>
    public static NodeReport From(ReplicationInfo info) =>
        new(info.Id, info.ClusterId, info.Term, info.CommitIndex, info.Role == "leader", info.Members);
}
