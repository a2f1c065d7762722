using KvStore.Tests.Redis;

namespace KvStore.Tests.Integration;

/// <summary>Connects clients to the six nodes, whether they run under the AppHost or in network namespaces.</summary>
internal interface IClusterEndpoints
{
    /// <summary>Returns the base address of a node's HTTP API.</summary>
    Uri GetHttpAddress(string node);

    /// <summary>Creates an HTTP client that can reach every node.</summary>
    HttpClient CreateClient(TimeSpan timeout);

    /// <summary>Opens a Redis connection to a node.</summary>
    Task<RedisClient> ConnectRedisAsync(string node);
}
