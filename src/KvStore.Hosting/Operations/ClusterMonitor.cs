using Aspire.Hosting.ApplicationModel;
using KvStore.Client;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace KvStore.Hosting;

/// <summary>
/// Polls a cluster, and keeps the dashboard's Source column, the nodes' states and the commands' states up to date.
/// Aspire checks a healthy resource only every 30 s, which is too slow to follow a leader or membership change.
/// </summary>
internal sealed class ClusterMonitor(KvStoreResource cluster, IServiceProvider services) : BackgroundService
{
    /// <summary>The state of a running node that is no longer a member. Aspire shows no health in this state.</summary>
    public const string RemovedState = "Removed";

    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(3);

    /// <summary>Polls the cluster now, and publishes what has changed.</summary>
    public static async Task RefreshAsync(
        KvStoreResource cluster, IServiceProvider services, CancellationToken cancellationToken)
    {
        var notifications = services.GetRequiredService<ResourceNotificationService>();

        // Without the lock, a slow poll could replace the result of a later one.
        await cluster.StatusLock.WaitAsync(cancellationToken);
        try
        {
            var previous = cluster.Status;
            var status = await cluster.PollAsync(cancellationToken);
            cluster.Status = status;

            // Each update also makes Aspire ask for the states of the resource's commands.
            var hasChanged = Describe(status) != Describe(previous) || !status.Members.SequenceEqual(previous.Members);
            if (hasChanged)
            {
                var source = new ResourcePropertySnapshot(CustomResourceKnownProperties.Source, Describe(status));
                await notifications.PublishUpdateAsync(cluster, snapshot => snapshot with { Properties = [source] });
            }

            // Aspire resets the state to Running whenever it observes the process, so Removed is published repeatedly.
            foreach (var node in cluster.AllNodes.Where(node => hasChanged || status.IsRemoved(node.Id)))
            {
                await notifications.PublishUpdateAsync(node, snapshot => UpdateState(snapshot, node.Id, status));
            }
        }
        finally
        {
            cluster.StatusLock.Release();
        }
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var timer = new PeriodicTimer(PollInterval);
        while (await timer.WaitForNextTickAsync(stoppingToken))
        {
            await RefreshAsync(cluster, services, stoppingToken);
        }
    }

    // The advice comes first, because the dashboard shortens the column.
    private static string Describe(ClusterStatus status) => $"{status.GetAdvice()} {status}".TrimStart();

    private static CustomResourceSnapshot UpdateState(CustomResourceSnapshot snapshot, string id, ClusterStatus status)
    {
        var state = snapshot.State?.Text;
        if (state == KnownResourceStates.Running && status.IsRemoved(id))
        {
            return snapshot with { State = new ResourceStateSnapshot(RemovedState, KnownResourceStateStyles.Info) };
        }

        return state == RemovedState && !status.IsNonMember(id)
            ? snapshot with { State = KnownResourceStates.Running }
            : snapshot;
    }
}
