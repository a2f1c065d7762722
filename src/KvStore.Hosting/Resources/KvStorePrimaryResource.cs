namespace Aspire.Hosting.ApplicationModel;

/// <summary>
/// The primary endpoint of a KvStore cluster: a stateless proxy that relays Redis connections and HTTP requests to
/// whichever node is the leader. It also serves the reader endpoint.
/// </summary>
[AspireExport(ExposeProperties = true)]
public sealed class KvStorePrimaryResource : ExecutableResource
{
    internal KvStorePrimaryResource(KvStoreResource cluster, string workingDirectory)
        : base($"{cluster.Prefix}primary", "dotnet", workingDirectory)
    {
    }

    /// <summary>The endpoint that reaches the leader's HTTP API.</summary>
    public EndpointReference HttpEndpoint => new(this, "http");

    /// <summary>The endpoint that reaches the leader's Redis listener.</summary>
    public EndpointReference RedisEndpoint => new(this, "redis");

    /// <summary>The endpoint that spreads Redis connections over the followers, for linearizable reads.</summary>
    public EndpointReference ReaderEndpoint => new(this, "reader");
}
