using System.Reflection;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace KvStore.Hosting;

/// <summary>
/// The programs of a cluster: processes here, and containers where the application is published. No proxy stands before
/// them, so that a killed node refuses connections at once.
/// </summary>
internal static class ClusterResourceExtensions
{
    private const string SecretFolder = "/secret"; // Of containers, as all that follows.
    private const string DataFolder = "/data";
    private const int NodePort = 8080;
    private const int RedisPort = 6379;
    private const int PagePort = 8010;

    private static readonly Lazy<string> ProgramsFolder = new(FindPrograms);

    /// <summary>Adds one node.</summary>
    public static void AddNode(this IResourceBuilder<KvStoreResource> cluster, string id)
    {
        var isPublished = cluster.ApplicationBuilder.ExecutionContext.IsPublishMode;
        var node = new KvStoreNodeResource(id, cluster.Resource, ProgramsFolder.Value);
        cluster.Resource.AllNodes.Add(node);
        cluster.AddProgram(node, "KvStore.Node", NodePort, "node")
            .WithEndpoint(
                targetPort: isPublished ? RedisPort : null,
                scheme: "redis",
                name: "redis",
                env: "REDIS_PORT",
                isProxied: false)
            .WithIconName("Database")
            .WithHealthCheck(CheckOf(node))
            .WithNodeCommands()
            .WithArgs(async context =>
            {
                foreach (var arguments in cluster.Resource.Annotations.OfType<CommandLineArgsCallbackAnnotation>())
                {
                    await arguments.Callback(context);
                }
            })
            .WithEnvironment(async context =>
            {
                context.EnvironmentVariables["NODE_ID"] = id;
                context.EnvironmentVariables["DATA_DIR"] = isPublished
                    ? $"{DataFolder}/{id}"
                    : Path.Combine(cluster.Resource.DataPath, id);
                context.EnvironmentVariables["PUBLIC_URL"] = node.HttpEndpoint;
                context.EnvironmentVariables["REDIS_PASSWORD"] = cluster.Resource.PasswordParameter;
                foreach (var variables in cluster.Resource.Annotations.OfType<EnvironmentCallbackAnnotation>())
                {
                    await variables.Callback(context);
                }
            })
            .PublishAsDockerFile(container => container.WithVolume($"{node.Name}-data", DataFolder));
    }

    /// <summary>
    /// As with Aspire's own Redis, clients have TLS when the computer trusts the developer certificate, or the cluster
    /// was given another one.
    /// </summary>
    public static IResourceBuilder<KvStoreResource> WithCertificate(this IResourceBuilder<KvStoreResource> cluster) =>
        cluster.ApplicationBuilder.ExecutionContext.IsPublishMode ? cluster : cluster.SubscribeHttpsEndpointsUpdate(_ =>
        {
            foreach (var node in cluster.Resource.Nodes.Select(cluster.ApplicationBuilder.CreateResourceBuilder))
            {
                if (cluster.Resource.TryGetLastAnnotation<HttpsCertificateAnnotation>(out var own))
                {
                    node.WithAnnotation(own, ResourceAnnotationMutationBehavior.Replace);
                }

                node.WithEndpoint("redis", endpoint => (endpoint.UriScheme, endpoint.TlsEnabled) = ("rediss", true))
                    .WithHttpsCertificateConfiguration(context =>
                    {
                        context.EnvironmentVariables["TLS_CERT_FILE"] = context.CertificatePath;
                        context.EnvironmentVariables["TLS_KEY_FILE"] = context.KeyPath;
                        return Task.CompletedTask;
                    });
            }
        });

