using Aspire.Hosting.ApplicationModel;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace KvStore.Hosting;

/// <summary>
/// Reports a node as healthy if it has no problem and is either the leader or following one, and as degraded while it
/// has raised an alarm.
/// </summary>
internal sealed class NodeHealthCheck(KvStoreNodeResource node) : IHealthCheck
{
    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        var status = await node.PollAsync(cancellationToken);
        return status switch
        {
            null => HealthCheckResult.Unhealthy("Unreachable"),
            { Problem: { } problem } => HealthCheckResult.Unhealthy(problem),
            { Alarms: { Count: > 0 } alarms } =>
                HealthCheckResult.Degraded(string.Join(' ', alarms.Select(alarm => alarm.Message))),
            { Role: "leader" } => HealthCheckResult.Healthy($"Leader in term {status.Term}"),
            { Leader: { } leader } => HealthCheckResult.Healthy($"Follower of {leader} in term {status.Term}"),
            _ => HealthCheckResult.Unhealthy("No contact with a leader"),
        };
    }
}
