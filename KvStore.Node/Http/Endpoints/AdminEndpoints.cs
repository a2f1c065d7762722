using KvStore.Backup;
using KvStore.Client;
using KvStore.Node.Backups;
using KvStore.Node.Configuration;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>The operator's endpoints under <c>/admin</c>. All of them require the cluster secret.</summary>
internal static class AdminEndpoints
{
    private const string SnapshotMediaType = "application/octet-stream";
    private const int MaxIsolationSeconds = 600;

    private static readonly TimeSpan TransferTimeout = TimeSpan.FromSeconds(15);

    public static void MapAdminEndpoints(this RouteGroupBuilder admin)
    {
        admin.MapPost("/replication/{follower}/pause", PauseAsync)
            .WithSummary("Pause replication to a follower")
            .RequireLeader()
            .Produces<AdminInfo>();
        admin.MapPost("/replication/{follower}/resume", ResumeAsync)
            .WithSummary("Resume replication to a follower")
            .RequireLeader()
            .Produces<AdminInfo>();
        admin.MapPost("/handover/{node}", TransferLeadershipAsync)
            .WithSummary("Make a node the preferred leader and transfer leadership to it")
            .Produces<AdminInfo>();
        admin.MapDelete("/handover", ClearPreferredLeaderAsync)
            .WithSummary("Clear the preferred leader, so that leadership stays wherever it is")
            .ForwardToLeader()
            .Produces<AdminInfo>();
        admin.MapPost("/cut/{seconds}", Isolate)
            .WithSummary("Isolate this node from its peers for some seconds")
            .Produces<AdminInfo>();
        admin.MapPost("/waiting-to-stop", AnnounceStop)
            .WithSummary("Report for 30 s that this node waits to be stopped")
            .Produces<AdminInfo>();
        admin.MapDelete("/waiting-to-stop", WithdrawStop)
            .WithSummary("Stop reporting that this node waits to be stopped")
            .Produces<AdminInfo>();
        admin.MapGet("/snapshot", SendSnapshotAsync)
            .WithSummary("Download a snapshot of the store")
            .Produces(StatusCodes.Status200OK, contentType: SnapshotMediaType);
        admin.MapPost("/backup", BackUpAsync)
            .WithSummary("Write a snapshot to the backup target now, and wait until it is complete")
            .RequireLeader()
            .Produces<BackupInfo>();
    }

    private static Task<IResult> PauseAsync(
        string follower, NodeStatus nodeStatus, ReplicationLoop loop, ILogger<ReplicationLoop> logger) =>
        SetPausedAsync(follower, isPaused: true, nodeStatus.Current, loop, logger);

    private static Task<IResult> ResumeAsync(
        string follower, NodeStatus nodeStatus, ReplicationLoop loop, ILogger<ReplicationLoop> logger) =>
        SetPausedAsync(follower, isPaused: false, nodeStatus.Current, loop, logger);

    private static async Task<IResult> SetPausedAsync(
        string follower, bool isPaused, ReplicaStatus current, ReplicationLoop loop, ILogger logger)
    {
        if (current.Peers.All(peer => peer.NodeId != follower))
        {
            return UnknownFollower(follower, current);
        }

        await loop.InvokeAsync(replica => replica.RaftNode.SetReplicationPaused(follower, isPaused));
        var status = isPaused ? "paused" : "resumed";
        logger.ReplicationPauseChanged(follower, status);
        return JsonResponse.Create(new AdminInfo(status, follower));
    }

    private static async Task<IResult> TransferLeadershipAsync(string node, NodeStatus nodeStatus, ClusterAdmin admin)
    {
        if (nodeStatus.Current.Members.FirstOrDefault(member => member.NodeId == node) is not { } target)
        {
            return UnknownFollower(node, nodeStatus.Current);
        }

        if (!target.Role.IsInNewConfig)
        {
            var reason = target.Role is MemberRole.ReadReplica or MemberRole.Demoting
                ? $"{node} is a read replica, which never leads. Choose a voter, or promote it first."
                : $"{node} is catching up or being removed, so it cannot lead.";
            return new ApiProblem(StatusCodes.Status409Conflict, reason);
        }

        var error = await admin.TransferLeadershipAsync(node, TransferTimeout);
        return error is null ? JsonResponse.Create(new AdminInfo("leads", node)) : ApiProblem.Unavailable(error);
    }

