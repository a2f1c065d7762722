using System.Text.RegularExpressions;
using Aspire.Hosting.Pipelines;
using Microsoft.Extensions.DependencyInjection;
using YamlDotNet.RepresentationModel;
using YamlDotNet.Serialization;

/// <summary>
/// Writes <c>docker-compose.yaml</c> when the application is published. Whoever runs it may set a variable, such as
/// <c>WRITE_QUORUM</c> or <c>LEADER_PORT</c>, and need not.
/// </summary>
internal static partial class Compose
{
    private const string Header = """
        # Published from KvStore.AppHost: change what is said there, and not this file. The command that makes it anew:
        #   dotnet run --project KvStore.AppHost -- --operation publish --step publish --output-path OUT


        """;

    /// <summary>
    /// Adds the step to Aspire's own pipeline, and what the containers need that processes here do not.
    /// </summary>
    public static void AddComposeFile(
        this IDistributedApplicationBuilder builder, IResourceBuilder<KvStoreResource> cluster)
    {
        if (builder.ExecutionContext.IsPublishMode)
        {
            builder.AddDashboard();
            cluster.WithOutsideAddresses();
            builder.AddPublishStep();
        }
    }

    // `dotnet run` has a dashboard of its own.
    private static void AddDashboard(this IDistributedApplicationBuilder builder)
    {
        var services = builder.Resources.OfType<ContainerResource>().Select(builder.CreateResourceBuilder).ToArray();
        var dashboard = builder.AddContainer("dashboard", "mcr.microsoft.com/dotnet/aspire-dashboard", "13.6")
            .WithHttpEndpoint(port: 18888, targetPort: 18888)
            .WithEndpoint("http", endpoint => endpoint.IsExternal = true)
            .WithHttpEndpoint(port: 18889, targetPort: 18889, name: "otlp")
            // Only the other containers reach that port.
            .WithEnvironment("DASHBOARD__OTLP__SUPPRESSUNSECUREDMESSAGE", "true");
        foreach (var service in services)
        {
            service.WithEnvironment("OTEL_EXPORTER_OTLP_ENDPOINT", dashboard.GetEndpoint("otlp"))
                .WithEnvironment("OTEL_SERVICE_NAME", service.Resource.Name);
        }
    }

    // A container does not know where its ports are found from outside.
    private static void WithOutsideAddresses(this IResourceBuilder<KvStoreResource> cluster)
    {
        foreach (var node in cluster.Resource.Nodes)
        {
            Set(node, "PUBLIC_URL", $"http://localhost:{PortOf(node.HttpEndpoint)}");
            Set(node, "REDIS_PUBLIC_PORT", PortOf(node.RedisEndpoint));
        }

        Set(cluster.Resource.Page, "ASPIRE_DASHBOARD_URL", "http://localhost:${DASHBOARD_PORT:-18888}");

        void Set(ExecutableResource program, string name, string value) =>
            cluster.ApplicationBuilder.CreateResourceBuilder(program).WithEnvironment(name, value);
    }

    private static void AddPublishStep(this IDistributedApplicationBuilder builder) =>
        builder.Pipeline.AddStep("publish-compose", async context =>
        {
            Environment.ExitCode = 1; // `dotnet run` would end with 0 after a step that throws.
            var folder = context.Services.GetRequiredService<IPipelineOutputService>().GetOutputDirectory();
            var path = Path.Combine(Directory.CreateDirectory(folder).FullName, "docker-compose.yaml");
            await File.WriteAllTextAsync(path, Header + await DescribeAsync(context), context.CancellationToken);
            context.Summary.Add("Docker Compose", path);
            Environment.ExitCode = 0;
        }, requiredBy: WellKnownPipelineSteps.Publish);

    // A port that whoever runs the containers may choose, such as ${LEADER_PORT:-8000}.
    private static string PortOf(EndpointReference endpoint) =>
        PortOf(endpoint.Resource.Name, endpoint.EndpointAnnotation);

    private static string PortOf(string resource, EndpointAnnotation endpoint) =>
        $"${{{resource}{(endpoint.Name == "http" ? null : $"_{endpoint.Name}")}_PORT:-{endpoint.Port}}}"
            .ToUpperInvariant();

    private static async Task<string> DescribeAsync(PipelineStepContext context)
    {
        var services = new Dictionary<string, object>();
        foreach (var resource in context.Model.Resources.OfType<IResourceWithEndpoints>())
        {
            var configuration = await ExecutionConfigurationBuilder.Create(resource).WithEnvironmentVariablesConfig()
                .BuildAsync(context.ExecutionContext, context.Logger, context.CancellationToken);
            services[resource.Name] = Service(resource, configuration.EnvironmentVariables.ToDictionary(
                variable => variable.Key, variable => Resolve(context.Model, variable.Value)));
        }

        string[] nodes = [.. context.Model.Resources.Where(IsNode).Select(node => node.Name)];
        var volumes = context.Model.Resources.SelectMany(VolumesOf).Select(volume => volume.Source!).Distinct()
            .ToDictionary(name => name, _ => new { });
        var file = Parse(new SerializerBuilder().WithQuotingNecessaryStrings().DisableAliases()
            .ConfigureDefaultValuesHandling(DefaultValuesHandling.OmitNull)
            .Build()
            .Serialize(new { services, volumes }));
        var nodeServices = nodes.Select(name => (YamlMappingNode)file["services"][name]).ToArray();
        var environment =
            TakeCommon("node-environment", [.. nodeServices.Select(node => (YamlMappingNode)node["environment"])]);
        var common = TakeCommon("node", nodeServices);
        var shared = new YamlMappingNode { { "x-node-environment", environment }, { "x-node", common } };
        return Print(new YamlMappingNode(shared.Concat(file)));
    }

