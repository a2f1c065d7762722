using KvStore.Client;
using KvStore.Node.Backups;
using KvStore.Node.Configuration;
using KvStore.Node.Peers;
using KvStore.Node.Redis;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.AspNetCore.Http.Features;

namespace KvStore.Node.Http;

/// <summary>The endpoints that report a node's status, its health and its view of the cluster.</summary>
internal static class ClusterEndpoints
{
    public static void MapClusterEndpoints(this IEndpointRouteBuilder app)
    {
        app.MapGet("/", GetNodeInfoAsync)
            .WithSummary("Get this node's role, term and log position")
            .Produces<NodeInfo>();
        app.MapGet("/health", CheckHealth)
            .WithSummary("Check whether this node is ready to serve requests")
            .Produces<HealthInfo>()
            .Produces<HealthInfo>(StatusCodes.Status503ServiceUnavailable);
        app.MapGet("/replication", GetReplicationInfoAsync)
            .WithSummary("Get the replication status of the cluster as this node sees it")
            .Produces<ReplicationInfo>();
        app.MapGet(ApiHeaders.LoginPath, LogIn).ExcludeFromDescription();
    }

    private static IResult LogIn(HttpContext context)
    {
        if (!context.Request.Headers.ContainsKey(ApiHeaders.Proxy))
        {
            return ApiProblem.NotFound;
        }

        _ = Caller.Authenticate(context, isRouted: true);
        return Results.NoContent();
    }

    private static async Task<IResult> GetNodeInfoAsync(
        HttpResponse response,
        NodeStatus nodeStatus,
        PeerDirectory peers,
        AdvertisedAddresses addresses,
        NodeOptions options,
        IHostApplicationLifetime lifetime)
    {
        var context = response.HttpContext;
        var knownVersion = context.Request.Headers[NodeInfo.VersionHeaderName];
        if (long.TryParse(knownVersion, CultureInfo.InvariantCulture, out var version))
        {
            // A held poll would count as a slow request.
            context.Features.Get<IHttpMetricsTagsFeature>()?.MetricsDisabled = true;
            using var holding =
                CancellationTokenSource.CreateLinkedTokenSource(context.RequestAborted, lifetime.ApplicationStopping);
            await nodeStatus.WaitForNewsAsync(version, holding.Token);
        }

        if (addresses.RedisPort is { } port)
        {
            var usesTls = options.Certificates?.LocalCertificate is not null;
            response.Headers[RedisListenerInfo.HeaderName] = new RedisListenerInfo(port, usesTls).ToString();
        }

        response.Headers[NodeInfo.WriteTimeoutHeaderName] = $"{(long)options.WriteTimeout.TotalMilliseconds}";
        var status = await nodeStatus.RefreshAsync();
        response.Headers[NodeInfo.VersionHeaderName] = $"{status.Version}";
        response.Headers[NodeInfo.ReadersHeaderName] =
            status.ReadableFollowers is { } readable ? $"[{string.Join(',', readable)}]" : "?";
        if (status.IsLeader && status.LeaderChange?.IsUnplanned() == true)
        {
            response.Headers[NodeInfo.UnplannedHeaderName] = "1";
        }

        if (options.RedisPassword is null)
        {
            response.Headers[NodeInfo.NoPasswordHeaderName] = "1";
        }

        return JsonResponse.Create(new NodeInfo(
            GetRoleName(status),
            status.NodeId,
            Environment.ProcessId,
            Followers: status.IsLeader ? GetFollowerUrls(status, peers) : null,
            WriteQuorum: status.IsLeader ? status.Settings?.WriteQuorum : null,
            Leader: status.IsLeader ? null : peers.Find(status.LeaderId)?.Url,
            status.ClusterId,
            status.StoreId,
            status.Term,
            status.LastIndex,
            status.CommitIndex,
            status.AppliedIndex,
            status.Problem,
            status.DescribeMembers())
        {
            FormerClusterIds = status.FormerClusterIds,
        });
    }

    private static List<string> GetFollowerUrls(ReplicaStatus status, PeerDirectory peers) =>
    [
        .. status.Peers
            .Where(peer => peer.Role.IsVoting)
            .Select(peer => peers.Find(peer.NodeId)?.Url)
            .OfType<string>(),
    ];

    private static IResult CheckHealth(NodeStatus nodeStatus)
    {
        var status = nodeStatus.Current;
        if (nodeStatus.CatchUp.IsCatchingUp)
        {
            status = status with { HasRejoined = false }; // The node may be refusing clients.
        }

        var isHealthy = IsHealthy(status);
        var problem = status.Problem;
        if (problem is null && status.LeaderId is null)
        {
            problem = "The cluster has no leader. If this persists, GET /replication shows which nodes are missing.";
        }

        problem ??= status.HasRejoined ? null : $"{status.NodeId} is catching up with the leader. Wait for it.";
        var health = new HealthInfo(
            isHealthy ? "healthy" : "unhealthy",
            GetRoleName(status),
            Id: status.IsLeader ? null : status.NodeId,
            Detail: isHealthy ? null : problem,
            Reasons: problem is null ? null : [problem]);
        var statusCode = isHealthy ? StatusCodes.Status200OK : StatusCodes.Status503ServiceUnavailable;
        return JsonResponse.Create(health, statusCode);
    }

