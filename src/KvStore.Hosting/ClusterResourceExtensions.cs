using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using KvStore.Client;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace KvStore.Hosting;

/// <summary>
/// Adds the resources that make up a cluster: its nodes, the primary endpoint and the cluster page. They are local
/// processes in run mode and containers in publish mode. Aspire does not proxy their endpoints, so a killed node
/// refuses connections immediately.
/// </summary>
internal static class ClusterResourceExtensions
{
    /// <summary>Where the nodes' containers mount the volume that they share for backups.</summary>
    public const string ContainerBackupDirectory = "/backups";

    /// <summary>Where a node's container mounts the volume that contains its data directory.</summary>
    public const string ContainerDataDirectory = "/data";

    private const string ContainerSecretDirectory = "/secret";
    private const int ContainerHttpPort = 8080;
    private const int ContainerRedisPort = 6379;
    private const int ContainerPrimaryHttpPort = 8090;
    private const int ContainerPrimaryRedisPort = 6390;
    private const int ContainerReaderPort = 6391;
    private const int ContainerPagePort = 8010;

    /// <summary>Adds, removes and updates nodes to match the number of followers and the data's location.</summary>
    internal static IResourceBuilder<KvStoreResource> UpdateNodes(this IResourceBuilder<KvStoreResource> cluster)
    {
        foreach (var shard in cluster.Resource.Shards)
        {
            cluster.ApplicationBuilder.CreateResourceBuilder(shard).UpdateOwnNodes();
        }

        return cluster;
    }

    /// <summary>Mounts one volume in the containers of all nodes, because any of them can become the leader.</summary>
    internal static IResourceBuilder<KvStoreResource> WithBackupVolume(this IResourceBuilder<KvStoreResource> cluster)
    {
        cluster.Resource.HasBackupVolume = true;
        return cluster.UpdateNodes();
    }

    /// <summary>Adds the node's program as a proxy, which serves the primary and the reader endpoint.</summary>
    internal static void AddPrimary(this IResourceBuilder<KvStoreResource> cluster)
    {
        var primary = new KvStorePrimaryResource(cluster.Resource, Programs.Directory);
        cluster.Resource.Primary = primary;
        cluster.AddProgram(primary, "KvStore.Node", ContainerPrimaryHttpPort, dockerfileStage: "node")
            .WithArgs("proxy")
            .WithRedisEndpoint(ContainerPrimaryRedisPort)
            .WithRedisEndpoint(ContainerReaderPort, name: "reader", setting: "READER_PORT")

            // The dashboard's list has room for one Redis address, which must be the one that accepts writes.
            .WithUrlForEndpoint("reader", static url => url.DisplayLocation = UrlDisplayLocation.DetailsOnly)
            .WithIconName("ArrowRouting")
            .WithHttpHealthCheck("/ready");
    }

    /// <summary>
    /// Enables TLS on the Redis endpoints in run mode if the developer certificate is trusted or the cluster has its
    /// own certificate. Aspire's Redis integration behaves the same way.
    /// </summary>
    internal static IResourceBuilder<KvStoreResource> WithRedisTls(this IResourceBuilder<KvStoreResource> cluster)
    {
        if (cluster.ApplicationBuilder.ExecutionContext.IsPublishMode)
        {
            return cluster;
        }

        return cluster.SubscribeHttpsEndpointsUpdate(_ =>
        {
            var programs =
                cluster.Resource.Shards.SelectMany(shard => shard.AllNodes.Append<ExecutableResource>(shard.Primary));
            foreach (var program in programs)
            {
                EnableRedisTls(cluster.Resource, cluster.ApplicationBuilder.CreateResourceBuilder(program));
            }
        });
    }

    internal static void AddPage(this IResourceBuilder<KvStoreResource> cluster)
    {
        var builder = cluster.ApplicationBuilder;
        var token = builder.AddGeneratedSecret($"{cluster.Resource.Prefix}web-token");
        var page = new KvStorePageResource(cluster.Resource, token, Programs.Directory);
        cluster.Resource.Page = page;
        cluster.AddProgram(page, "KvStore.Web", ContainerPagePort, dockerfileStage: "web")
            .WithIconName("WindowDatabase")
            .WithHttpHealthCheck("/alive")
            .WithPageCommands()
            .WithEnvironment(async context =>
            {
                var url = context.ExecutionContext.IsRunMode
                    ? await ClusterAnnouncer.GetDashboardUrlAsync(builder.Resources, context.CancellationToken)
                    : null;
                context.EnvironmentVariables["ASPIRE_DASHBOARD_URL"] = url ?? "";
            })
            .WithEnvironment(context => context.EnvironmentVariables["WEB_TOKEN"] = token)
            .WithEnvironment(context => AddOtherShardAddresses(cluster.Resource, context));
    }

