using KvStore.Node.Configuration;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Http;

/// <summary>What the people who run a cluster may do to it; every call needs the cluster secret.</summary>
internal static class AdminEndpoints
{
    private const int MaxIsolationSeconds = 600;

    private static readonly TimeSpan TransferTimeout = TimeSpan.FromSeconds(15);

    public static void MapAdminEndpoints(this IEndpointRouteBuilder app)
    {
        app.MapPost(
            "/admin/replication/{follower}/pause",
            (string follower, ReplicationLoop loop, ILogger<ReplicationLoop> logger) =>
                PauseAsync(loop, follower, isPaused: true, logger))
            .RequireClusterSecret()
            .RequireLeader()
            .Produces<AdminInfo>();
        app.MapPost(
            "/admin/replication/{follower}/resume",
            (string follower, ReplicationLoop loop, ILogger<ReplicationLoop> logger) =>
                PauseAsync(loop, follower, isPaused: false, logger))
            .RequireClusterSecret()
            .RequireLeader()
            .Produces<AdminInfo>();
        app.MapPost("/admin/handover/{node}", TransferLeadershipAsync).RequireClusterSecret().Produces<AdminInfo>();
        app.MapPost("/admin/cut/{seconds}", Isolate).RequireClusterSecret().Produces<AdminInfo>();
        app.MapGet("/admin/snapshot", SendSnapshotAsync)
            .RequireClusterSecret()
            .Produces(200, contentType: "application/octet-stream");
    }

    private static async Task<IResult> PauseAsync(ReplicationLoop loop, string follower, bool isPaused, ILogger logger)
    {
        ApiException.ThrowIf(loop.FindPeer(follower) is null, NoSuchFollower(loop, follower));
        await loop.InvokeAsync(replica => replica.Raft.SetReplicationPaused(follower, isPaused));
        var status = isPaused ? "paused" : "resumed";
        logger.ReplicationPaused(follower, status);
        return JsonResponse.Create(new AdminInfo(status, follower));
    }

    private static async Task<IResult> TransferLeadershipAsync(string node, ReplicationLoop loop, NodeOptions options)
    {
        ApiException.ThrowIf(loop.FindPeer(node) is null && node != options.NodeId, NoSuchFollower(loop, node));
        return await loop.TransferLeadershipAsync(node, TransferTimeout) is { } refusal
            ? ApiProblem.Unavailable(refusal)
            : JsonResponse.Create(new AdminInfo("leads", node));
    }

    private static IResult Isolate(
        string seconds, PeerConnectionManager links, NodeOptions options, ILogger<PeerConnectionManager> logger)
    {
        var time = ApiException.ParseInteger("The time in seconds", seconds, min: 1, MaxIsolationSeconds);
        links.Isolate(TimeSpan.FromSeconds(time));
        logger.NodeIsolated(options.NodeId, time);
        return JsonResponse.Create(new AdminInfo("cut off", options.NodeId));
    }

    private static async Task SendSnapshotAsync(HttpContext context, ReplicationLoop loop)
    {
        context.Response.ContentType = "application/octet-stream";
        using var backup = await loop.QueryAsync(static replica => replica.OpenBackup());
        await Task.Yield(); // The other clients of this thread do not wait for it; see SocketThreads.
        await SnapshotFile.WriteAsync(backup, context.Response.Body, dutyCycle: 0.2, context.RequestAborted);
    }

    private static ApiProblem NoSuchFollower(ReplicationLoop loop, string name) => new(
        StatusCodes.Status404NotFound,
        $"'{ApiProblem.Truncate(name)}' is no follower; there are: {string.Join(", ", loop.Peers.Select(peer => peer.Id))}.");
}
