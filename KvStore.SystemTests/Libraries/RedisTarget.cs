namespace KvStore.SystemTests.Libraries;

/// <summary>What a library connects to: the primary endpoint, or the nodes themselves.</summary>
internal sealed record RedisTarget(AppHostCluster Cluster, bool IsPrimaryEndpoint)
{
    /// <summary>The <c>host:port</c> of every node, which clients also use as their sentinels.</summary>
    public string[] NodeAddresses => [.. Cluster.Nodes.Select(node => node.RedisAddress)];

    /// <summary>Returns the <c>host:port</c> of the primary endpoint if that is the target, else of a node.</summary>
    public string GetAddress(NodeEndpoint node) => (IsPrimaryEndpoint ? Cluster.Primary : node).RedisAddress;

    /// <summary>Returns a connection string for StackExchange.Redis.</summary>
    public async Task<string> GetConnectionStringAsync() =>
        IsPrimaryEndpoint ? await Cluster.GetConnectionStringAsync() : Cluster.NodesConnectionString;
}
