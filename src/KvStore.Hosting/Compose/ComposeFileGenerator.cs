using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Pipelines;

namespace KvStore.Hosting;

/// <summary>
/// Converts the application model to the services of a Compose file. The caller says how the images of projects and
/// clusters are built. KvStore.AppHost compiles this folder too, so it may use only the package's public types.
/// </summary>
internal sealed class ComposeFileGenerator(PipelineStepContext context, ComposeValues values)
{
    private const string Loopback = "127.0.0.1";
    private const string BindAddress = $"${{BIND_ADDRESS:-{Loopback}}}";

    private readonly Dictionary<(int Port, string Protocol), string> _hostPortOwners = [];

    /// <summary>Returns an endpoint's host port as a Compose variable, such as <c>${LEADER_PORT:-8000}</c>.</summary>
    public static string GetHostPort(IResource resource, EndpointAnnotation endpoint)
    {
        var name = endpoint.Name == "http" ? $"{resource.Name}_PORT" : $"{resource.Name}_{endpoint.Name}_PORT";
        return ComposeText.FormatVariable(name, $"{GetDefaultHostPort(resource, endpoint)}");
    }

    /// <summary>Returns the services by name.</summary>
    /// <exception cref="DistributedApplicationException">Some resources cannot be expressed.</exception>
    public async Task<Dictionary<string, ComposeService>> CreateServicesAsync()
    {
        var services = new Dictionary<string, ComposeService>();
        var errors = new StringBuilder();
        foreach (var resource in context.Model.Resources.Where(IsService))
        {
            try
            {
                services[resource.Name] = await CreateServiceAsync(resource);
            }
            catch (NotSupportedException e)
            {
                errors.AppendLine().Append(CultureInfo.InvariantCulture, $"- '{resource.Name}' {e.Message}");
            }
        }

        if (errors.Length > 0)
        {
            throw new DistributedApplicationException($"KvStore cannot write a Compose file:{errors}");
        }

        foreach (var cluster in context.Model.Resources.OfType<KvStoreResource>())
        {
            AddPublishedAddress(cluster, services);
        }

        return services;
    }

    // To a node, the other containers and the host look like other machines. It serves them without a password as long
    // as no port of its cluster is published beyond the host.
    private static void AddPublishedAddress(KvStoreResource cluster, Dictionary<string, ComposeService> services)
    {
        var isPublished = cluster.Shards
            .SelectMany(shard => shard.Nodes.Append<IResource>(shard.Primary))
            .Any(server => services.GetValueOrDefault(server.Name)?.Ports is [_, ..]);
        foreach (var node in cluster.Nodes)
        {
            services.GetValueOrDefault(node.Name)?.Environment["PUBLISHED_ADDRESS"] =
                isPublished ? BindAddress : Loopback;
        }
    }

    private static bool IsService(IResource resource) =>
        resource is IComputeResource or ExecutableResource && !resource.IsExcludedFromPublish();

    private static int GetDefaultHostPort(IResource resource, EndpointAnnotation endpoint) =>
        endpoint.Port ?? ComposeValues.GetTargetPort(resource, endpoint);

    private static void ThrowIfUnsupported(IResource resource)
    {
        if (resource is not (ContainerResource or IDotnetProgramResource))
        {
            throw new NotSupportedException("has no image. Call PublishAsDockerFile or ExcludeFromManifest on it.");
        }

        foreach (var annotation in resource.Annotations)
        {
            var error = annotation switch
            {
                ReplicaAnnotation { Replicas: > 1 } =>
                    "has replicas. Call WithReplicas only in run mode, and use `docker compose up --scale`.",
                ContainerFileSystemCallbackAnnotation or ContainerFilesDestinationAnnotation =>
                    "has files that Aspire copies into its container. Use a Dockerfile or WithBindMount instead.",
                ExplicitStartupAnnotation =>
                    "is started by hand, but Compose would keep it running. Call ExcludeFromManifest on it.",
                ContainerRuntimeArgsCallbackAnnotation =>
                    "has arguments for the container runtime. Set them in docker-compose.override.yaml instead.",
                DockerfileBuildAnnotation { BuildSecrets.Count: > 0 } or
                    DockerfileBuildAnnotation { DockerfileFactory: not null } or
                    DockerfileBuildAnnotation { HasEntrypoint: false } =>
                    "needs Aspire to build its image. Build the image yourself, and use AddContainer.",

                // Aspire keeps this annotation internal, so its variables cannot be passed to `dotnet publish`.
                _ when resource is IDotnetProgramResource
                    && annotation.GetType().Name == "DotnetProgramBuildEnvironmentCallbackAnnotation" =>
                    "has a build environment. Set those properties in its project file, or call PublishAsDockerFile.",
                _ => null,
            };
            if (error is not null)
            {
                throw new NotSupportedException(error);
            }
        }
    }

    // WithReference announces every endpoint of a project, and service discovery would prefer the one with HTTPS.
    private static bool AnnouncesUnservedEndpoint(string name, object value) =>
        value is EndpointReference endpoint
        && !ComposeValues.IsServed(endpoint.Resource, endpoint.EndpointAnnotation)
        && (name.StartsWith("services__", StringComparison.Ordinal)
            || name.EndsWith("_HTTPS", StringComparison.Ordinal));

