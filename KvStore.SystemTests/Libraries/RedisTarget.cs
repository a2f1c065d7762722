using KvStore.Tests.Integration;

namespace KvStore.SystemTests.Libraries;

/// <summary>What a library connects to: the primary endpoint, or the nodes themselves.</summary>
internal sealed record RedisTarget(Cluster Cluster, bool IsPrimaryEndpoint)
{
    /// <summary>The <c>host:port</c> of every node, which clients also use as their sentinels.</summary>
    public string[] NodeAddresses => [.. Cluster.Nodes.Select(node => Cluster.GetRedisAddress(node).Authority)];

    /// <summary>Returns the <c>host:port</c> of the primary endpoint if that is the target, else of a node.</summary>
    public string GetAddress(string node) =>
        Cluster.GetRedisAddress(IsPrimaryEndpoint ? Cluster.Primary : node).Authority;

    /// <summary>Returns a connection string for StackExchange.Redis.</summary>
    public async Task<string> GetConnectionStringAsync() =>
        IsPrimaryEndpoint ? await Cluster.GetRedisConnectionStringAsync() : Cluster.GetNodesConnectionString();
}
