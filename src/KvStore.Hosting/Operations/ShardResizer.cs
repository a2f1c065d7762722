using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using KvStore.Client;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace KvStore.Hosting;

/// <summary>
/// Balances the slots once per run, since the data may have been written with another number of shards, or a resize may
/// have been interrupted. It then stops the surplus shards.
/// </summary>
internal sealed class ShardResizer(KvStoreResource cluster, IServiceProvider services) : BackgroundService
{
    // A client that was sent to a surplus shard has this long to be redirected, rather than disconnected.
    private static readonly TimeSpan StopDelay = TimeSpan.FromSeconds(10);

    private readonly ILogger _logger = services.GetRequiredService<ILogger<DistributedApplication>>();

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        if (cluster.IsDataTemporary)
        {
            return;
        }

        try
        {
            var urls = new Dictionary<string, Uri>();
            foreach (var shard in cluster.Shards)
            {
                urls[shard.ShardName!] = await shard.HttpEndpoint.GetUrlAsync(stoppingToken);
            }

            var client = new ShardClient((await cluster.CreateClientAsync(stoppingToken)).Nodes);
            var surplus = cluster.Shards.Skip(cluster.ShardCount).ToList();
            var rebalancer = new ShardRebalancer(client, urls, surplus.ConvertAll(shard => shard.ShardName!))
            {
                OnProgress = new ResizeProgress(cluster.Name, _logger, TimeProvider.System).Report,
                OutageTimeout = TimeSpan.MaxValue, // The nodes are down while the dashboard asks for a parameter.
            };
            await rebalancer.RunAsync(stoppingToken);
            await Task.WhenAll(surplus.Select(shard => StopAndSetDataAsideAsync(shard, stoppingToken)));
        }
        catch (Exception e)
            when (e is NodeException or DistributedApplicationException or IOException or UnauthorizedAccessException)
        {
            _logger.LogWarning(
                "The slots of {Cluster} stay as they are until the next start: {Reason}", cluster.Name, e.Message);
        }
    }

    // Without its directory, the shard is not started in the next run, and is new if the cluster grows again.
    private async Task StopAndSetDataAsideAsync(KvStoreResource shard, CancellationToken cancellationToken)
    {
        shard.IsRemoved = true;
        await Task.Delay(StopDelay, cancellationToken);
        var notifications = services.GetRequiredService<ResourceNotificationService>();
        foreach (var program in shard.AllNodes.Prepend<IResource>(shard.Primary))
        {
            await services.GetRequiredService<ResourceCommandService>()
                .ExecuteCommandAsync(program, KnownResourceCommands.StopCommand, cancellationToken);
            await notifications.WaitForResourceAsync(
                program.Name, KnownResourceStates.TerminalStates, cancellationToken);
            await notifications.PublishUpdateAsync(program, snapshot => snapshot with { IsHidden = true });
        }

        await notifications.PublishUpdateAsync(
            shard, snapshot => snapshot with { IsHidden = true, State = KnownResourceStates.Finished });
        var path = string.Create(
            CultureInfo.InvariantCulture, $"{shard.DataPath}.removed-{DateTime.UtcNow:yyyyMMdd-HHmmss}");
        Directory.Move(shard.DataPath, path);
        _logger.LogInformation(
            "Removed {Shard} from {Cluster}. Its directory is no longer needed, and is now {Path}",
            shard.ShardName,
            cluster.Name,
            path);
    }
}
