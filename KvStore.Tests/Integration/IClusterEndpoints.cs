using KvStore.Tests.Redis;

namespace KvStore.Tests.Integration;

/// <summary>Connects clients to node processes, however those were started.</summary>
internal interface IClusterEndpoints
{
    /// <summary>The nodes that clients currently know of, whether or not they are running or are members.</summary>
    IReadOnlyList<string> NodeIds => Cluster.Nodes;

    /// <summary>Returns the ID of a random node.</summary>
    string PickNode(Random random)
    {
        var nodes = NodeIds;
        return nodes[random.Next(nodes.Count)];
    }

    /// <summary>Returns the base address of a node's HTTP API.</summary>
    Uri GetHttpAddress(string node);

    /// <summary>Creates an HTTP client that can reach every node.</summary>
    HttpClient CreateClient(TimeSpan timeout);

    /// <summary>Opens a Redis connection to a node.</summary>
    Task<RedisClient> ConnectRedisAsync(string node);
}
