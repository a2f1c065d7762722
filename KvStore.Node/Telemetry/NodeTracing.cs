namespace KvStore.Node.Telemetry;

/// <summary>The node's trace source. Its spans belong to writes, and not to the loop that they are made on.</summary>
internal static class NodeTracing
{
    private static readonly ActivitySource Source = new("KvStore.Node");

    /// <summary>Starts a span under another.</summary>
    /// <returns>Null when the parent is not sampled or nobody listens.</returns>
    public static Activity? Start(
        string name, ActivityKind kind, ActivityContext parent, DateTimeOffset startedAt = default) =>
        parent.TraceFlags.HasFlag(ActivityTraceFlags.Recorded) ? StartApart(name, kind, parent, startedAt) : null;

    /// <summary>Starts the span of a request that came by another way than HTTP.</summary>
    /// <returns>Null when it is not sampled.</returns>
    public static Activity? StartRequest(string name) =>
        Source.HasListeners() && StartApart(name, ActivityKind.Server) is { IsAllDataRequested: true } span
            ? span
            : null;

    // With no influence from, or on, what the calling thread runs in.
    private static Activity? StartApart(
        string name, ActivityKind kind, ActivityContext parent = default, DateTimeOffset startedAt = default)
    {
        var ambient = Activity.Current;
        Activity.Current = null;
        var span = Source.StartActivity(name, kind, parent, startTime: startedAt);
        Activity.Current = ambient;
        return span;
    }

    public static void Record(string name, ActivityContext parent, DateTimeOffset endedAt, TimeSpan took, long version)
    {
        using var span = Start(name, ActivityKind.Internal, parent, endedAt - took);
        span?.SetTag("kvstore.version", version).SetEndTime(endedAt.UtcDateTime);
    }
}
