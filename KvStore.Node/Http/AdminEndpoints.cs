using KvStore.Node.Configuration;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Http;

/// <summary>What the people who run a cluster may do to it; every call needs the cluster secret.</summary>
internal static class AdminEndpoints
{
    private const int CutSecondsMax = 600;

    private static readonly TimeSpan TransferPatience = TimeSpan.FromSeconds(15);

    public static void MapAdmin(this IEndpointRouteBuilder app)
    {
        app.MapPost("/admin/replication/{follower}/pause", (string follower, NodeLoop loop, ILogger<NodeLoop> logger) =>
            PauseAsync(loop, follower, isPaused: true, logger)).WithClusterSecret().OnLeader().Produces<AdminInfo>();
        app.MapPost("/admin/replication/{follower}/resume", (string follower, NodeLoop loop, ILogger<NodeLoop> logger) =>
            PauseAsync(loop, follower, isPaused: false, logger)).WithClusterSecret().OnLeader().Produces<AdminInfo>();
        app.MapPost("/admin/handover/{node}", HandOverAsync).WithClusterSecret().Produces<AdminInfo>();
        app.MapPost("/admin/cut/{seconds}", CutOff).WithClusterSecret().Produces<AdminInfo>();
        app.MapGet("/admin/snapshot", SendSnapshotAsync).WithClusterSecret().Produces(200, contentType: "application/octet-stream");
    }

    private static async Task<IResult> PauseAsync(NodeLoop loop, string follower, bool isPaused, ILogger logger)
    {
        ApiException.ThrowIf(loop.PeerOf(follower) is null, NoSuchFollower(loop, follower));
        await loop.DoAsync(replica => replica.Raft.Pause(follower, isPaused));
        var status = isPaused ? "paused" : "resumed";
        logger.ReplicationPaused(follower, status);
        return JsonAnswer.Of(new AdminInfo(status, follower));
    }

    private static async Task<IResult> HandOverAsync(string node, NodeLoop loop, NodeOptions options)
    {
        ApiException.ThrowIf(loop.PeerOf(node) is null && node != options.NodeId, NoSuchFollower(loop, node));
        return await loop.TransferAsync(node, TransferPatience) is { } refusal
            ? ApiProblem.Busy(refusal)
            : JsonAnswer.Of(new AdminInfo("leads", node));
    }

    private static IResult CutOff(string seconds, PeerLinks links, NodeOptions options, ILogger<PeerLinks> logger)
    {
        var time = ApiException.Number("The time in seconds", seconds, min: 1, CutSecondsMax);
        links.CutOff(TimeSpan.FromSeconds(time));
        logger.CutOff(options.NodeId, time);
        return JsonAnswer.Of(new AdminInfo("cut off", options.NodeId));
    }

    private static async Task SendSnapshotAsync(HttpContext context, NodeLoop loop)
    {
        context.Response.ContentType = "application/octet-stream";
        using var backup = await loop.CallAsync(static replica => replica.OpenBackup());
        await Task.Yield(); // The other clients of this thread do not wait for it; see SocketThreads.
        await SnapshotFile.WriteAsync(backup, context.Response.Body, share: 0.2, context.RequestAborted);
    }

    private static ApiProblem NoSuchFollower(NodeLoop loop, string name) => new(
        StatusCodes.Status404NotFound,
        $"'{ApiProblem.Shorten(name)}' is no follower; there are: {string.Join(", ", loop.Peers.Select(peer => peer.Id))}.");
}
