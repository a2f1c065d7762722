using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace KvStore.Hosting;

/// <summary>A cluster is healthy from its first write on, for as long as it takes writes.</summary>
internal sealed class ClusterHealthCheck(KvStoreResource cluster) : IHealthCheck
{
    private const string ProbeKey = "aspire/ready"; // It has a value for a moment.

    private bool _hasWritten;

    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        var view = await ClusterStatus.ReadAsync(cluster, cancellationToken);
        if (view.Leader is not { Problem: null })
        {
            var problem = (view.Leader ?? view.Reports.FirstOrDefault(node => node.Problem is not null))?.Problem;
            return HealthCheckResult.Unhealthy($"{view}. {problem}".TrimEnd());
        }

        try
        {
            if (!_hasWritten)
            {
                var write = new { key = ProbeKey, value = "" };
                await ClusterStatus.AskLeaderAsync(cluster, HttpMethod.Post, "/keys", write, cancellationToken);
                await ClusterStatus.AskLeaderAsync(
                    cluster, HttpMethod.Delete, $"/keys/{ProbeKey}", null, cancellationToken);
                _hasWritten = true;
            }

            return HealthCheckResult.Healthy($"{view}");
        }
        catch (DistributedApplicationException e)
        {
            return HealthCheckResult.Unhealthy($"{view}. It takes no writes yet: {e.Message}");
        }
    }
}

/// <summary>A node is healthy when it leads, or follows who does.</summary>
internal sealed class NodeHealthCheck(KvStoreNodeResource node) : IHealthCheck
{
    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default) =>
        await ClusterStatus.ReadAsync(node, cancellationToken) switch
        {
            null => HealthCheckResult.Unhealthy("does not answer"),
            { Problem: { } problem } => HealthCheckResult.Unhealthy(problem),
            { Role: "leader" } report => HealthCheckResult.Healthy($"leads in term {report.Term}"),
            { Leader: { } leader } report => HealthCheckResult.Healthy($"follows {leader} in term {report.Term}"),
            _ => HealthCheckResult.Unhealthy("hears no leader"),
        };
}