    /// <summary>
    /// Adds a secret parameter. Unless it is configured, it is generated on the first run, and Aspire saves it.
    /// </summary>
    internal static ParameterResource AddGeneratedSecret(this IDistributedApplicationBuilder builder, string name)
    {
        var generator = new GenerateParameterDefault { MinLength = 32, Special = false };
        return builder.AddParameter(name, generator, secret: true, persist: true).Resource;
    }

    /// <summary>
    /// Registers the health checks of the cluster and its nodes. The nodes are enumerated only once the application is
    /// built, because <c>WithFollowers</c> can still change them.
    /// </summary>
    internal static void AddHealthChecks(this KvStoreResource cluster, IServiceCollection services)
    {
        services.AddHealthChecks();
        services.Configure<HealthCheckServiceOptions>(options =>
        {
            options.Registrations.Add(CreateRegistration(cluster, new ClusterHealthCheck(cluster)));
            foreach (var node in cluster.AllNodes)
            {
                options.Registrations.Add(CreateRegistration(node, new NodeHealthCheck(node)));
            }
        });
    }

    /// <summary>Registers a service that also runs while applications wait for the cluster.</summary>
    /// <remarks>
    /// Hosted services start in order, and Aspire's own has not started until every <c>WaitFor</c> has ended.
    /// <c>AddHostedService</c> would also register only the first cluster's service.
    /// </remarks>
    internal static void AddBackgroundService(
        this IDistributedApplicationBuilder builder, Func<IServiceProvider, IHostedService> create) =>
        builder.Services.Insert(0, ServiceDescriptor.Singleton(create));

    internal static string GetHealthCheckName(IResource resource) => $"{resource.Name}_check";

    private static HealthCheckRegistration CreateRegistration(IResource resource, IHealthCheck check) =>
        new(GetHealthCheckName(resource), check, failureStatus: null, tags: null);

    private static void UpdateOwnNodes(this IResourceBuilder<KvStoreResource> cluster)
    {
        var builder = cluster.ApplicationBuilder;
        var resource = cluster.Resource;
        var storedCount = builder.ExecutionContext.IsRunMode ? CountStoredNodes(resource) : 0;
        Resize(resource.Voters, Math.Max(resource.FollowerCount + 1, storedCount), KvStoreNodeResource.GetId);
        Resize(resource.ReplicaNodes, resource.ReadReplicaCount, KvStoreNodeResource.GetReplicaId);
        if (builder.ExecutionContext.IsPublishMode)
        {
            resource.AllNodes.ForEach(UpdateMounts);
        }

        cluster.WithClusterCommands();

        void Resize(List<KvStoreNodeResource> nodes, int count, Func<int, string> getId)
        {
            while (nodes.Count > count)
            {
                // The lookup is by name because in publish mode a container resource has replaced the node.
                builder.Resources.Remove(builder.Resources.Single(other => other.Name == nodes[^1].Name));
                nodes.RemoveAt(nodes.Count - 1);
            }

            while (nodes.Count < count)
            {
                nodes.Add(cluster.AddNode(getId(nodes.Count)));
            }
        }
    }

    // Returns the length of the shortest list of nodes that includes every node with a data directory.
    private static int CountStoredNodes(KvStoreResource cluster) =>
        Enumerable.Range(1, KvStoreResource.MaxFollowers + 1).LastOrDefault(count =>
            Directory.Exists(Path.Combine(cluster.DataPath, KvStoreNodeResource.GetId(count - 1))));

    // A node inherits the cluster resource's arguments and environment variables.
    private static KvStoreNodeResource AddNode(this IResourceBuilder<KvStoreResource> cluster, string id)
    {
        var isPublishMode = cluster.ApplicationBuilder.ExecutionContext.IsPublishMode;
        var node = new KvStoreNodeResource(id, cluster.Resource, Programs.Directory);
        cluster.AddProgram(node, "KvStore.Node", ContainerHttpPort, dockerfileStage: "node")
            .WithRedisEndpoint(ContainerRedisPort)
            .WithIconName("Database")
            .WithHealthCheck(GetHealthCheckName(node))
            .WithNodeCommands()
            .WithArgs(context => AddClusterArgumentsAsync(cluster.Resource.Root, context))
            .WithEnvironment(context => AddNodeEnvironmentAsync(node, isPublishMode, context));
        return node;
    }