    private static string FormatMount(ContainerMountAnnotation mount) => ComposeText.Escape(
        mount.Source is null ? mount.Target : $"{mount.Source}:{mount.Target}{(mount.IsReadOnly ? ":ro" : "")}");

    // An application does not wait for the nodes, because it must also start while one of them is broken.
    private static IEnumerable<IResource> GetAwaitedServices(IResource resource) => resource switch
    {
        KvStoreResource cluster => cluster.Shards.Select(shard => shard.Primary),
        IResourceWithParent child when !IsService(child) => GetAwaitedServices(child.Parent),
        _ => [resource],
    };

    private static ComposeService AddClusterSettings(ComposeService service, ClusterImage image) =>
        service.Harden() with
        {
            Healthcheck = new
            {
                test = new[] { "CMD", "dotnet", $"/app/{image.Program}.dll", "--health-check" },
                interval = "5s",
                timeout = "10s",
                retries = 3,
                start_period = "120s",
            },

            // A graceful shutdown can take the write timeout plus five seconds.
            StopGracePeriod = image == ClusterImage.Node ? "${STOP_GRACE_PERIOD:-20s}" : null,
        };

    private async Task<ComposeService> CreateServiceAsync(IResource resource)
    {
        ThrowIfUnsupported(resource);
        var configuration = await ExecutionConfigurationBuilder.Create(resource)
            .WithArgumentsConfig()
            .WithEnvironmentVariablesConfig()
            .BuildAsync(context.ExecutionContext, context.Logger, context.CancellationToken);
        if (configuration.Exception is { } exception)
        {
            throw exception;
        }

        var service = new ComposeService
        {
            Entrypoint = resource is ContainerResource { Entrypoint: { } program } ? [values.Format(program)] : [],
            Command = [.. configuration.ArgumentsWithUnprocessed.Select(value => values.Format(value.Unprocessed))],
            Environment = configuration.EnvironmentVariablesWithUnprocessed
                .Where(variable => !AnnouncesUnservedEndpoint(variable.Key, variable.Value.Unprocessed))
                .ToDictionary(variable => variable.Key, variable => values.Format(variable.Value.Unprocessed)),
            Ports = [.. PublishPorts(resource)],
            Volumes = [.. resource.Annotations.OfType<ContainerMountAnnotation>().Select(FormatMount)],
            DependsOn = GetDependencies(resource),
            Restart = RunsToCompletion(resource) ? "on-failure" : "unless-stopped",
        };
        return ClusterImage.Find(context.Model, resource.Name) is { } image
            ? AddClusterSettings(service, image)
            : AddImage(service, resource);
    }

    private ComposeService AddImage(ComposeService service, IResource resource)
    {
        if (!resource.TryGetLastAnnotation<DockerfileBuildAnnotation>(out var build))
        {
            return service with { Image = resource.TryGetContainerImageName(out var image) ? image : null };
        }

        return service with
        {
            Build = new
            {
                context = values.Format(build.ContextPath),
                dockerfile = values.Format(build.DockerfilePath),
                target = build.Stage,
                args = build.BuildArguments.ToDictionary(pair => pair.Key, pair => values.Format(pair.Value)),
            },
        };
    }

    private IEnumerable<string> PublishPorts(IResource resource)
    {
        var endpoints = resource.Annotations.OfType<EndpointAnnotation>()
            .Where(endpoint => endpoint.IsExternal && ComposeValues.IsServed(resource, endpoint));
        foreach (var endpoint in endpoints)
        {
            var port = GetDefaultHostPort(resource, endpoint);
            var protocol = endpoint.Protocol == System.Net.Sockets.ProtocolType.Udp ? "/udp" : "";
            if (!_hostPortOwners.TryAdd((port, protocol), resource.Name))
            {
                throw new NotSupportedException(
                    $"has the host port {port}, like '{_hostPortOwners[(port, protocol)]}'. "
                    + $"Choose another with WithEndpoint(\"{endpoint.Name}\", endpoint => endpoint.Port = ...).");
            }

            var targetPort = ComposeValues.GetTargetPort(resource, endpoint);
            yield return $"{BindAddress}:{GetHostPort(resource, endpoint)}:{targetPort}{protocol}";
        }
    }

    private bool RunsToCompletion(IResource resource) => context.Model.Resources
        .SelectMany(waiter => waiter.Annotations.OfType<WaitAnnotation>())
        .Any(wait => wait.WaitType == WaitType.WaitForCompletion && wait.Resource.Name == resource.Name);

    private Dictionary<string, object> GetDependencies(IResource resource)
    {
        var dependencies = new Dictionary<string, object>();
        foreach (var wait in resource.Annotations.OfType<WaitAnnotation>())
        {
            foreach (var awaited in GetAwaitedServices(wait.Resource).Where(IsService))
            {
                // Aspire's health checks run in the AppHost, so other containers are not known to have one.
                var hasHealthCheck = ClusterImage.Find(context.Model, awaited.Name) is not null;
                var condition = wait.WaitType switch
                {
                    WaitType.WaitForCompletion => "service_completed_successfully",
                    WaitType.WaitUntilHealthy when hasHealthCheck => "service_healthy",
                    _ => "service_started",
                };
                dependencies[awaited.Name] = new { condition };
            }
        }

        return dependencies;
    }
}