    private static async Task<IResult> ClearPreferredLeaderAsync(ClusterAdmin admin, NodeOptions options)
    {
        var error = await admin.UpdateSettingsAsync(static settings => settings with { PreferredLeader = "" });
        return error is null
            ? JsonResponse.Create(new AdminInfo("leads", options.NodeId))
            : ApiProblem.Unavailable(error);
    }

    private static IResult Isolate(
        string seconds, PeerConnectionManager peers, NodeOptions options, ILogger<PeerConnectionManager> logger)
    {
        var durationSeconds = RequestParameter.ParseInteger("seconds", seconds, min: 1, MaxIsolationSeconds);
        peers.Isolate(TimeSpan.FromSeconds(durationSeconds));
        logger.NodeIsolated(options.NodeId, durationSeconds);
        return JsonResponse.Create(new AdminInfo("cut off", options.NodeId));
    }

    private static IResult AnnounceStop(StopAnnouncement announcement, NodeOptions options)
    {
        announcement.Renew();
        return JsonResponse.Create(new AdminInfo("waiting to stop", options.NodeId));
    }

    private static IResult WithdrawStop(StopAnnouncement announcement, NodeOptions options)
    {
        announcement.Withdraw();
        return JsonResponse.Create(new AdminInfo("not waiting to stop", options.NodeId));
    }

    private static async Task SendSnapshotAsync(HttpContext context, ReplicationLoop loop, BackgroundPacer pacer)
    {
        context.Response.ContentType = SnapshotMediaType;
        using var backup = await loop.QueryAsync(static replica => replica.Views.OpenBackup(BackupFile.PartBytes));
        await Task.Yield(); // Read the disk on the thread pool, never on a socket thread (see SocketThreads).
        await BackupFile.WriteAsync(backup, context.Response.Body, TakeRest, context.RequestAborted);

        TimeSpan TakeRest(TimeSpan step) => pacer.TakeRest(BackgroundWork.Download, step);
    }

    // The snapshot continues if the client stops waiting.
    private static async Task<IResult> BackUpAsync(
        BackupService backups,
        NodeStatus nodeStatus,
        ClusterTime clock,
        IHostApplicationLifetime lifetime,
        HttpContext context)
    {
        if (backups.Agent is not { } agent)
        {
            return new ApiProblem(
                StatusCodes.Status409Conflict, "Backups are not configured. Set BACKUP_URL on every node.");
        }

        using var stopWaiting =
            CancellationTokenSource.CreateLinkedTokenSource(context.RequestAborted, lifetime.ApplicationStopping);
        try
        {
            var snapshot = await agent.TakeSnapshotAsync().WaitAsync(stopWaiting.Token);
            var clusterId = nodeStatus.Current.ClusterId!;
            var time = clock.Steps.ToDateAsOfThen(snapshot.TimeMs).UtcDateTime;
            return JsonResponse.Create(new BackupInfo(clusterId, snapshot.Index, time, snapshot.SizeBytes));
        }
        catch (BackupException e)
        {
            return ApiProblem.Unavailable($"The snapshot failed. {e.Message}");
        }
        catch (OperationCanceledException)
        {
            return ApiProblem.Unavailable("The node is stopping. Send the request to the next leader.");
        }
    }

    private static ApiProblem UnknownFollower(string nodeId, ReplicaStatus status)
    {
        var followers = string.Join(", ", status.Peers.Select(peer => peer.NodeId));
        return new ApiProblem(
            StatusCodes.Status404NotFound,
            $"'{ApiProblem.Truncate(nodeId)}' is not a follower. "
                + (followers.Length > 0 ? $"Use one of: {followers}." : "The cluster has none."));
    }
}
