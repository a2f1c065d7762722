using KvStore.Node.Peers;
using KvStore.Node.Replication;

namespace KvStore.Node.Http;

/// <summary>
/// Middleware for a node that lacks the cluster's data (see <see cref="Replica.Unavailability"/>). It would report
/// keys as missing and know the wrong users, so the node serves only its status and its peers.
/// </summary>
internal static class StoreAvailability
{
    private static readonly PathString[] PathsWithoutData =
        ["/", "/alive", "/health", "/metrics", "/replication", "/openapi/v1.json", PeerConnectionManager.Path];

    public static void UseStoreAvailability(this WebApplication app)
    {
        var loop = app.Services.GetRequiredService<ReplicationLoop>();
        app.Use((context, next) => loop.Unavailability is { } reason && !PathsWithoutData.Contains(context.Request.Path)
            ? Refuse(context, loop, reason).ExecuteAsync(context)
            : next(context));
    }

    // Like any follower, the node points a write to the leader.
    private static ApiProblem Refuse(HttpContext context, ReplicationLoop loop, string reason)
    {
        var request = context.Request;
        var leaderId = loop.Status.LeaderId;
        var isWrite = !HttpMethods.IsGet(request.Method)
            && (request.Path.StartsWithSegments("/keys") || request.Path.StartsWithSegments("/batch"));
        if (!isWrite)
        {
            return ApiProblem.Unavailable(reason).AsNotLeader(loop.FindPeer(leaderId)?.Url);
        }

        return leaderId is null
            ? WriteProblems.Unavailable(reason).AsNotLeader()
            : LeaderRouting.RejectWrite(context, loop, leaderId);
    }
}
