using Aspire.Hosting.ApplicationModel;
using KvStore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Aspire.Hosting;

/// <summary>Adds KvStore, a replicated, Redis-compatible key-value store, to an Aspire application.</summary>
public static class KvStoreBuilderExtensions
{
    private const int DefaultFollowers = 5;
    private const int MaxFollowers = 8;

    private static readonly TimeSpan StatusPollInterval = TimeSpan.FromSeconds(3);

    /// <summary>Adds a cluster with a leader, five followers, the primary endpoint and the cluster page.</summary>
    /// <param name="builder">The application builder.</param>
    /// <param name="name">The name of the resource and of its connection string.</param>
    /// <param name="password">The password for Redis and HTTP clients. If null, one is generated.</param>
    /// <param name="prefix">The prefix of the child resources' names. The default is <c>{name}-</c>.</param>
    /// <remarks>Resources that wait for the cluster start once it has accepted a write.</remarks>
    public static IResourceBuilder<KvStoreResource> AddKvStore(
        this IDistributedApplicationBuilder builder,
        [ResourceName] string name,
        IResourceBuilder<ParameterResource>? password = null,
        string? prefix = null)
    {
        prefix ??= $"{name}-";
        var resource = new KvStoreResource(name, prefix)
        {
            PasswordParameter = password?.Resource ?? builder.AddGeneratedSecret($"{name}-password"),
            SecretParameter = builder.AddGeneratedSecret($"{prefix}cluster-secret"),
        };
        var initialState = new CustomResourceSnapshot
        {
            ResourceType = "KvStore",
            Properties = [],
            State = KnownResourceStates.NotStarted,
        };
        var cluster = builder.AddResource(resource)
            .WithInitialState(initialState)
            .WithIconName("DatabaseMultiple")
            .WithHealthCheck(ClusterResourceExtensions.GetHealthCheckName(resource))
            .WithLag(0, 0)
            .OnInitializeResource(InitializeAsync)
            .WithRedisTls()
            .WithFollowers(DefaultFollowers);
        cluster.AddPrimary();
        cluster.AddPage();
        resource.AddHealthChecks(builder.Services);

        // Validated at startup, because WithWriteQuorum and WithFollowers can be called in either order.
        builder.Eventing.Subscribe<BeforeStartEvent>((_, _) =>
        {
            ValidateWriteQuorum(resource);
            return Task.CompletedTask;
        });
        return cluster;
    }

    /// <summary>Sets the number of followers.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="count">The number of nodes in addition to the leader, from 1 to 8.</param>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="count"/> is out of range.</exception>
    public static IResourceBuilder<KvStoreResource> WithFollowers(
        this IResourceBuilder<KvStoreResource> cluster, int count)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(count, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, MaxFollowers);
        var nodes = cluster.Resource.MutableNodes;
        var resources = cluster.ApplicationBuilder.Resources;
        while (nodes.Count > count + 1)
        {
            // The lookup is by name because in publish mode a container resource has replaced the node.
            resources.Remove(resources.Single(resource => resource.Name == nodes[^1].Name));
            nodes.RemoveAt(nodes.Count - 1);
        }

        while (nodes.Count < count + 1)
        {
            cluster.AddNode(nodes.Count == 0 ? "leader" : $"follower{nodes.Count}");
        }

        return cluster.WithClusterCommands();
    }

    /// <summary>
    /// Sets how many followers must acknowledge a write before it succeeds. The default is 3, or all followers if there
    /// are fewer.
    /// </summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="followers">The write quorum, from 1 to the number of followers.</param>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="followers"/> is less than 1.</exception>
    public static IResourceBuilder<KvStoreResource> WithWriteQuorum(
        this IResourceBuilder<KvStoreResource> cluster, int followers)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(followers, 1);
        cluster.Resource.WriteQuorum = followers;
        return cluster.WithIntegerSetting("WRITE_QUORUM", followers);
    }

    /// <summary>
    /// Simulates replication lag: each follower makes a write visible and acknowledges it after a random delay.
    /// </summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="minMs">The minimum delay, in milliseconds.</param>
    /// <param name="maxMs">The maximum delay, in milliseconds.</param>
    public static IResourceBuilder<KvStoreResource> WithLag(
        this IResourceBuilder<KvStoreResource> cluster, int minMs, int maxMs) =>
        cluster.WithIntegerSetting("MIN_DELAY_MS", minMs).WithIntegerSetting("MAX_DELAY_MS", maxMs);

    /// <summary>Persists the data between runs. A published cluster always does, in one volume per node.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="path">
    /// The data directory, relative to the AppHost's directory. The default is in the user's local application data.
    /// </param>
    public static IResourceBuilder<KvStoreResource> WithDataVolume(
        this IResourceBuilder<KvStoreResource> cluster, string? path = null)
    {
        var applicationData = Environment.GetFolderPath(
            Environment.SpecialFolder.LocalApplicationData, Environment.SpecialFolderOption.Create);
        cluster.Resource.IsDataTemporary = false;
        cluster.Resource.DataPath = path is null
            ? Path.Combine(applicationData, "kvstore", VolumeNameGenerator.Generate(cluster, "data"))
            : Path.GetFullPath(path, cluster.ApplicationBuilder.AppHostDirectory);
        return cluster;
    }

    private static IResourceBuilder<KvStoreResource> WithIntegerSetting(
        this IResourceBuilder<KvStoreResource> cluster, string name, int value) =>
        cluster.WithEnvironment(name, value.ToString(CultureInfo.InvariantCulture));

    private static void ValidateWriteQuorum(KvStoreResource cluster)
    {
        var followers = cluster.Nodes.Count - 1;
        if (cluster.WriteQuorum > followers)
        {
            throw new DistributedApplicationException(
                $"WithWriteQuorum({cluster.WriteQuorum}) exceeds the number of followers in '{cluster.Name}', "
                + $"which is {followers}.");
        }
    }

    // The cluster resource has no process of its own. It counts as running as soon as the application starts, and its
    // health check reports whether it is usable.
    private static async Task InitializeAsync(
        KvStoreResource cluster, InitializeResourceEvent initialize, CancellationToken cancellationToken)
    {
        var beforeStarted = new BeforeResourceStartedEvent(cluster, initialize.Services);
        await initialize.Eventing.PublishAsync(beforeStarted, cancellationToken);
        await initialize.Notifications.PublishUpdateAsync(cluster, state => state with
        {
            State = KnownResourceStates.Running,
            StartTimeStamp = DateTime.UtcNow,
        });

        var lifetime = initialize.Services.GetRequiredService<IHostApplicationLifetime>();
        _ = PublishStatusAsync(cluster, initialize.Notifications, lifetime.ApplicationStopping);
        if (cluster.IsDataTemporary)
        {
            lifetime.ApplicationStopped.Register(() => DeleteTemporaryData(cluster.DataPath));
        }
    }

    // Keeps the dashboard's Source column up to date until the application stops. Aspire checks a healthy resource only
    // every 30 s, which is too slow to follow a leader change.
    private static async Task PublishStatusAsync(
        KvStoreResource cluster, ResourceNotificationService notifications, CancellationToken stoppingToken)
    {
        var publishedSummary = "";
        while (true)
        {
            var summary = (await ClusterClient.GetStatusAsync(cluster, stoppingToken)).ToString();
            if (summary != publishedSummary)
            {
                publishedSummary = summary;
                var source = new ResourcePropertySnapshot(CustomResourceKnownProperties.Source, summary);
                await notifications.PublishUpdateAsync(cluster, state => state with { Properties = [source] });
            }

            await Task.Delay(StatusPollInterval, stoppingToken);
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
