namespace KvStore.Client;

/// <summary>The addresses at which a client of the cluster starts to look for its members.</summary>
/// <param name="Nodes"><c>NODES</c>: addresses that each reach one node.</param>
/// <param name="JoinUrls"><c>JOIN</c>: addresses that reach any node, such as that of a load balancer.</param>
public sealed record ClusterSeeds(IReadOnlyList<NodeAddress> Nodes, IReadOnlyList<Uri> JoinUrls)
{
    /// <summary>All addresses, with those of <see cref="Nodes"/> first.</summary>
    public IEnumerable<Uri> Addresses => Nodes.Select(node => node.Address).Concat(JoinUrls);

    /// <summary>Reads <c>NODES</c> and <c>JOIN</c>, of which at least one must be set.</summary>
    public static ClusterSeeds Read(SettingsReader settings)
    {
        var hasOnlyJoin = settings.GetString("JOIN") is not null && settings.GetString("NODES") is null;
        return new ClusterSeeds(hasOnlyJoin ? [] : settings.GetNodes(), settings.GetJoinUrls());
    }
}