    /// <summary>Adds the page that shows the cluster live.</summary>
    public static void AddPage(this IResourceBuilder<KvStoreResource> cluster)
    {
        var builder = cluster.ApplicationBuilder;
        var dashboard = builder.ExecutionContext.IsPublishMode
            ? null
            : builder.Configuration["ASPNETCORE_URLS"]?.Split(';')[0];
        var token = builder.AddSecret($"{cluster.Resource.Prefix}web-token");
        var page = cluster.Resource.Page = new(cluster.Resource, token, ProgramsFolder.Value);
        cluster.AddProgram(page, "KvStore.Web", PagePort, "web")
            .WithIconName("WindowDatabase")
            .WithHttpHealthCheck("/alive")
            .WithPageCommands()
            .WithEnvironment("ASPIRE_DASHBOARD_URL", dashboard ?? "")
            .WithEnvironment(context => context.EnvironmentVariables["WEB_TOKEN"] = token)
            .OnResourceReady(ShowPageAsync);

        async Task ShowPageAsync(KvStorePageResource _, ResourceReadyEvent ready, CancellationToken cancellationToken)
        {
            var link = await page.LoginLink.GetValueAsync(cancellationToken);
            ready.Services.GetRequiredService<ILogger<DistributedApplication>>()
                .LogInformation("The cluster, live: {Link}", link);
            await ready.Services.GetRequiredService<ResourceNotificationService>()
                .PublishUpdateAsync(cluster.Resource, state => state with
                {
                    Urls =
                    [
                        new("page", page.HttpEndpoint.Url, IsInternal: false)
                        {
                            DisplayProperties = new("The cluster, live")
                        }
                    ],
                });
        }
    }

    /// <summary>
    /// Adds a secret that is made at the first start and kept among the user secrets, unless it is set.
    /// </summary>
    public static ParameterResource AddSecret(this IDistributedApplicationBuilder builder, string name) => builder
        .AddParameter(
            name,
            new GenerateParameterDefault { MinLength = 32, Special = false },
            secret: true,
            persist: true).Resource;

    /// <summary>Adds the checks of the cluster and of the nodes that it has when the application is built.</summary>
    public static void AddHealthChecks(this KvStoreResource cluster, IServiceCollection services) =>
        services.AddHealthChecks().Services.Configure<HealthCheckServiceOptions>(options =>
        {
            options.Registrations.Add(
                new(CheckOf(cluster), new ClusterHealthCheck(cluster), failureStatus: null, tags: null));
            foreach (var node in cluster.Nodes)
            {
                options.Registrations.Add(
                    new(CheckOf(node), new NodeHealthCheck(node), failureStatus: null, tags: null));
            }
        });

    /// <summary>The name of a resource's health check.</summary>
    public static string CheckOf(IResource resource) => $"{resource.Name}_check";

    private static IResourceBuilder<T> AddProgram<T>(
        this IResourceBuilder<KvStoreResource> cluster, T program, string name, int containerPort, string image)
        where T : ExecutableResource
    {
        var isPublished = cluster.ApplicationBuilder.ExecutionContext.IsPublishMode;
        return cluster.ApplicationBuilder.AddResource(program)
            .WithParentRelationship(cluster) // As an IResourceWithParent it would be as unhealthy as the cluster.
            .WithArgs($"{name}.dll")
            .WithHttpEndpoint(targetPort: isPublished ? containerPort : null, isProxied: false)
            .WithOtlpExporter()
            .WithEnvironment(context =>
            {
                // Set here, they draw no arrows from each node to all others.
                context.EnvironmentVariables["NODES"] = cluster.Resource.Addresses;
                context.EnvironmentVariables["CLUSTER_SECRET"] = cluster.Resource.SecretParameter;
                // The dashboard may start later.
                context.EnvironmentVariables["OTEL_DOTNET_EXPERIMENTAL_OTLP_RETRY"] = "in_memory";
                var port = new EndpointReference(program, "http").Property(EndpointProperty.TargetPort);
                context.EnvironmentVariables[isPublished ? "HTTP_PORTS" : "ASPNETCORE_URLS"] =
                    isPublished ? port : ReferenceExpression.Create($"http://localhost:{port}");
            })
            .PublishAsDockerFile(container => container
                .WithDockerfile(Path.GetDirectoryName(program.WorkingDirectory)!, stage: image)
                .WithVolume($"{cluster.Resource.Prefix}cluster-secret", SecretFolder)
                .WithEnvironment("CLUSTER_SECRET_FILE", $"{SecretFolder}/cluster-secret")
                .WithEnvironment("ASPNETCORE_FORWARDEDHEADERS_ENABLED", "true"));
    }

    // The build of the AppHost writes into its assembly where they are: see KvStore.Hosting.targets.
    private static string FindPrograms()
    {
        var folder = AppDomain.CurrentDomain.GetAssemblies()
            .SelectMany(assembly => assembly.GetCustomAttributes<AssemblyMetadataAttribute>())
            .FirstOrDefault(metadata => metadata.Key == "KvStorePrograms")?.Value;
        return Directory.Exists(folder)
            ? folder
            : throw new DistributedApplicationException(
                $"KvStore.Hosting has no programs for this system: there is no '{folder}'.");
    }
}
