using System.Net;
using Aspire.Hosting.ApplicationModel;
using KvStore.Client;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace KvStore.Hosting;

/// <summary>
/// Reports a cluster as healthy once a probe write has succeeded, and from then on while it has a healthy leader that
/// the primary endpoint reaches.
/// </summary>
/// <remarks>
/// Alarms degrade only the nodes. <c>WaitFor</c> does not start an application while the cluster is degraded, although
/// the application may be what deletes the data that exceeds the quota.
/// </remarks>
internal sealed class ClusterHealthCheck(KvStoreResource cluster) : IHealthCheck
{
    // Written and immediately deleted.
    private const string ProbeKey = "aspire/ready";

    private static readonly TimeSpan StartupWait = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan StartupPollInterval = TimeSpan.FromMilliseconds(200);

    private bool _hasProbeSucceeded;

    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        if (cluster.IsRemoved)
        {
            return HealthCheckResult.Healthy("The shard has been removed.");
        }

        if (!_hasProbeSucceeded)
        {
            await WaitForPrimaryAsync(cancellationToken);
        }

        var status = await cluster.PollAsync(cancellationToken);
        if (status.Leader?.Status is not { Problem: null })
        {
            var details = new[] { $"{status}.", status.GetAdvice(), DescribeMissingMembers(status) };
            return HealthCheckResult.Unhealthy(string.Join(' ', details.OfType<string>()));
        }

        try
        {
            var client = (await cluster.CreateClientAsync(cancellationToken)).Nodes;
            var primary = await cluster.HttpEndpoint.GetUrlAsync(cancellationToken);
            await client.CheckPrimaryAsync(primary, cancellationToken);
            if (!_hasProbeSucceeded)
            {
                await ProbeAsync(client, primary, cancellationToken);
                _hasProbeSucceeded = true;
            }

            return HealthCheckResult.Healthy(status.ToString());
        }
        catch (NodeException e)
        {
            return HealthCheckResult.Unhealthy($"{status}. The primary endpoint does not accept writes: {e.Message}");
        }
    }

    private static async Task ProbeAsync(NodeClient client, Uri primary, CancellationToken cancellationToken)
    {
        try
        {
            await client.WriteAsync(primary, new WriteBody(ProbeKey, ""), traceId: null, cancellationToken);
            await client.DeleteAsync(primary, ProbeKey, cancellationToken);
        }
        catch (NodeException e) when (e.StatusCode == HttpStatusCode.InsufficientStorage)
        {
            // The write has reached the leader, which still accepts the deletions that free space.
        }
        catch (NodeException e) when (e.StatusCode == HttpStatusCode.TemporaryRedirect)
        {
            // Another shard has the key. This one knows that from a slot map that it has written.
        }
    }

    // Aspire waits up to 5 s before it repeats a failed check, and the application would start that much later.
    private async Task WaitForPrimaryAsync(CancellationToken cancellationToken)
    {
        var client = (await cluster.CreateClientAsync(cancellationToken)).Nodes;
        var primary = await cluster.HttpEndpoint.GetUrlAsync(cancellationToken);
        for (var waited = Stopwatch.StartNew(); waited.Elapsed < StartupWait;)
        {
            try
            {
                await client.CheckPrimaryAsync(primary, cancellationToken);
                if (cluster.ShardName is null
                    || await new ShardClient(client).GetShardAsync(primary, cancellationToken) is { Problem: null })
                {
                    return;
                }
            }
            catch (NodeException)
            {
                // The check itself reports why.
            }

            await Task.Delay(StartupPollInterval, cancellationToken);
        }
    }

    private string? DescribeMissingMembers(ClusterStatus status)
    {
        var missing = status.Nodes.Where(node => node.Status is null).Select(node => node.Id)
            .Except(cluster.AllNodes.Select(node => node.Id))
            .ToList();
        return missing.Count == 0
            ? null
            : $"The AppHost does not start these members, and they do not answer: {string.Join(", ", missing)}. "
                + "Start them as before, by hand or with a larger count in WithFollowers.";
    }
}
