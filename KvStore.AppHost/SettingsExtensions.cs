using Microsoft.Extensions.Configuration;

/// <summary>Adds the AppHost's overridable settings and the ports that the README documents.</summary>
internal static class SettingsExtensions
{
    private const int PortsPerShard = 100;

    /// <summary>Adds a parameter that the operator can override, as in <c>--Parameters:write-quorum=2</c>.</summary>
    public static IResourceBuilder<ParameterResource> AddSetting(
        this IDistributedApplicationBuilder builder, string name, object defaultValue, bool isSecret = false)
    {
        // Aspire does not consult the configuration for a parameter that is given a value, so the lookup is done here.
        var value = builder.Configuration[$"Parameters:{name}"]
            ?? builder.Configuration[$"Parameters:{name.Replace('-', '_')}"]
            ?? $"{defaultValue}";
        var parameter = builder.AddParameter(name, value, publishValueAsDefault: !isSecret, isSecret);

        // A run would wait for an empty value to be entered. A manifest, however, cannot have optional parameters.
        return value.Length == 0 && builder.ExecutionContext.IsRunMode ? parameter.AsOptional() : parameter;
    }

    /// <summary>
    /// Assigns consecutive ports to the nodes, and fixed ports to the proxy and the cluster page. Those of
    /// each further shard are 100 higher. Does nothing under <c>Aspire.Hosting.Testing</c>, which randomizes ports.
    /// </summary>
    public static IResourceBuilder<KvStoreResource> WithFixedPorts(
        this IResourceBuilder<KvStoreResource> cluster,
        (int Http, int Redis, int Reader) primaryPorts,
        (int Http, int Redis) nodePorts,
        int pagePort)
    {
        if (cluster.ApplicationBuilder.Configuration.GetValue<bool>("DcpPublisher:RandomizePorts"))
        {
            return cluster;
        }

        foreach (var (shardIndex, shard) in cluster.Resource.Shards.Index())
        {
            var offset = shardIndex * PortsPerShard;
            foreach (var (index, node) in shard.Nodes.Index())
            {
                Expose(node.HttpEndpoint, nodePorts.Http + offset + index);
                Expose(node.RedisEndpoint, nodePorts.Redis + offset + index);
            }

            Expose(shard.HttpEndpoint, primaryPorts.Http + offset);
            Expose(shard.PrimaryEndpoint, primaryPorts.Redis + offset);
            Expose(shard.ReaderEndpoint, primaryPorts.Reader + offset);
        }

        Expose(cluster.Resource.Page.HttpEndpoint, pagePort);
        return cluster;
    }

    private static void Expose(EndpointReference endpoint, int port)
    {
        endpoint.EndpointAnnotation.Port = port;
        endpoint.EndpointAnnotation.IsExternal = true;
    }
}
