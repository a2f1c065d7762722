using KvStore.Client.Api;
using KvStore.Client.Configuration;

namespace KvStore.Cli.Cluster;

/// <summary>A node's response to <c>GET /replication</c>, and the address at which this machine reached it.</summary>
internal sealed record NodeResponse(Uri Address, ReplicationInfo Info)
{
    public bool IsLeader => Info.Role == NodeStatus.LeaderRole;

    /// <summary>The leader according to this node, or null if it knows of none.</summary>
    public string? LeaderId => IsLeader ? Info.Id : Info.Leader;

    /// <summary>The other members as this node sees them. A leader and a follower list them differently.</summary>
    public IEnumerable<OtherNodeInfo> Peers => Info.Followers?.Select(ToPeer) ?? Info.Nodes ?? [];

    /// <summary>The members as this node knows them. In an earlier release, they are the node and its peers.</summary>
    public IReadOnlyList<MemberInfo> Members => Info.Members ??
    [
        new(Info.Id, Url: null, MemberInfo.Voter),
        .. Peers.Select(peer => new MemberInfo(peer.Id, Url: null, MemberInfo.Voter)),
    ];

    /// <summary>Whether the node is a voter. A removed node may still list itself, but it has no peers.</summary>
    public bool IsVoter => FindMember(Info.Id)?.Role == MemberInfo.Voter && (IsLeader || Peers.Any());

    public MemberInfo? FindMember(string id) => Members.FirstOrDefault(member => member.Id == id);

    /// <summary>
    /// Returns where to look for the other members: the address that each advertises to clients or, if this node has no
    /// such address, the one that the nodes use.
    /// </summary>
    public IEnumerable<NodeAddress> GetAddresses() =>
        from member in Members
        let url = Peers.FirstOrDefault(peer => peer.Id == member.Id)?.Address ?? member.Url
        where member.Id != Info.Id && Uri.IsWellFormedUriString(url, UriKind.Absolute)
        select new NodeAddress(member.Id, new Uri(url));

    private static OtherNodeInfo ToPeer(FollowerInfo follower) =>
        new(follower.Id, follower.Address, follower.State != NodeStatus.UnreachableState, follower.Cause);
}