    // A rolling restart moves on when a node is healthy, so that must mean that it counts towards quorums again.
    private static bool IsHealthy(ReplicaStatus status)
    {
        if (status.IsExcluded || status.LeaderId is not null)
        {
            return status.HasRejoined && status.Problem is null;
        }

        // A follower that has lost its leader still serves reads. The preferred leader is unhealthy, because clients
        // send it writes that it cannot accept.
        return status.HasRejoined && status.Settings?.PreferredLeader != status.NodeId;
    }

    private static async Task<IResult> GetReplicationInfoAsync(
        ReplicationLoop loop,
        NodeStatus nodeStatus,
        PeerDirectory peers,
        Alarms alarms,
        DirectorySize directorySize,
        Volume volume,
        BackupService backups,
        StopAnnouncement stop,
        ServerStatistics statistics)
    {
        // Measuring a follower's lag may read the log from disk, so the replication loop only prepares the readers.
        var (status, lagReaders, lastFailover) = await loop.QueryAsync(replica =>
        {
            var current = nodeStatus.AddStall(replica.Reporting.Publisher.Refresh());
            var lagReaders = current.Peers.Select(replica.Views.CreateLagReader).ToList();
            return (current, lagReaders, replica.Reporting.Failovers.Last);
        });

        var followers = status.Peers.Zip(
            lagReaders, (follower, readLag) => DescribeFollower(follower, readLag(), status.Term, peers));
        var otherNodes = status.Peers.Select(peer => DescribeOtherNode(peer, peers));
        return JsonResponse.Create(new ReplicationInfo(
            status.Role,
            status.NodeId,
            status.LeaderId,
            status.LeaderSince?.UtcDateTime,
            status.Term,
            status.ClusterId,
            status.StoreId,
            status.LastIndex,
            status.CommitIndex,
            status.AppliedIndex,
            status.FirstIndex,
            status.Settings?.WriteQuorum,
            status.Settings?.PreferredLeader,
            status.Problem,
            status.IsLeader ? followers.ToList() : null,
            status.IsLeader ? null : otherNodes.ToList(),
            alarms.Active,
            new DiskInfo(directorySize.GetBytes(), volume.Measure().AvailableBytes),
            DescribeBackups(backups.Agent),
            status.DescribeMembers())
        {
            LeaderChange = status.LeaderChange is { } change
                ? new LeaderChangeInfo(NodeMetrics.GetName(change.Reason), change.Description)
                : null,
            FormerClusterIds = status.FormerClusterIds,
            LastFailover = lastFailover,
            IsWaitingToStop = stop.IsActive ? true : null,
            SimulatedLag = status.SimulatedLag,
            WriteQuorumIsDefault = status.Settings?.IsWriteQuorumDefault,
            ClientReads = statistics.GetClientReadsSinceStart(),
        });
    }

    private static BackupAgeInfo? DescribeBackups(BackupAgent? agent) => agent?.ArchiveLag is { } archiveAge
        ? new BackupAgeInfo(
            agent.SnapshotAge is { } snapshotAge ? Math.Round(snapshotAge.TotalSeconds, 3) : null,
            Math.Round(archiveAge.TotalSeconds, 3))
        : null;

    private static FollowerInfo DescribeFollower(PeerStatus follower, TimeSpan lag, long term, PeerDirectory peers) =>
        new(
            follower.NodeId,
            Role: "follower",
            Term: follower.IsConnected ? term : null,
            GetUrl(follower, peers),
            follower.State,
            GetCause(follower, peers),
            follower.IsPaused,
            follower.StoreId,
            follower.MatchIndex,
            follower.VisibleIndex,
            follower.LagEntries,
            Math.Round(lag.TotalSeconds, 3),
            follower.SinceContact is { } sinceContact ? Math.Round(sinceContact.TotalSeconds, 3) : null)
        {
            Snapshot = follower.Snapshot,
            CooldownSeconds = follower.Cooldown is { } cooldown ? Math.Round(cooldown.TotalSeconds, 3) : null,
        };

    private static OtherNodeInfo DescribeOtherNode(PeerStatus peer, PeerDirectory peers) =>
        new(peer.NodeId, GetUrl(peer, peers), peer.IsConnected, peer.IsConnected ? null : GetCause(peer, peers));

    // The peer may have been removed since the status was taken.
    private static string GetUrl(PeerStatus peer, PeerDirectory peers) => peers.Find(peer.NodeId)?.Url ?? "";

    // For a disconnected peer, the last connection error is more specific than the replica's generic cause.
    private static string? GetCause(PeerStatus peer, PeerDirectory peers) =>
        peer.IsConnected ? peer.Cause : peers.Find(peer.NodeId)?.ConnectionError ?? peer.Cause;

    // GET / and GET /health know only two roles, so a candidate is reported as a follower.
    private static string GetRoleName(ReplicaStatus status) => status.IsLeader ? "leader" : "follower";
}
