namespace Aspire.Hosting.ApplicationModel;

/// <summary>One node of a cluster: a process, and a container where the application is published.</summary>
public sealed class KvStoreNodeResource : ExecutableResource
{
    internal KvStoreNodeResource(string id, KvStoreResource cluster, string folder)
        : base($"{cluster.Prefix}{id}", "dotnet", folder)
    {
        Id = id;
        Cluster = cluster;
    }

    /// <summary>What the other nodes call it.</summary>
    public string Id { get; }

    /// <summary>The cluster that it belongs to.</summary>
    public KvStoreResource Cluster { get; }

    /// <summary>Where it serves HTTP.</summary>
    public EndpointReference HttpEndpoint => new(this, "http");

    /// <summary>Where it serves Redis clients.</summary>
    public EndpointReference RedisEndpoint => new(this, "redis");
}
