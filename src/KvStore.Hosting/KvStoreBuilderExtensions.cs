using Aspire.Hosting.ApplicationModel;
using KvStore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Aspire.Hosting;

/// <summary>Adds KvStore, a replicated, Redis-compatible key-value store, to an Aspire application.</summary>
public static class KvStoreBuilderExtensions
{
    private const int DefaultFollowers = 5;

    /// <summary>Adds a cluster with a leader, five followers, the primary endpoint and the cluster page.</summary>
    /// <param name="builder">The application builder.</param>
    /// <param name="name">The name of the resource and of its connection string.</param>
    /// <param name="password">The password for Redis and HTTP clients. If null, one is generated.</param>
    /// <param name="prefix">The prefix of the child resources' names. The default is <c>{name}-</c>.</param>
    /// <remarks>Resources that wait for the cluster start once it has accepted a write.</remarks>
    [AspireExport]
    public static IResourceBuilder<KvStoreResource> AddKvStore(
        this IDistributedApplicationBuilder builder,
        [ResourceName] string name,
        IResourceBuilder<ParameterResource>? password = null,
        string? prefix = null)
    {
        builder.AddClusterPublisher();
        prefix ??= $"{name}-";
        var resource = new KvStoreResource(name, prefix)
        {
            PasswordParameter = password?.Resource ?? builder.AddGeneratedSecret($"{name}-password"),
            IsPasswordGenerated = password is null,
            SecretParameter = builder.AddGeneratedSecret($"{prefix}cluster-secret"),
            IsIsolated = TestIsolation.IsEnabled(builder),
            FollowerCount = DefaultFollowers,
            CreateDataMount = node => KvStoreDataExtensions.CreateVolumeMount(node, name: null),
        };
        var cluster = builder.AddCluster(resource).WithLag(0, 0).WithRedisTls();
        cluster.AddPage();
        if (builder.ExecutionContext.IsRunMode)
        {
            builder.AddBackgroundService(services => new ClusterAnnouncer(resource, services));
        }

        // Validated at startup, because WithWriteQuorum and WithFollowers can be called in either order.
        builder.Eventing.Subscribe<BeforeStartEvent>((start, _) =>
        {
            if (builder.ExecutionContext.IsPublishMode)
            {
                resource.ThrowIfTargetIsUnsupported(start.Model, builder.Configuration);
            }

            if (resource.IsIsolated)
            {
                TestIsolation.RedirectFiles(resource);
            }

            ValidateSize(resource);
            OrleansProviders.UseRedis(start.Model);
            return Task.CompletedTask;
        });
        return cluster;
    }