    private static bool IsNode(IResource resource) => ProjectOf(resource) == "KvStore.Node";

    // What came with the package is built from its source here.
    private static string? ProjectOf(IResource resource) =>
        !resource.TryGetLastAnnotation<DockerfileBuildAnnotation>(out var image) ? null
            : image.Stage == "node" ? "KvStore.Node" : "KvStore.Web";

    private static IEnumerable<ContainerMountAnnotation> VolumesOf(IResource resource) =>
        resource.Annotations.OfType<ContainerMountAnnotation>();

    private static object Service(IResourceWithEndpoints resource, Dictionary<string, string> environment)
    {
        var project = ProjectOf(resource);
        var name = project?.Replace('.', '-').ToLowerInvariant();
        return new
        {
            image = name is null
                ? resource.TryGetContainerImageName(out var image) ? image : null
                : $"${{{Variable(name)}_IMAGE:-{name}}}",
            build = project is null ? null : new { context = ".", dockerfile = $"{project}/Dockerfile" },
            environment,
            ports = resource.Annotations
                .OfType<EndpointAnnotation>()
                .Where(endpoint => endpoint.IsExternal)
                .Select(endpoint =>
                    $"${{BIND_ADDRESS:-127.0.0.1}}:{PortOf(resource.Name, endpoint)}:{endpoint.TargetPort}").ToArray(),
            volumes = project is null
                ? null
                : VolumesOf(resource).Select(volume => $"{volume.Source}:{volume.Target}").ToArray(),
            healthcheck = project is null ? null : new
            {
                test = new[] { "CMD", "dotnet", $"/app/{project}.dll", "--health-check" },
                interval = "5s",
                timeout = "10s",
                retries = 3,
                start_period = "120s",
            },
            user = "1654",
            read_only = true,
            tmpfs = new[] { "/tmp" },
            cap_drop = new[] { "ALL" },
            security_opt = new[] { "no-new-privileges:true" },
            restart = "unless-stopped",
            // Above the write timeout and five seconds.
            stop_grace_period = IsNode(resource) ? "${STOP_GRACE_PERIOD:-20s}" : null,
            deploy = new { resources = new { limits = new { memory = "${MEMORY_LIMIT:-1G}" } } },
        };
    }

    // In publish mode a value that is known only later stands in the text as {write-quorum.value} or
    // {leader.bindings.http.url}.
    private static string Resolve(DistributedApplicationModel model, string text) =>
        Expression().Replace(text, match => Resolve(model, match));

    private static string Resolve(DistributedApplicationModel model, Match match)
    {
        var resource = model.Resources.Single(resource => resource.Name == match.Groups["resource"].Value);
        if (resource is ParameterResource parameter)
        {
            return $"${{{Variable(parameter.Name)}:-{(parameter.Secret ? null : parameter.Default?.GetDefaultValue())}}}";
        }

        if (resource is IResourceWithConnectionString connection)
        {
            return Resolve(model, connection.ConnectionStringExpression.ValueExpression);
        }

        var endpoint =
            resource.Annotations.OfType<EndpointAnnotation>().Single(end => end.Name == match.Groups["endpoint"].Value);
        return match.Groups["property"].Value switch
        {
            "url" => $"{endpoint.UriScheme}://{resource.Name}:{endpoint.TargetPort}",
            "host" => resource.Name,
            _ => $"{endpoint.TargetPort}",
        };
    }

    private static string Variable(string name) => name.Replace('-', '_').ToUpperInvariant();

    // What all have in common stands once, under an anchor that each refers to.
    private static YamlMappingNode TakeCommon(string anchor, YamlMappingNode[] nodes)
    {
        var common =
            new YamlMappingNode(nodes[0].Where(pair => nodes.All(node => node.Contains(pair)))) { Anchor = anchor };
        foreach (var node in nodes)
        {
            var own = node.Where(pair => !common.Children.ContainsKey(pair.Key)).ToArray();
            node.Children.Clear();
            node.Add("<<", common);
            Array.ForEach(own, pair => node.Add(pair.Key, pair.Value));
        }

        return common;
    }

    private static YamlMappingNode Parse(string text)
    {
        var yaml = new YamlStream();
        yaml.Load(new StringReader(text));
        return (YamlMappingNode)yaml.Documents[0].RootNode;
    }

    private static string Print(YamlMappingNode root)
    {
        using var text = new StringWriter { NewLine = "\n" };
        new YamlStream(new YamlDocument(root)).Save(text, assignAnchors: false);
        return text.ToString().Replace("...\n", "", StringComparison.Ordinal);
    }

    [GeneratedRegex(
        @"\{(?<resource>[\w-]+)(\.bindings\.(?<endpoint>[\w-]+))?\.(?<property>value|connectionString|url|host|port|targetPort)\}")]
    private static partial Regex Expression();
}
