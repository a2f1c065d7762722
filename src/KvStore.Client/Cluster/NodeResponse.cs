namespace KvStore.Client;

/// <summary>A node's response to <c>GET /replication</c>, and the address at which this machine reached it.</summary>
/// <param name="Address">Where the node responded.</param>
/// <param name="Info">What it reported.</param>
public sealed record NodeResponse(Uri Address, ReplicationInfo Info)
{
    /// <summary>Whether the node claims to lead. A deposed leader keeps its claim for a moment.</summary>
    public bool IsLeader => Info.Role == "leader";

    /// <summary>The leader according to this node, or null if it knows of none.</summary>
    public string? LeaderId => IsLeader ? Info.Id : Info.Leader;

    /// <summary>The other members as this node sees them. A leader and a follower list them differently.</summary>
    public IEnumerable<OtherNodeInfo> Peers => Info.Followers?.Select(ToPeer) ?? Info.Nodes ?? [];

    /// <summary>Whether the node is a voter. A removed node may still list itself, but it has no peers.</summary>
    public bool IsVoter => FindMember(Info.Id)?.Role == MemberInfo.Voter && (IsLeader || Peers.Any());

    /// <summary>Asks addresses for their status at once, and returns the responses of those that gave one.</summary>
    public static async Task<IReadOnlyList<NodeResponse>> PollAsync(
        NodeClient client, IEnumerable<Uri> addresses, CancellationToken cancellationToken)
    {
        var polls = await Task.WhenAll(addresses.Select(address => TryPollAsync(client, address, cancellationToken)));
        return [.. polls.Select(poll => poll.Response).OfType<NodeResponse>()];
    }

    /// <summary>
    /// Returns the response whose members are the most recent: that of the latest leader, of one of its followers, or
    /// else of the node that has committed most. Returns null if there are no responses.
    /// </summary>
    public static NodeResponse? FindBestInformed(IEnumerable<NodeResponse> responses) =>
        responses.MaxBy(node => (node.LeaderId is not null, node.Info.Term, node.IsLeader, node.Info.CommitIndex));

    /// <summary>Returns the first cluster that no other has been recovered from; null if no node has one.</summary>
    public static string? FindClusterId(IReadOnlyList<NodeResponse> responses) => responses
        .Select(response => response.Info.ClusterId)
        .Except(responses.SelectMany(response => response.Info.FormerClusterIds ?? []))
        .FirstOrDefault(id => id is not null);

    /// <summary>Returns a member as this node knows it, or null if it knows of none with that ID.</summary>
    public MemberInfo? FindMember(string id) => Info.Members.FirstOrDefault(member => member.Id == id);

    /// <summary>
    /// Returns where to look for the other members: the address that each advertises to clients or, if this node has no
    /// such address, the one that the nodes use.
    /// </summary>
    public IEnumerable<NodeAddress> GetAddresses() =>
        from member in Info.Members
        let url = NodeAddress.ParseUrl(Peers.FirstOrDefault(peer => peer.Id == member.Id)?.Address ?? member.Url)
        where member.Id != Info.Id && url is not null
        select new NodeAddress(member.Id, url);

    /// <summary>
    /// Returns whether this node is a certain member. A removed node may still run after another has taken its ID, but
    /// it has no leader, and does not list itself at the new URL.
    /// </summary>
    internal bool IsFrom(MemberInfo member) => Info.Id == member.Id
        && (member.Url is null || LeaderId is not null || (FindMember(member.Id)?.Url ?? member.Url) == member.Url);

    /// <summary>Asks one address for its status, and returns either the response or why there is none.</summary>
    internal static async Task<(NodeResponse? Response, string? Error)> TryPollAsync(
        NodeClient client, Uri address, CancellationToken cancellationToken)
    {
        try
        {
            var info = await client.GetReplicationAsync(address, isLoadBalancer: false, cancellationToken);
            client.Guard.Observe(info.Members);
            return (new NodeResponse(address, info), null);
        }
        catch (NodeException e)
        {
            // The message of an error response does not name the node.
            var origin = address.GetLeftPart(UriPartial.Authority);
            return (null, e.StatusCode is null ? e.Message : $"{origin} responded: {e.Message}");
        }
    }

    private static OtherNodeInfo ToPeer(FollowerInfo follower) =>
        new(follower.Id, follower.Address, follower.State != "unreachable", follower.Cause);
}