    // Adds an executable with the configuration that all of a cluster's programs have in common.
    private static IResourceBuilder<T> AddProgram<T>(
        this IResourceBuilder<KvStoreResource> cluster,
        T program,
        string assemblyName,
        int containerPort,
        string dockerfileStage)
        where T : ExecutableResource
    {
        var isPublishMode = cluster.ApplicationBuilder.ExecutionContext.IsPublishMode;

        // The parent relationship only affects the dashboard. An IResourceWithParent would also inherit the cluster's
        // health, and appear unhealthy whenever the cluster is.
        return cluster.ApplicationBuilder.AddResource(program)
            .WithParentRelationship(cluster)
            .WithArgs($"{assemblyName}.dll")
            .WithHttpEndpoint(targetPort: isPublishMode ? containerPort : null, isProxied: false)
            .WithOtlpExporter()
            .WithEnvironment(AddCommonEnvironment)
            .PublishAsDockerFile(container => container
                .WithDockerfile(Path.GetDirectoryName(program.WorkingDirectory)!, stage: dockerfileStage)
                .WithVolume($"{cluster.Resource.Root.Prefix}cluster-secret", ContainerSecretDirectory)
                .WithEnvironment("CLUSTER_SECRET_FILE", $"{ContainerSecretDirectory}/cluster-secret")
                .WithEnvironment("ASPNETCORE_FORWARDEDHEADERS_ENABLED", "true"));

        // Setting these in a callback keeps the dashboard's graph from drawing an edge between every pair of nodes.
        void AddCommonEnvironment(EnvironmentCallbackContext context)
        {
            var variables = context.EnvironmentVariables;
            AddNodeAddresses(cluster.Resource, program, isPublishMode, variables);
            variables["CLUSTER_SECRET"] = cluster.Resource.SecretParameter;
            variables["OTEL_DOTNET_EXPERIMENTAL_OTLP_RETRY"] = "in_memory"; // The dashboard may start later.
            if (cluster.Resource.ShardName is { } shard && program is not KvStorePageResource)
            {
                variables["SHARD"] = shard;
            }

            var port = new EndpointReference(program, "http").Property(EndpointProperty.TargetPort);
            if (isPublishMode)
            {
                variables["HTTP_PORTS"] = port;
            }
            else
            {
                variables["ASPNETCORE_URLS"] = ReferenceExpression.Create($"http://localhost:{port}");
                if (program is KvStorePrimaryResource)
                {
                    variables["REDIS_PASSWORD"] = ""; // One in the AppHost's environment is not the cluster's.
                }

                foreach (var name in ListVariablesOfOtherStores(cluster.ApplicationBuilder.Configuration))
                {
                    variables.TryAdd(name, "");
                }
            }
        }
    }

    // A developer's shell can have variables for another store. A program that inherited them would use that password,
    // or refuse to start.
    private static IEnumerable<string> ListVariablesOfOtherStores(ConfigurationManager configuration) =>
        from variable in configuration.GetChildren()
        where variable.Key.Split('_') is ["REDIS" or "VALKEY" or "REQUIREPASS", ..] or ["KVSTORE", .., "PASSWORD"]
        where Settings.Find(variable.Key)?.Name != variable.Key
        select variable.Key;

    // The voters form the cluster, and the read replicas join it. A proxy and the page also start at the read replicas,
    // which may be all that is left after a recovery.
    private static void AddNodeAddresses(
        KvStoreResource cluster, IResource program, bool isPublishMode, Dictionary<string, object> variables)
    {
        foreach (var node in isPublishMode ? [] : cluster.AllNodes)
        {
            variables[$"services__{node.Id}__http__0"] = node.HttpEndpoint;
        }

        if (program is KvStoreNodeResource replica && cluster.ReadReplicas.Contains(replica))
        {
            variables["JOIN"] = List(cluster.Voters, withIds: false);
            variables["PEER_URL"] = List([replica], withIds: false);
            variables["READ_REPLICA"] = "true";
        }
        else
        {
            var nodes = program is KvStoreNodeResource ? cluster.Voters : cluster.AllNodes.Take(NodeAddress.MaxCount);
            variables["NODES"] = List(nodes, withIds: true);
        }

        ReferenceExpression List(IEnumerable<KvStoreNodeResource> nodes, bool withIds)
        {
            var list = new ReferenceExpressionBuilder();
            foreach (var (index, node) in nodes.Index())
            {
                list.AppendLiteral($"{(index == 0 ? "" : ",")}{(withIds ? $"{node.Id}=" : "")}");
                if (isPublishMode)
                {
                    list.Append($"{node.HttpEndpoint.Property(EndpointProperty.Url)}");
                }
                else
                {
                    list.AppendLiteral(KvStoreNodeResource.GetPeerUrl(node.Id));
                }
            }

            return list.Build();
        }
    }

