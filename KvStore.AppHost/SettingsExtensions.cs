using Microsoft.Extensions.Configuration;

/// <summary>Adds the AppHost's overridable settings and the ports that the README documents.</summary>
internal static class SettingsExtensions
{
    /// <summary>Adds a parameter that the operator can override, as in <c>--Parameters:write-quorum=2</c>.</summary>
    public static IResourceBuilder<ParameterResource> AddSetting(
        this IDistributedApplicationBuilder builder, string name, object defaultValue, bool isSecret = false)
    {
        // Aspire does not consult the configuration for a parameter that is given a value, so the lookup is done here.
        var value = builder.Configuration[$"Parameters:{name}"]
            ?? builder.Configuration[$"Parameters:{name.Replace('-', '_')}"]
            ?? $"{defaultValue}";
        return builder.AddParameter(name, value, publishValueAsDefault: !isSecret, isSecret);
    }

    /// <summary>
    /// Assigns consecutive ports to the nodes, and fixed ports to the primary endpoint and the cluster page. Does
    /// nothing under <c>Aspire.Hosting.Testing</c>, which randomizes ports.
    /// </summary>
    public static IResourceBuilder<KvStoreResource> WithFixedPorts(
        this IResourceBuilder<KvStoreResource> cluster,
        (int Http, int Redis) primaryPorts,
        (int Http, int Redis) firstNodePorts,
        int pagePort)
    {
        if (cluster.ApplicationBuilder.Configuration.GetValue<bool>("DcpPublisher:RandomizePorts"))
        {
            return cluster;
        }

        foreach (var (index, node) in cluster.Resource.Nodes.Index())
        {
            Expose(node.HttpEndpoint, firstNodePorts.Http + index);
            Expose(node.RedisEndpoint, firstNodePorts.Redis + index);
        }

        Expose(cluster.Resource.Primary.HttpEndpoint, primaryPorts.Http);
        Expose(cluster.Resource.Primary.RedisEndpoint, primaryPorts.Redis);
        Expose(cluster.Resource.Page.HttpEndpoint, pagePort);
        return cluster;
    }

    private static void Expose(EndpointReference endpoint, int port)
    {
        endpoint.EndpointAnnotation.Port = port;
        endpoint.EndpointAnnotation.IsExternal = true;
    }
}
