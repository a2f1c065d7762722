using KvStore.Tests.Redis;

namespace KvStore.Tests.Integration;

/// <summary>How clients reach the six nodes, wherever those run.</summary>
internal interface IClusterEndpoints
{
    /// <summary>Where a node answers HTTP.</summary>
    Uri GetHttpAddress(string node);

    /// <summary>A client of the nodes, which waits so long for an answer.</summary>
    HttpClient CreateClient(TimeSpan limit);

    /// <summary>A Redis client of a node.</summary>
    Task<RedisClient> ConnectRedisAsync(string node);
}
