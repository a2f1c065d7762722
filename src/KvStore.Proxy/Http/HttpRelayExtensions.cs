using KvStore.Transport;

namespace KvStore.Proxy;

/// <summary>Sets up a proxy's HTTP server, which relays everything except the proxy's own probes and metrics.</summary>
internal static class HttpRelayExtensions
{
    private const string ReadinessPath = "/ready";

    public static void UseHttpRelay(this WebApplication app)
    {
        var relay = app.Services.GetRequiredService<HttpRelay>();
        app.UseExceptionProblems();
        app.Use(next => context => IsAboutProxy(context) ? next(context) : relay.RelayAsync(context));
        app.Use(RefuseInputAsync);
        app.UseRouting();
        app.MapDefaultEndpoints(mapHealth: false);
        app.MapMethods(ReadinessPath, [HttpMethods.Get, HttpMethods.Head], CheckReadinessAsync).DisableHttpMetrics();
    }

    // Kestrel's path alone is not enough: it turns /keys/../alive, which names a key, into /alive.
    private static bool IsAboutProxy(HttpContext context) =>
        context.Request.Path.Value is "/alive" or ReadinessPath or "/metrics"
        && (HttpMethods.IsGet(context.Request.Method) || HttpMethods.IsHead(context.Request.Method))
        && !RequestTarget.TryGetEncodedKey(context, out _);

    private static Task RefuseInputAsync(HttpContext context, RequestDelegate next)
    {
        var request = context.Request;
        var name = request.QueryString.Value is { Length: > 1 } query
            ? query[1..]
            : ApiHeaders.Conditional.FirstOrDefault(request.Headers.ContainsKey);
        return name is null
            ? next(context)
            : throw new ApiException(ApiProblem.Unprocessable(
                $"{request.Path} accepts no parameters or conditional headers. Remove '{ApiProblem.Truncate(name)}'."));
    }

    // Unlike the leader's /health, this ignores the cluster's problems: the operator needs the proxy to fix them.
    private static async Task<IResult> CheckReadinessAsync(RedisEndpoint redis, CancellationToken aborted)
    {
        if (await redis.Tracker.WaitForLeaderAsync(HttpRelay.ProbeTimeout, aborted) is not { } leader)
        {
            return HttpRelay.Unhealthy();
        }

        return await redis.CanReachAsync(leader, HttpRelay.ProbeTimeout)
            ? new HealthInfo("healthy", "proxy", Id: null, Detail: null, Reasons: null).ToResult()
            : HttpRelay.Unhealthy($"The proxy cannot reach the Redis port of {leader.NodeId}. Its log has the cause.");
    }
}
