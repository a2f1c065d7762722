using KvStore.Node.Peers;
using KvStore.Node.Redis;
using KvStore.Node.Replication;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// Middleware for a node that lacks the cluster's data (see <see cref="NodeStatus.Unavailability"/>). It would report
/// keys as missing and know the wrong users, so the node serves only its status and its peers. It also
/// holds requests briefly while the node is about to admit clients (see <see cref="UserStore.AdmitsClients"/>).
/// </summary>
internal static class StoreAvailability
{
    private static readonly PathString[] PathsWithoutData =
    [
        "/", "/alive", "/health", "/metrics", "/replication", "/openapi/v1.json", PeerConnectionManager.Path,
        "/admin/recovery", // A node that is still joining may have the only copy of the log.
    ];

    public static void UseStoreAvailability(this WebApplication app)
    {
        var nodeStatus = app.Services.GetRequiredService<NodeStatus>();
        var peers = app.Services.GetRequiredService<PeerDirectory>();
        var users = app.Services.GetRequiredService<UserStore>();
        app.Use((context, next) =>
        {
            if (nodeStatus.Unavailability is { } reason && NeedsData(context))
            {
                return Refuse(context, reason, nodeStatus.Current.LeaderId, peers).ExecuteAsync(context);
            }

            return nodeStatus.CatchUp.IsCatchingUp && NeedsData(context) ? HoldAsync(context, next) : next(context);
        });

        async Task HoldAsync(HttpContext context, RequestDelegate next)
        {
            if (!users.AdmitsClients && !Caller.PresentsSecret(context, users))
            {
                var dropped = context.GetTicket().Dropped;
                await nodeStatus.WaitForCatchUpAsync(dropped);

                // Whatever the endpoint, the wait has shown that the password is not the secret.
                Caller.ReportGuessWhileCatchingUp(context, users);
                if (dropped.IsCancellationRequested)
                {
                    context.Abort();
                    return;
                }
            }

            await next(context);
        }
    }

    private static bool NeedsData(HttpContext context) => !PathsWithoutData.Contains(context.Request.Path);

    // Like any follower, the node points a write to the leader.
    private static ApiProblem Refuse(HttpContext context, string reason, string? leaderId, PeerDirectory peers)
    {
        var request = context.Request;
        var isWrite = !HttpMethods.IsGet(request.Method)
            && (request.Path.StartsWithSegments("/keys") || request.Path.StartsWithSegments("/batch"));
        if (!isWrite)
        {
            return ApiProblem.Unavailable(reason).AsNotLeader(peers.Find(leaderId)?.Url);
        }

        return leaderId is null
            ? ApiProblem.WriteRejected(reason).AsNotLeader()
            : LeaderRouting.RejectWrite(context, leaderId);
    }
}
