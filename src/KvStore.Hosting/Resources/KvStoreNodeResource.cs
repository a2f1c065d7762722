namespace Aspire.Hosting.ApplicationModel;

/// <summary>One node of a KvStore cluster: a local process in run mode, and a container in publish mode.</summary>
[AspireExport(ExposeProperties = true)]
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

    /// <summary>A name that no node of another shard has.</summary>
    internal string QualifiedId => Cluster.IsRoot ? Id : $"{Cluster.ShardName}-{Id}";

    /// <summary>The node's data directory in run mode.</summary>
    internal string DataPath => Path.Combine(Cluster.DataPath, Id);

    /// <summary>Returns the ID of the node at a zero-based position in the cluster.</summary>
    internal static string GetId(int index) => index == 0 ? "leader" : $"follower{index}";

    /// <summary>Returns the ID of the read replica at a zero-based position.</summary>
    internal static string GetReplicaId(int index) => $"replica{index + 1}";

    /// <summary>
    /// Returns the address at which peers reach a node in run mode. It is a service discovery name, because the
    /// cluster's log stores it, and the node's port can be another one in the next run.
    /// </summary>
    internal static string GetPeerUrl(string id) => $"http://{id}";
}
