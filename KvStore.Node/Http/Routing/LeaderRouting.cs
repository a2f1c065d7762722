using KvStore.Node.Listeners;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// Builds a follower's responses to requests that only the leader serves. Any node can become the leader, so every node
/// maps every route and checks its role per request.
/// </summary>
internal static class LeaderRouting
{
    private const string NoLeader =
        "The cluster has no leader. Retry in a moment, and check GET /replication if this persists.";

    private static readonly string[] LeaderOnlyPaths = ["/config", "/writes", "/replication/writes"];

    private static readonly ApiProblem MethodNotAllowed =
        new(StatusCodes.Status405MethodNotAllowed, "Method Not Allowed");

    /// <summary>
    /// Restricts an endpoint to the leader. Other nodes respond with 404 and the leader's URL, or with 503 while there
    /// is no leader.
    /// </summary>
    public static RouteHandlerBuilder RequireLeader(this RouteHandlerBuilder endpoint) =>
        endpoint.WithMetadata(DeferredRefusal.Metadata).AddEndpointFilter((context, next) =>
        {
            var http = context.HttpContext;
            switch (GetStatus(http))
            {
                case { IsLeader: true }:
                    DeferredRefusal.ThrowIfStored(http);
                    return next(context);
                case { LeaderId: { } leaderId }:
                    return new(ApiProblem.NotFound.AsNotLeader(FindUrl(http, leaderId)));
                default:
                    return new(ApiProblem.Unavailable(NoLeader).AsNotLeader());
            }
        });

    /// <summary>
    /// Builds the response for a method that a path does not support. Routing is unaware of roles, so on a follower
    /// this hides the leader's paths and methods.
    /// </summary>
    public static ApiProblem RejectMethod(HttpContext context)
    {
        if (GetStatus(context).IsLeader)
        {
            return MethodNotAllowed;
        }

        var path = context.Request.Path;
        return LeaderOnlyPaths.Any(prefix => path.StartsWithSegments(prefix))
            ? ApiProblem.NotFound
            : MethodNotAllowed with { Allow = GetFollowerMethods(path) };
    }

    /// <summary>Builds the response to a write that reached a node other than the leader.</summary>
    /// <param name="leaderId">The current leader; null if there is none.</param>
    public static ApiProblem RejectWrite(HttpContext context, string? leaderId)
    {
        context.RequestServices.GetRequiredService<ClientConnections>().OnWriteRedirected(context);
        if (leaderId is null)
        {
            return ApiProblem.WriteRejected(NoLeader).AsNotLeader();
        }

        var allowed = GetFollowerMethods(context.Request.Path);
        return MethodNotAllowed.AsNotLeader(FindUrl(context, leaderId)) with { Allow = allowed };
    }

    /// <summary>Redirects a linearizable read that this node cannot serve to the leader, with a 307.</summary>
    /// <remarks>
    /// Unlike a write, a read is safe for clients to resend automatically. Proxying the read instead would hide from
    /// the client which node is the leader and how to reach it.
    /// </remarks>
    public static ApiProblem RedirectToLeader(HttpContext context)
    {
        var leaderUrl = FindUrl(context, GetStatus(context).LeaderId);
        if (leaderUrl is null)
        {
            return ApiProblem.Unavailable(NoLeader).AsNotLeader();
        }

        _ = RequestTarget.TryGetEncodedKey(context, out var encodedKey);
        return new ApiProblem(
            StatusCodes.Status307TemporaryRedirect,
            $"This node cannot get the latest writes now. Send the request to {leaderUrl}.")
        {
            Leader = leaderUrl,
            IsNotLeader = true,
            Location = $"{leaderUrl}/keys/{encodedKey}{context.Request.QueryString}",
        };
    }

    /// <summary>Marks a problem as the refusal of a request that the leader would have served.</summary>
    /// <param name="leaderUrl">The leader's public URL; null if it is unknown.</param>
    public static ApiProblem AsNotLeader(this ApiProblem problem, string? leaderUrl = null) =>
        problem with { Leader = leaderUrl, IsNotLeader = true };

    private static ReplicaStatus GetStatus(HttpContext context) =>
        context.RequestServices.GetRequiredService<NodeStatus>().Current;

    private static string? FindUrl(HttpContext context, string? nodeId) =>
        context.RequestServices.GetRequiredService<PeerDirectory>().Find(nodeId)?.Url;

    // Returns a follower's Allow header for a path that accepts writes on the leader, or null for any other path.
    private static string? GetFollowerMethods(PathString path)
    {
        if (path.StartsWithSegments("/keys"))
        {
            return HttpMethods.Get;
        }

        return path.StartsWithSegments("/batch") ? "" : null;
    }
}