    /// <summary>Sets the number of followers.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="count">
    /// The number of nodes in addition to the leader, from 0 to 8. With 0, a single node runs without replication.
    /// </param>
    /// <remarks>
    /// If persisted data has another number of nodes, the AppHost adds or removes members once the cluster is up. The
    /// members of a published cluster are changed with <c>kvstore member</c>.
    /// </remarks>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="count"/> is out of range.</exception>
    [AspireExport]
    public static IResourceBuilder<KvStoreResource> WithFollowers(
        this IResourceBuilder<KvStoreResource> cluster, int count)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(count);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, KvStoreResource.MaxFollowers);
        cluster.Resource.FollowerCount = count;
        return cluster.UpdateNodes();
    }

    /// <summary>Adds members that serve the reader endpoint, but never vote, lead or delay a write.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="count">
    /// The number of nodes, which are named <c>replica1</c> and so on. A cluster has at most nine with its voters.
    /// </param>
    /// <remarks>If persisted data has more, the AppHost removes those once the cluster is up.</remarks>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="count"/> is out of range.</exception>
    [AspireExport]
    public static IResourceBuilder<KvStoreResource> WithReadReplicas(
        this IResourceBuilder<KvStoreResource> cluster, int count)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(count);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, KvStoreResource.MaxFollowers);
        cluster.Resource.ReadReplicaCount = count;
        return cluster.UpdateNodes();
    }

    /// <summary>
    /// Sets how many followers must acknowledge a write before it succeeds. The default is half of the nodes, rounded
    /// down, and follows their number.
    /// </summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="followers">The write quorum, from 1 to the number of followers; 0 for a single node.</param>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="followers"/> is negative.</exception>
    [AspireExport]
    public static IResourceBuilder<KvStoreResource> WithWriteQuorum(
        this IResourceBuilder<KvStoreResource> cluster, int followers)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(followers);
        cluster.Resource.WriteQuorum = followers;

        // A node refuses 0 while NODES still lists surplus nodes from an earlier run. A single node's default is 0.
        return followers == 0
            ? cluster.WithEnvironment("WRITE_QUORUM", "")
            : cluster.WithIntegerSetting("WRITE_QUORUM", followers);
    }

    /// <summary>
    /// Simulates replication lag: each follower makes a write visible and acknowledges it after a random delay.
    /// </summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="minMs">The minimum delay, in milliseconds.</param>
    /// <param name="maxMs">The maximum delay, in milliseconds.</param>
    [AspireExport]
    public static IResourceBuilder<KvStoreResource> WithLag(
        this IResourceBuilder<KvStoreResource> cluster, int minMs, int maxMs) =>
        cluster.WithIntegerSetting("MIN_DELAY_MS", minMs).WithIntegerSetting("MAX_DELAY_MS", maxMs);

    /// <summary>Sets the port of the primary endpoint for Redis clients, which the connection string names.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="port">The port on the host. If null, a free port is chosen at each start.</param>
    /// <remarks>A test gets a free port all the same, unless <c>KvStore:Isolated</c> is false.</remarks>
    [AspireExport]
    public static IResourceBuilder<KvStoreResource> WithHostPort(
        this IResourceBuilder<KvStoreResource> cluster, int? port)
    {
        cluster.Resource.PrimaryEndpoint.EndpointAnnotation.Port = cluster.Resource.IsIsolated ? null : port;
        return cluster;
    }

    /// <summary>Sets the port of the reader endpoint, which the connection string names too.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="port">The port on the host. If null, a free port is chosen at each start.</param>
    /// <remarks>A test gets a free port all the same, unless <c>KvStore:Isolated</c> is false.</remarks>
    [AspireExport]
    public static IResourceBuilder<KvStoreResource> WithReaderHostPort(
        this IResourceBuilder<KvStoreResource> cluster, int? port)
    {
        cluster.Resource.ReaderEndpoint.EndpointAnnotation.Port = cluster.Resource.IsIsolated ? null : port;
        return cluster;
    }

    /// <summary>Sets the password for Redis and HTTP clients.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="password">The parameter with the password. If null, clients need no password.</param>
    [AspireExport]
    public static IResourceBuilder<KvStoreResource> WithPassword(
        this IResourceBuilder<KvStoreResource> cluster, IResourceBuilder<ParameterResource>? password)
    {
        var resource = cluster.Resource;
        if (resource.IsPasswordGenerated && resource.PasswordParameter != password?.Resource)
        {
            // Otherwise the dashboard would list, and a deployment would ask for, a password that nothing uses.
            cluster.ApplicationBuilder.Resources.Remove(resource.PasswordParameter!);
            resource.IsPasswordGenerated = false;
        }

        resource.PasswordParameter = password?.Resource;
        return cluster;
    }

    /// <summary>Adds a cluster or one of its further shards, with its nodes and its primary endpoint.</summary>
    internal static IResourceBuilder<KvStoreResource> AddCluster(
        this IDistributedApplicationBuilder builder, KvStoreResource resource)
    {
        var initialState = new CustomResourceSnapshot
        {
            ResourceType = resource.IsRoot ? "KvStore" : "KvStore shard",
            Properties = [],
            State = KnownResourceStates.NotStarted,
        };
        var cluster = builder.AddResource(resource)
            .WithInitialState(initialState)
            .WithIconName("DatabaseMultiple")
            .WithHealthCheck(ClusterResourceExtensions.GetHealthCheckName(resource))
            .OnInitializeResource(InitializeAsync)
            .UpdateNodes();
        cluster.AddPrimary();
        resource.AddHealthChecks(builder.Services);
        if (builder.ExecutionContext.IsRunMode)
        {
            builder.AddBackgroundService(services => new ClusterMonitor(resource, services));
            builder.AddBackgroundService(services => new ClusterResizer(resource, services));
        }

        return cluster;
    }

    /// <summary>
    /// Starts a resource that has no process of its own. It counts as running as soon as the application starts, and
    /// its health check reports whether it is usable.
    /// </summary>
    internal static async Task MarkAsRunningAsync(
        IResource resource, InitializeResourceEvent initialize, CancellationToken cancellationToken)
    {
        var beforeStarted = new BeforeResourceStartedEvent(resource, initialize.Services);
        await initialize.Eventing.PublishAsync(beforeStarted, cancellationToken);
        await initialize.Notifications.PublishUpdateAsync(resource, state => state with
        {
            State = KnownResourceStates.Running,
            StartTimeStamp = DateTime.UtcNow,
        });
    }

    private static IResourceBuilder<KvStoreResource> WithIntegerSetting(
        this IResourceBuilder<KvStoreResource> cluster, string name, int value) =>
        cluster.WithEnvironment(name, value.ToString(CultureInfo.InvariantCulture));

    private static void ValidateSize(KvStoreResource cluster)
    {
        if (cluster.FollowerCount + cluster.ReadReplicaCount > KvStoreResource.MaxFollowers)
        {
            throw new DistributedApplicationException(
                $"'{cluster.Name}' has {cluster.FollowerCount} followers and {cluster.ReadReplicaCount} read replicas, "
                + $"but can have {KvStoreResource.MaxFollowers} together. Lower WithFollowers or WithReadReplicas.");
        }

        if (cluster is { WriteQuorum: 0, FollowerCount: > 0 })
        {
            throw new DistributedApplicationException(
                $"WithWriteQuorum(0) is only for a single node, but '{cluster.Name}' has followers. Use at least 1.");
        }

        if (cluster.WriteQuorum > cluster.FollowerCount)
        {
            throw new DistributedApplicationException(
                $"WithWriteQuorum({cluster.WriteQuorum}) exceeds the number of followers in '{cluster.Name}', "
                + $"which is {cluster.FollowerCount}."
                + (cluster.ReadReplicaCount > 0 ? " Read replicas do not count." : ""));
        }
    }

    private static async Task InitializeAsync(
        KvStoreResource cluster, InitializeResourceEvent initialize, CancellationToken cancellationToken)
    {
        await MarkAsRunningAsync(cluster, initialize, cancellationToken);
        if (cluster is { IsRoot: true, IsIsolated: true })
        {
            initialize.Logger.LogInformation(
                "This run has temporary data and backups, and a free port. To use the configured ones, pass {Option}",
                $"--{TestIsolation.Key}=false");
        }

        if (cluster is { IsRoot: true, IsDataTemporary: true })
        {
            var lifetime = initialize.Services.GetRequiredService<IHostApplicationLifetime>();
            lifetime.ApplicationStopped.Register(() => DeleteTemporaryData(cluster.DataPath));
        }
    }

    private static void DeleteTemporaryData(string directory)
    {
        try
        {
            Directory.Delete(directory, recursive: true);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // Windows locks the files of a node that is still exiting. They are left to the temp directory's cleanup.
        }
    }
}
