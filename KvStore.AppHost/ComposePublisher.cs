using Aspire.Hosting.Pipelines;
using KvStore.Hosting;
using Microsoft.Extensions.DependencyInjection;

/// <summary>Adds the pipeline step that writes <c>docker-compose.yaml</c> when the application is published.</summary>
internal static class ComposePublisher
{
    private static readonly string[] BackupVariables =
    [
        "BACKUP_INTERVAL_HOURS", "BACKUP_RETENTION_HOURS", "BACKUP_MAX_LOG_MB", "BACKUP_S3_PATH_STYLE",
        "AWS_ENDPOINT_URL", "AWS_REGION", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN",
        "AZURE_STORAGE_CONNECTION_STRING", "AZURE_TOKEN_CREDENTIALS", "AZURE_CLIENT_ID",
    ];

    /// <summary>
    /// In publish mode, adds the step along with the resources and settings that only containers need. Does nothing in
    /// run mode.
    /// </summary>
    public static void AddComposePublisher(
        this IDistributedApplicationBuilder builder, IResourceBuilder<KvStoreResource> cluster)
    {
        if (builder.ExecutionContext.IsPublishMode)
        {
            AddDashboard(builder, cluster.Resource);
            SetPublicAddresses(builder, cluster.Resource);
            PassThroughBackupVariables(cluster);
            builder.Configuration["KvStore:PublishCompose"] = "false"; // This step replaces that of the package.
            builder.Pipeline.AddStep("publish-compose", WriteFileAsync, requiredBy: WellKnownPipelineSteps.Publish);
        }
    }

    // In run mode the AppHost starts the dashboard. Under Compose the dashboard needs its own container.
    private static void AddDashboard(IDistributedApplicationBuilder builder, KvStoreResource cluster)
    {
        var services = builder.Resources.OfType<ContainerResource>().Select(builder.CreateResourceBuilder).ToArray();

        // The OTLP port can be unauthenticated because it is not published to the host.
        var dashboard = builder.AddContainer("dashboard", "mcr.microsoft.com/dotnet/aspire-dashboard", "17.0")
            .WithHttpEndpoint(port: 18888, targetPort: 18888)
            .WithEndpoint("http", endpoint => endpoint.IsExternal = true)
            .WithHttpEndpoint(port: 18889, targetPort: 18889, name: "otlp")
            .WithEnvironment("DASHBOARD__OTLP__SUPPRESSUNSECUREDMESSAGE", "true");

        // The page generates the dashboard's login token, so that it can print both links once the cluster is ready.
        const string TokenVolume = "dashboard-token";
        const string TokenDirectory = "/dashboard";
        var page = services.Single(service => service.Resource.Name == cluster.Page.Name)
            .WithVolume(TokenVolume, TokenDirectory)
            .WithEnvironment("ASPIRE_DASHBOARD_TOKEN_FILE", $"{TokenDirectory}/Dashboard__Frontend__BrowserToken");
        dashboard.WithVolume(TokenVolume, TokenDirectory)
            .WithEnvironment("ASPIRE_DASHBOARD_FILE_CONFIG_DIRECTORY", TokenDirectory)
            .WithEnvironment("Logging__Console__LogLevel__Default", "Error")
            .WaitFor(page);
        foreach (var service in services)
        {
            service.WithEnvironment("OTEL_EXPORTER_OTLP_ENDPOINT", dashboard.GetEndpoint("otlp"))
                .WithEnvironment("OTEL_SERVICE_NAME", service.Resource.Name);
        }
    }

    // A container cannot discover which host ports its own ports are mapped to, but needs them for redirects and links.
    private static void SetPublicAddresses(IDistributedApplicationBuilder builder, KvStoreResource cluster)
    {
        foreach (var node in cluster.Shards.SelectMany(shard => shard.Nodes))
        {
            SetVariable(node, "PUBLIC_URL", GetUrl(node.HttpEndpoint));
            SetVariable(node, "REDIS_PUBLIC_PORT", GetPort(node.RedisEndpoint));
            if (cluster.Shards.Count > 1)
            {
                var shards = string.Join(',', cluster.Shards.Select(DescribeShard));
                SetVariable(node, "SHARDS", shards); // Compose 1 cannot nest the ports in another variable.
                SetVariable(node, "READER_ADDRESS", $"localhost:{GetPort(node.Cluster.ReaderEndpoint)}");
            }
        }

        SetVariable(cluster.Page, "ASPIRE_DASHBOARD_URL", "http://localhost:${DASHBOARD_PORT:-18888}");
        SetVariable(cluster.Page, "PUBLIC_URL", GetUrl(cluster.Page.HttpEndpoint));
        SetVariable(cluster.Page, "PRIMARY_URL", GetUrl(cluster.HttpEndpoint));
        SetVariable(cluster.Page, "PRIMARY_REDIS_URL", GetUrl(cluster.PrimaryEndpoint));
        SetVariable(cluster.Page, "READER_URL", GetUrl(cluster.ReaderEndpoint));
        SetVariable(cluster.Page, "REDIS_PASSWORD", "${REDIS_PASSWORD:-}");

        // Clients on the host use the mapped ports, and the other shards the service's own.
        static string DescribeShard(KvStoreResource shard, int index) =>
            $"shard{index + 1}=localhost:{GetPort(shard.PrimaryEndpoint)} {GetUrl(shard.HttpEndpoint)} "
            + $"http://{shard.Primary.Name}:{shard.HttpEndpoint.TargetPort}";

        static string GetUrl(EndpointReference endpoint) => $"{endpoint.Scheme}://localhost:{GetPort(endpoint)}";

        static string GetPort(EndpointReference endpoint) =>
            ComposeFileGenerator.GetHostPort(endpoint.Resource, endpoint.EndpointAnnotation);

        void SetVariable(ExecutableResource resource, string name, string value) =>
            builder.CreateResourceBuilder(resource)
                .WithEnvironment(context => context.EnvironmentVariables[name] = new ComposeText(value));
    }

    // In run mode the nodes inherit the AppHost's environment. A container gets only the variables that the file names.
    private static void PassThroughBackupVariables(IResourceBuilder<KvStoreResource> cluster)
    {
        foreach (var name in BackupVariables)
        {
            cluster.WithEnvironment(context => context.EnvironmentVariables[name] = new ComposeText($"${{{name}:-}}"));
        }
    }

    private static async Task WriteFileAsync(PipelineStepContext context)
    {
        var directory = context.Services.GetRequiredService<IPipelineOutputService>().GetOutputDirectory();
        var path = Path.Combine(Directory.CreateDirectory(directory).FullName, "docker-compose.yaml");
        var (yaml, tlsOverlay) = await RepositoryComposeFiles.GenerateAsync(context);
        await File.WriteAllTextAsync(path, yaml, context.CancellationToken);
        await File.WriteAllTextAsync(Path.ChangeExtension(path, "tls.yaml"), tlsOverlay, context.CancellationToken);
        context.Summary.Add("Docker Compose", path);
    }
}
