using System.Diagnostics.Metrics;
using KvStore.Client;
using KvStore.Node.Backups;
using KvStore.Node.Configuration;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Redis;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>The part of the composition root that makes a node a member of a shard.</summary>
internal static class ShardServices
{
    // A primary endpoint holds a request for this long while its shard elects a leader.
    private static readonly TimeSpan PublishTimeout = TimeSpan.FromSeconds(15);

    /// <summary>Registers the services of a shard. A node without <c>SHARD</c> gets none.</summary>
    /// <param name="addScript">Caches a script that has come from another shard.</param>
    public static void AddSharding(
        this IServiceCollection services, NodeOptions options, Action<Transaction, MovedScript> addScript)
    {
        if (options.Sharding is null)
        {
            return;
        }

        services.AddSingleton(options.Sharding);
        services.AddSingleton<ShardRouter>();
        services.AddSingleton(_ => new HttpMessageInvoker(NodeClient.CreateHandler(options.Certificates)));
        services.AddSingleton(provider => new NodeClient(provider.GetRequiredService<HttpMessageInvoker>())
        {
            Credentials = options.AdminCredentials,
            Guard = options.Guard,
            CredentialsHint = "Give all shards the same CLUSTER_SECRET.",
            OperationTimeout = PublishTimeout,
            SuppressesTracing = true,
        });
        services.AddSingleton<ShardClient>();
        services.AddSingleton(provider =>
        {
            var router = provider.GetRequiredService<ShardRouter>();
            var client = provider.GetRequiredService<ShardClient>();
            var backups = provider.GetRequiredService<BackupService>().Agent;
            return new MoveContext(
                options.Sharding.Name,
                provider.GetRequiredService<Replica>(),
                options.Limits,
                (request, cancellationToken) => MoveService.SendAsync(
                    router, client, provider.GetRequiredService<MoveContext>(), request, cancellationToken),
                addScript,
                provider.GetRequiredService<TimeProvider>(),
                Random.Shared,
                provider.GetRequiredService<ILogger<SlotMover>>())
            {
                Address = options.Sharding.Find(options.Sharding.Name)!.Entry,
                ConfiguredShards = [.. options.Sharding.Shards.Select(shard => shard.Name)],
                HasBackedUp = index => backups?.HasBackedUp(index) != false,
            };
        });
        services.AddSingleton<SlotMover>();
        services.AddHostedService<MoveService>();
        services.AddSingleton(provider => new ShardMonitor(
            provider.GetRequiredService<ShardRouter>(),
            provider.GetRequiredService<SlotMover>().Members,
            provider.GetRequiredService<MoveContext>(),
            provider.GetRequiredService<ShardClient>().GetShardAsync,
            provider.GetRequiredService<TimeProvider>(),
            provider.GetRequiredService<ILogger<ShardMonitor>>()));
        services.AddHostedService(provider => provider.GetRequiredService<ShardMonitor>());
        services.AddSingleton<MessageForwarder>();
        services.AddHostedService(provider => provider.GetRequiredService<MessageForwarder>());
    }

    /// <summary>Connects the services of a shard to the node, whose replica must have started.</summary>
    /// <exception cref="SettingsException">The store is that of another shard. The application is disposed.</exception>
    public static void UseSharding(this WebApplication app, RouteGroupBuilder admin)
    {
        var services = app.Services;
        var router = services.GetService<ShardRouter>();
        var map = services.GetRequiredService<NodeStore>().State.LogTail.Catalog.Slots;
        if (ShardRouter.FindMismatch(router?.Options, map) is { } mismatch)
        {
            ((IDisposable)app).Dispose();
            throw new SettingsException([mismatch]);
        }

        if (router is null)
        {
            admin.MapConversionEndpoint();
            return;
        }

        services.GetRequiredService<BackupService>().Agent?.MayBackUp = () => router.HasCurrentData;
        app.UseLateRedirection(router);
        app.MapShardEndpoints(admin);
        admin.MapMoveEndpoints();
        var forwarder = services.GetRequiredService<MessageForwarder>();
        var redis = services.GetRequiredService<RedisServer>();
        forwarder.HasPublishersBefore = term =>
            redis.Connections.Any(client => client.Relay?.LeaderTerm < term && RelayHandover.MayPublish(client));
        var catchUp = services.GetRequiredService<NodeStatus>().CatchUp;

        // A node that has not caught up may have admitted clients that the cluster has since locked out.
        services.GetRequiredService<PubSubBroker>().OnPublished = (publication, leaderTerm) =>
        {
            if (catchUp.HasCaughtUp)
            {
                forwarder.Forward(publication, leaderTerm);
            }
        };
        var meter = services.GetRequiredService<NodeMetrics>().Meter;
        MoveHealth.AddMetrics(meter, services.GetRequiredService<MoveContext>());
        meter.CreateObservableCounter(
            "kvstore.shard.dropped_messages",
            () => forwarder.DroppedCount,
            description: "Messages that were published on this node, and may have missed another shard.");
        meter.CreateObservableGauge(
            "kvstore.shard.slots",
            () => MeasureServedSlots(router),
            description: "The hash slots that this node's shard serves; 0 while its setup is incomplete or wrong.");
    }

    // Zero raises an alert, which a member must not before its first move or after its last.
    private static IEnumerable<Measurement<int>> MeasureServedSlots(ShardRouter router)
    {
        var ranges = router is { Problem: null, Map: { } map } ? map.GetRanges(map.Self) : null;
        return ranges is []
            ? []
            : [new(ranges?.Sum(range => range.Count) ?? 0, [new("kvstore.shard", router.Options.Name)])];
    }
}
