namespace Aspire.Hosting.ApplicationModel;

/// <summary>One node of a KvStore cluster: a local process in run mode, and a container in publish mode.</summary>
public sealed class KvStoreNodeResource : ExecutableResource
{
    internal KvStoreNodeResource(string id, KvStoreResource cluster, string workingDirectory)
        : base($"{cluster.Prefix}{id}", "dotnet", workingDirectory)
    {
        Id = id;
        Cluster = cluster;
    }

    /// <summary>The node's ID within the cluster, which is the resource name without the cluster's prefix.</summary>
    public string Id { get; }

    /// <summary>The cluster that the node belongs to.</summary>
    public KvStoreResource Cluster { get; }

    /// <summary>The endpoint of the node's HTTP API.</summary>
    public EndpointReference HttpEndpoint => new(this, "http");

    /// <summary>The endpoint for Redis clients.</summary>
    public EndpointReference RedisEndpoint => new(this, "redis");
}
