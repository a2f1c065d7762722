using Microsoft.Extensions.Configuration;

/// <summary>What a person may set, and what the README promises.</summary>
internal static class Settings
{
    /// <summary>Adds a value that a person may set: <c>--Parameters:write-quorum=2</c>.</summary>
    public static IResourceBuilder<ParameterResource> AddSetting(
        this IDistributedApplicationBuilder builder, string name, object standard, bool isSecret = false)
    {
        // A parameter with a default of its own does not ask the configuration.
        var value = builder.Configuration[$"Parameters:{name}"]
            ?? builder.Configuration[$"Parameters:{name.Replace('-', '_')}"];
        return builder.AddParameter(name, value ?? $"{standard}", publishValueAsDefault: !isSecret, isSecret);
    }

    /// <summary>
    /// Gives the nodes ports that follow one another, and the page one; tests take any that are free.
    /// </summary>
    public static IResourceBuilder<KvStoreResource> WithFixedPorts(
        this IResourceBuilder<KvStoreResource> cluster, int node, int redis, int page)
    {
        if (!cluster.ApplicationBuilder.Configuration.GetValue<bool>("DcpPublisher:RandomizePorts"))
        {
            foreach (var (index, resource) in cluster.Resource.Nodes.Index())
            {
                Set(resource.HttpEndpoint, node + index);
                Set(resource.RedisEndpoint, redis + index);
            }

            Set(cluster.Resource.Page.HttpEndpoint, page);
        }

        return cluster;

        static void Set(EndpointReference endpoint, int port)
        {
            endpoint.EndpointAnnotation.Port = port;
            endpoint.EndpointAnnotation.IsExternal = true;
        }
    }
}
