using KvStore.Client;
using KvStore.Node.Runtime;

namespace KvStore.Node.Telemetry;

/// <summary>
/// Creates the node's spans. The replication loop works on many writes at once, so these spans have an explicit parent
/// and neither use nor change <see cref="Activity.Current"/>.
/// </summary>
internal static class NodeTracing
{
    private static readonly ActivitySource Source = new("KvStore.Node");

    public static bool IsEnabled => Source.HasListeners();

    /// <summary>Starts a child span.</summary>
    /// <returns>Null if the parent is not sampled or there is no listener.</returns>
    public static Activity? Start(
        string name, ActivityKind kind, ActivityContext parent, DateTimeOffset startedAt = default) =>
        parent.TraceFlags.HasFlag(ActivityTraceFlags.Recorded) ? StartDetached(name, kind, parent, startedAt) : null;

    /// <summary>Starts the server span of a Redis command. ASP.NET Core does this for HTTP requests.</summary>
    /// <param name="parent">The client's span; <c>default</c> to start a trace.</param>
    /// <returns>Null if the command is not sampled.</returns>
    public static Activity? StartRequest(string name, ActivityContext parent)
    {
        var span = IsEnabled ? StartDetached(name, ActivityKind.Server, parent) : null;
        return span is { IsAllDataRequested: true } ? span : null;
    }

    /// <summary>Records a child span that has finished, for the log entry at an index.</summary>
    /// <param name="age">How long ago it has finished.</param>
    public static void Record(
        string name, ActivityContext parent, TimeSpan duration, long index, TimeSpan age = default)
    {
        var endedAt = DateTimeOffset.UtcNow - age; // The clock of all other spans.
        using var span = Start(name, ActivityKind.Internal, parent, endedAt - duration);
        span?.SetTag("kvstore.version", index).SetEndTime(endedAt.UtcDateTime);
    }

    /// <summary>Records a wait of a write as a span such as <c>wait for size limit</c>.</summary>
    /// <param name="age">How long ago it has ended.</param>
    public static void RecordWait(ActivityContext parent, WaitReason reason, TimeSpan duration, TimeSpan age)
    {
        var name = NodeMetrics.GetName(reason);
        var endedAt = DateTimeOffset.UtcNow - age;
        using var span = Start($"wait for {name.Replace('_', ' ')}", ActivityKind.Internal, parent, endedAt - duration);
        span?.SetTag("kvstore.reason", name).SetEndTime(endedAt.UtcDateTime);
    }

    /// <summary>Records a failover that is over as a trace, with a span for each step.</summary>
    /// <returns>The ID of the trace; null if it is not sampled.</returns>
    public static string? RecordFailover(FailoverInfo failover)
    {
        using var root = StartDetached("failover", ActivityKind.Internal, parent: default, failover.StartedAt);
        if (root is not { Recorded: true })
        {
            return null;
        }

        var at = failover.StartedAt;
        foreach (var step in failover.Steps)
        {
            using var span = Start(step.Name, ActivityKind.Internal, root.Context, at);
            at = at.AddSeconds(step.Seconds);
            span?.SetEndTime(at);
        }

        root.SetTag("kvstore.leader", failover.Leader)
            .SetTag("kvstore.term", failover.Term)
            .SetTag("kvstore.reason", failover.Cause.Reason)
            .SetTag("kvstore.recovered_sessions", failover.RecoveredSessions)
            .SetEndTime(at);
        return root.TraceId.ToString();
    }

    private static Activity? StartDetached(
        string name, ActivityKind kind, ActivityContext parent, DateTimeOffset startedAt = default)
    {
        var ambient = Activity.Current;
        Activity.Current = null;
        var span = Source.StartActivity(name, kind, parent, startTime: startedAt);
        Activity.Current = ambient;
        return span;
    }
}
