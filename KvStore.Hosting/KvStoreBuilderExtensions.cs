using Aspire.Hosting.ApplicationModel;
using KvStore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Aspire.Hosting;

/// <summary>Adds KvStore, a replicated key-value store for Redis clients and HTTP, to an application.</summary>
public static class KvStoreBuilderExtensions
{
    private const int FollowersMax = 8;
    private static readonly TimeSpan ShowPeriod = TimeSpan.FromSeconds(3);

    /// <summary>Adds a cluster: a leader, five followers, and a page that shows them live.</summary>
    /// <param name="builder">The application.</param>
    /// <param name="name">The resource, and the name of its connection string.</param>
    /// <param name="password">What Redis clients must show; without it one is made.</param>
    /// <param name="prefix">What the names of its nodes begin with; without it <c>{name}-</c>.</param>
    /// <remarks>Whoever waits for the cluster starts when a write has succeeded.</remarks>
    public static IResourceBuilder<KvStoreResource> AddKvStore(
        this IDistributedApplicationBuilder builder, [ResourceName] string name,
        IResourceBuilder<ParameterResource>? password = null, string? prefix = null)
    {
        var resource = new KvStoreResource(name, prefix ??= $"{name}-")
        {
            PasswordParameter = password?.Resource ?? builder.AddSecret($"{name}-password"),
            SecretParameter = builder.AddSecret($"{prefix}cluster-secret"),
        };
        var cluster = builder.AddResource(resource)
            .WithInitialState(
                new() { ResourceType = "KvStore", Properties = [], State = KnownResourceStates.NotStarted })
            .WithIconName("DatabaseMultiple")
            .WithHealthCheck(ClusterResourceExtensions.CheckOf(resource))
            .WithLag(0, 0)
            .OnInitializeResource(RunAsync)
            .WithCertificate()
            .WithFollowers(5);
        cluster.AddPage();
        resource.AddHealthChecks(builder.Services);
        builder.Eventing.Subscribe<BeforeStartEvent>((_, _) => resource.WriteQuorum < resource.Nodes.Count
            ? Task.CompletedTask
            : throw new DistributedApplicationException(
                $"WithWriteQuorum({resource.WriteQuorum}) asks for more followers than '{name}' has, "
                + $"which are {resource.Nodes.Count - 1}."));
        return cluster;
    }

    /// <summary>Says how many followers the cluster has: 1 to 8.</summary>
    public static IResourceBuilder<KvStoreResource> WithFollowers(
        this IResourceBuilder<KvStoreResource> cluster, int count)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(count, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, FollowersMax);
        var nodes = cluster.Resource.AllNodes;
        var resources = cluster.ApplicationBuilder.Resources;
        for (; nodes.Count > count + 1; nodes.RemoveAt(nodes.Count - 1))
        {
            // A container, where it is published.
            resources.Remove(resources.Single(resource => resource.Name == nodes[^1].Name));
        }

        while (nodes.Count < count + 1)
        {
            cluster.AddNode(nodes.Count == 0 ? "leader" : $"follower{nodes.Count}");
        }

        return cluster.WithClusterCommands();
    }

    /// <summary>
    /// Says how many followers must confirm a write before it counts. Without it, 3 must, or all when there are fewer.
    /// </summary>
    public static IResourceBuilder<KvStoreResource> WithWriteQuorum(
        this IResourceBuilder<KvStoreResource> cluster, int followers)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(followers, 1);
        cluster.Resource.WriteQuorum = followers;
        return cluster.WithNumber("WRITE_QUORUM", followers);
    }

    /// <summary>
    /// Simulates a slow network: each follower shows and confirms each write after a random time in this range.
    /// </summary>
    public static IResourceBuilder<KvStoreResource> WithLag(
        this IResourceBuilder<KvStoreResource> cluster, int minMs, int maxMs) =>
        cluster.WithNumber("MIN_DELAY_MS", minMs).WithNumber("MAX_DELAY_MS", maxMs);

    /// <summary>
    /// Keeps the data when the application ends. A published cluster always does, in a volume for each node.
    /// </summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="path">
    /// The folder, relative to the AppHost's; without it, one among the user's application data.
    /// </param>
    public static IResourceBuilder<KvStoreResource> WithDataVolume(
        this IResourceBuilder<KvStoreResource> cluster, string? path = null)
    {
        var userData = Environment.GetFolderPath(
            Environment.SpecialFolder.LocalApplicationData, Environment.SpecialFolderOption.Create);
        cluster.Resource.IsTemporary = false;
        cluster.Resource.DataPath = path is null
            ? Path.Combine(userData, "kvstore", VolumeNameGenerator.Generate(cluster, "data"))
            : Path.GetFullPath(path, cluster.ApplicationBuilder.AppHostDirectory);
        return cluster;
    }

    private static IResourceBuilder<KvStoreResource> WithNumber(
        this IResourceBuilder<KvStoreResource> cluster, string name, int value) =>
        cluster.WithEnvironment(name, value.ToString(CultureInfo.InvariantCulture));

    // The cluster is no process, so it runs when the application does; its health says the rest.
    private static async Task RunAsync(
        KvStoreResource cluster, InitializeResourceEvent started, CancellationToken cancellationToken)
    {
        await started.Eventing.PublishAsync(
            new BeforeResourceStartedEvent(cluster, started.Services), cancellationToken);
        await started.Notifications.PublishUpdateAsync(cluster, state => state with
        {
            State = KnownResourceStates.Running,
            StartTimeStamp = DateTime.UtcNow,
        });
        var application = started.Services.GetRequiredService<IHostApplicationLifetime>();
        _ = ShowAsync(cluster, started.Notifications, application.ApplicationStopping);
        if (cluster.IsTemporary)
        {
            application.ApplicationStopped.Register(() => Delete(cluster.DataPath));
        }
    }

    // Aspire asks a healthy resource twice a minute how it is. Who leads stands in its list within seconds. It ends by
    // being cancelled.
    private static async Task ShowAsync(
        KvStoreResource cluster, ResourceNotificationService notifications, CancellationToken stopping)
    {
        for (var shown = ""; ; await Task.Delay(ShowPeriod, stopping))
        {
            var words = $"{await ClusterStatus.ReadAsync(cluster, stopping)}";
            if (words != shown)
            {
                shown = words;
                ResourcePropertySnapshot source = new(CustomResourceKnownProperties.Source, words);
                await notifications.PublishUpdateAsync(cluster, state => state with { Properties = [source] });
            }
        }
    }

    private static void Delete(string folder)
    {
        try
        {
            Directory.Delete(folder, recursive: true);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // Windows keeps the files of a node that is still ending. They are in the folder that it empties itself.
        }
    }
}
