using KvStore.Transport;

namespace KvStore.Proxy;

/// <summary>Names the spans of relayed requests, and records how long a failover has held requests up.</summary>
internal static class ProxyTracing
{
    private static readonly ActivitySource Source = new("KvStore.Proxy");

    public static bool IsEnabled => Source.HasListeners();

    /// <summary>Names the current span after the node's route. The proxy itself routes nothing.</summary>
    public static void NameRequest(HttpRequest request)
    {
        if (Activity.Current is { IsAllDataRequested: true } span && FindRoute(request.Path) is { } route)
        {
            span.DisplayName = $"{span.DisplayName} {route}";
            span.SetTag("http.route", route);
        }
    }

    /// <summary>Records a wait for a leader that ends now.</summary>
    /// <param name="parent">The span of the request; <c>default</c> to start a trace.</param>
    /// <param name="leaderId">The node that gets the request; null if the proxy has given up.</param>
    public static void RecordWait(ActivityContext parent, TimeSpan duration, string? leaderId)
    {
        using var span = Source.StartActivity(
            "wait for leader", ActivityKind.Internal, parent, startTime: DateTimeOffset.UtcNow - duration);
        span?.SetTag("kvstore.leader", leaderId);
        if (leaderId is null)
        {
            span?.SetError("no_leader", "No leader took the request.");
        }
    }

    // A span's name must not contain anything that a client has chosen.
    private static string? FindRoute(PathString path) => path.Value?.Split('/', 3) switch
    {
        [_, "" or "keys" or "batch" or "state"] or [_, "config", "quorum" or "lag"] => path.Value,
        [_, "admin", "shard/moves"] => path.Value,
        [_, "keys", _] => "/keys/{key}",
        [_, "writes", _] => "/writes/{version}",
        [_, ("admin" or "config" or "replication" or "openapi") and var group, _] => $"/{group}/{{*path}}",
        _ => null,
    };
}