    // In run mode, the members of all shards have the same service names, so the page gets them with a prefix.
    private static void AddOtherShardAddresses(KvStoreResource cluster, EnvironmentCallbackContext context)
    {
        if (context.ExecutionContext.IsPublishMode)
        {
            return;
        }

        foreach (var node in cluster.Shards.Where(shard => !shard.IsRoot).SelectMany(shard => shard.AllNodes))
        {
            context.EnvironmentVariables[$"services__{node.QualifiedId}__http__0"] = node.HttpEndpoint;
        }
    }

    // The container that replaces a node in publish mode shares the node's annotations.
    private static void UpdateMounts(KvStoreNodeResource node)
    {
        var oldMounts = node.Annotations.OfType<ContainerMountAnnotation>()
            .Where(mount => mount.Target is ContainerDataDirectory or ContainerBackupDirectory);
        foreach (var mount in oldMounts.ToList())
        {
            node.Annotations.Remove(mount);
        }

        var root = node.Cluster.Root;
        node.Annotations.Add(root.CreateDataMount(node));
        if (root.HasBackupVolume)
        {
            node.Annotations.Add(new ContainerMountAnnotation(
                $"{root.Prefix}backups", ContainerBackupDirectory, ContainerMountType.Volume, false));
        }
    }

    private static IResourceBuilder<T> WithRedisEndpoint<T>(
        this IResourceBuilder<T> program, int containerPort, string name = "redis", string setting = "REDIS_PORT")
        where T : ExecutableResource =>
        program.WithEndpoint(
            targetPort: program.ApplicationBuilder.ExecutionContext.IsPublishMode ? containerPort : null,
            scheme: "redis",
            name: name,
            env: setting,
            isProxied: false);

    private static async Task AddClusterArgumentsAsync(KvStoreResource cluster, CommandLineArgsCallbackContext context)
    {
        foreach (var annotation in cluster.Annotations.OfType<CommandLineArgsCallbackAnnotation>())
        {
            await annotation.Callback(context);
        }
    }

    private static async Task AddNodeEnvironmentAsync(
        KvStoreNodeResource node, bool isPublishMode, EnvironmentCallbackContext context)
    {
        var variables = context.EnvironmentVariables;
        variables["NODE_ID"] = node.Id;
        variables["DATA_DIR"] = isPublishMode ? $"{ContainerDataDirectory}/{node.QualifiedId}" : node.DataPath;
        variables["PUBLIC_URL"] = node.HttpEndpoint;
        if (node.Cluster.ShardName is not null)
        {
            variables["READER_ADDRESS"] = node.Cluster.ReaderEndpoint.Property(EndpointProperty.HostAndPort);
        }

        // The empty value overrides a variable that the node would inherit from the AppHost's environment.
        variables["REDIS_PASSWORD"] = (object?)node.Cluster.PasswordParameter ?? "";
        foreach (var annotation in node.Cluster.Root.Annotations.OfType<EnvironmentCallbackAnnotation>())
        {
            await annotation.Callback(context);
        }
    }

    private static void EnableRedisTls(KvStoreResource cluster, IResourceBuilder<ExecutableResource> program)
    {
        if (cluster.TryGetLastAnnotation<HttpsCertificateAnnotation>(out var certificate))
        {
            program.WithAnnotation(certificate, ResourceAnnotationMutationBehavior.Replace);
        }

        var endpoints = program.Resource.Annotations.OfType<EndpointAnnotation>();
        foreach (var endpoint in endpoints.Where(candidate => candidate.Name is "redis" or "reader"))
        {
            endpoint.UriScheme = "rediss";
            endpoint.TlsEnabled = true;
        }

        program.WithHttpsCertificateConfiguration(context =>
        {
            context.EnvironmentVariables["TLS_CERT_FILE"] = context.CertificatePath;
            context.EnvironmentVariables["TLS_KEY_FILE"] = context.KeyPath;

            // The proxy validates the nodes' certificate, which is also its own. The developer certificate, which the
            // annotation does not contain, is self-signed too.
            var isSelfSigned = certificate?.Certificate is not { } own || own.Subject == own.Issuer;
            if (isSelfSigned && program.Resource is KvStorePrimaryResource)
            {
                context.EnvironmentVariables["TLS_CA_CERT_FILE"] = context.CertificatePath;
            }

            return Task.CompletedTask;
        });
    }
}
