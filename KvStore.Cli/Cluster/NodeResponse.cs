using KvStore.ServiceDefaults.Cluster;

namespace KvStore.Cli.Cluster;

/// <summary>A node's response to <c>GET /replication</c>, and the address at which this machine reached it.</summary>
internal sealed record NodeResponse(Uri Address, ReplicationInfo Info)
{
    public bool IsLeader => Info.Role == NodeStatus.LeaderRole;

    /// <summary>The leader according to this node, or null if it knows of none.</summary>
    public string? LeaderId => IsLeader ? Info.Id : Info.Leader;

    /// <summary>The other members as this node sees them. A leader and a follower list them differently.</summary>
    public IEnumerable<OtherNodeInfo> Peers => Info.Followers?.Select(ToPeer) ?? Info.Nodes ?? [];

    private static OtherNodeInfo ToPeer(FollowerInfo follower) =>
        new(follower.Id, follower.Address, follower.State != NodeStatus.UnreachableState, follower.Cause);
}
