using System.Text.RegularExpressions;
using Microsoft.Extensions.Configuration;

/// <summary>Adds the AppHost's overridable settings and the ports that the README documents.</summary>
internal static partial class SettingsExtensions
{
    private const int PortsPerShard = 100;

    /// <summary>Adds a parameter that the operator can override, as in <c>--Parameters:write-quorum=2</c>.</summary>
    public static IResourceBuilder<ParameterResource> AddSetting(
        this IDistributedApplicationBuilder builder, string name, object defaultValue, bool isSecret = false)
    {
        // Aspire does not consult the configuration for a parameter that is given a value, so the lookup is done here.
        // The parameter replaces the variable that the nodes would inherit, so a run must not drop REDIS_PASSWORD.
        // But an operator's shell can have the BACKUP_URL of production, which a development run must not write to.
        var usesVariable = builder.ExecutionContext.IsRunMode && name != "backup-url";
        var variable = name.Replace('-', '_');
        var value = builder.Configuration[$"Parameters:{name}"]
            ?? builder.Configuration[$"Parameters:{variable}"]
            ?? (usesVariable ? builder.Configuration.GetKvStoreSetting(variable) : null)
            ?? $"{defaultValue}";
        var parameter = builder.AddParameter(name, value, publishValueAsDefault: !isSecret, isSecret);

        // A run would wait for an empty value to be entered. A manifest, however, cannot have optional parameters.
        return value.Length == 0 && builder.ExecutionContext.IsRunMode ? parameter.AsOptional() : parameter;
    }

    /// <summary>Refuses an argument that nothing reads. The host would accept any name.</summary>
    /// <param name="options">The AppHost's own options, such as <c>Followers</c>.</param>
    public static void RejectUnusedArguments(
        this IDistributedApplicationBuilder builder, string[] args, params string[] options)
    {
        var parameters = builder.Resources.OfType<ParameterResource>().Select(parameter => parameter.Name);
        string[] documented = [.. options, .. parameters.Select(name => $"Parameters:{name}")];
        var known = documented.Concat(documented.Select(name => name.Replace('-', '_')))
            .ToHashSet(StringComparer.OrdinalIgnoreCase);
        var unused = args.Where(argument => argument.StartsWith("--", StringComparison.Ordinal))
            .Select(argument => argument[2..].Split('=')[0])
            .FirstOrDefault(name => !known.Contains(name) && IsOurs(name));
        if (unused is not null)
        {
            throw new DistributedApplicationException(
                $"--{unused} is not an option of the AppHost, which has --{string.Join(", --", documented)}. "
                + "Set any other setting of the nodes as an environment variable.");
        }

        // To publish, Aspire adds options of its own.
        bool IsOurs(string name) => name.StartsWith("Param", StringComparison.OrdinalIgnoreCase)
            || (builder.ExecutionContext.IsRunMode && !HostOption().IsMatch(name));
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

    [GeneratedRegex(
        ":|^(ASPIRE|ASPNETCORE|DOTNET|OTEL)_|^(environment|applicationName|contentRoot|operation|log-level|dcp-.+)$",
        RegexOptions.IgnoreCase)]
    private static partial Regex HostOption();

    private static void Expose(EndpointReference endpoint, int port)
    {
        endpoint.EndpointAnnotation.Port = port;
        endpoint.EndpointAnnotation.IsExternal = true;
    }
}
