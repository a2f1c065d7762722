namespace KvStore.SystemTests.Libraries;

/// <summary>What a library connects to: the primary endpoint, or the nodes themselves.</summary>
internal sealed record RedisTarget(AppHostCluster Cluster, bool IsPrimaryEndpoint)
{
    /// <summary>The <c>host:port</c> of every node, which clients also use as their sentinels.</summary>
    public string[] NodeAddresses => [.. Cluster.Nodes.Select(node => node.RedisAddress)];

    /// <summary>Returns the <c>host:port</c> of the primary endpoint if that is the target, else of a node.</summary>
    public string GetAddress(NodeEndpoint node) => (IsPrimaryEndpoint ? Cluster.Primary : node).RedisAddress;

    /// <summary>
    /// Sends the first search command after a failover. A client of the nodes themselves has to retry it, because it
    /// sends such commands to a follower until it is connected to the new leader.
    /// </summary>
    public Task<T> WriteAfterFailoverAsync<T>(Func<Task<T>> write) =>
        IsPrimaryEndpoint ? write() : Eventually.SucceedsAsync(write);

    /// <summary>Returns a connection string for StackExchange.Redis.</summary>
    public async Task<string> GetConnectionStringAsync() =>
        IsPrimaryEndpoint ? await Cluster.GetConnectionStringAsync() : Cluster.NodesConnectionString;
}
