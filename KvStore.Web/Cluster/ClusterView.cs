namespace KvStore.Web.Cluster;

/// <summary>One node as it answers for itself.</summary>
/// <param name="Index">Its place in <c>NODES</c>, and its colour.</param>
/// <param name="Name">Its name there.</param>
/// <param name="Address">Where this page reaches it.</param>
/// <param name="Says">Its newest answer; null while it does not answer.</param>
/// <param name="Writes">What it says of the writes that it has led; null when it does not lead.</param>
/// <param name="Error">Why it does not answer now, in a sentence; null when it does.</param>
public sealed record NodeView(
    int Index,
    string Name,
    Uri Address,
    ReplicationInfo? Says = null,
    WriteStatisticsInfo? Writes = null,
    string? Error = null)
{
    /// <summary>Whether it believes that it leads.</summary>
    public bool Leads => Says?.Role == "leader";
}

/// <summary>What is known of the cluster at one moment.</summary>
/// <param name="Nodes">All nodes, in the order of <c>NODES</c>.</param>
public sealed record ClusterView(IReadOnlyList<NodeView> Nodes)
{
    /// <summary>
    /// Who leads: of those that believe it, the one with the highest term (ONE LEADER). Null when nobody does.
    /// </summary>
    public NodeView? Leader { get; } = Nodes.Where(node => node.Leads).MaxBy(node => node.Says!.Term);

    /// <summary>The other nodes that hear a node as their leader.</summary>
    public IEnumerable<NodeView> FollowersOf(NodeView leader) =>
        Nodes.Where(node => !node.Leads && node.Says?.Leader == leader.Name);

    /// <summary>A node as the leader sees it; null when nobody leads, and for the leader.</summary>
    public FollowerInfo? StatusOf(NodeView follower) =>
        Leader?.Says!.Followers?.FirstOrDefault(status => status.Id == follower.Name);

    /// <summary>
    /// Where a browser reaches a node, as another one tells that is connected to it; null when none is.
    /// </summary>
    public string? UrlOf(NodeView node) => StatusOf(node) is { State: not "unreachable" } status ? status.Address
        : Nodes.SelectMany(other => other.Says?.Nodes ?? [])
            .FirstOrDefault(other => other.Id == node.Name && other.Connected)?.Address;
}
