using KvStore.Node.Configuration;
using KvStore.Node.Replication;

namespace KvStore.Node.Http;

/// <summary>What a node says of itself and of the cluster.</summary>
internal static class ClusterEndpoints
{
    public static void MapClusterEndpoints(this IEndpointRouteBuilder app)
    {
        app.MapGet("/", DescribeNodeAsync).Produces<NodeInfo>();
        app.MapGet("/health", CheckHealth).Produces<HealthInfo>().Produces<HealthInfo>(503);
        app.MapGet("/replication", async (ReplicationLoop loop) =>
                JsonResponse.Create((await loop.QueryAsync(replica => Describe(replica, loop)))()))
            .Produces<ReplicationInfo>();
    }

    private static async Task<IResult> DescribeNodeAsync(ReplicationLoop loop)
    {
        var status = await loop.ReadStatusAsync();
        return JsonResponse.Create(new NodeInfo(
            RoleOf(status),
            status.NodeId,
            Environment.ProcessId,
            status.IsLeader ? [.. loop.Peers.Select(peer => peer.Url)] : null,
            status.IsLeader ? status.Settings?.WriteQuorum : null,
            status.IsLeader ? null : loop.FindPeer(status.LeaderId)?.Url,
            status.ClusterId,
            status.StoreId,
            status.Term,
            status.LastIndex,
            status.CommitIndex,
            status.AppliedIndex,
            status.Problem));
    }

    // A follower reads as well as ever while nobody leads, unless it has no data yet. The node that should lead, which
    // clients write to, does not do its job then.
    private static IResult CheckHealth(ReplicationLoop loop, NodeOptions options)
    {
        var status = loop.Status;
        var isPreferred = (status.Settings?.PreferredLeader ?? options.Nodes[0]) == status.NodeId;
        var isHealthy = !status.IsExcluded && status.LeaderId is null
            ? !isPreferred && status.ClusterId is not null
            : status.Problem is null;
        var reason = status.Problem ?? (status.LeaderId is not null ? null
            : "Nobody leads the cluster now. If it lasts, GET /replication says which nodes are missing.");
        return JsonResponse.Create(
            new HealthInfo(
                isHealthy ? "healthy" : "unhealthy",
                RoleOf(status),
                status.IsLeader ? null : status.NodeId,
                isHealthy ? null : reason,
                reason is null ? null : [reason]),
            isHealthy ? StatusCodes.Status200OK : StatusCodes.Status503ServiceUnavailable);
    }

    // Called on the loop; what it returns asks the disk for the lags, on any other thread.
    private static Func<ReplicationInfo> Describe(Replica replica, ReplicationLoop loop)
    {
        var status = replica.RefreshStatus();
        var lags = status.Peers.Select(replica.CreateLagReader).ToList();
        return () => new(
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
            status.IsLeader
                ? [.. status.Peers.Zip(lags, (follower, lag) => Describe(follower, lag(), status.Term, loop))]
                : null,
            status.IsLeader ? null : [.. status.Peers.Select(other => new OtherNodeInfo(
                other.NodeId,
                loop.FindPeer(other.NodeId)!.Url,
                other.IsConnected,
                other.IsConnected ? null : CauseOf(other, loop)))]);
    }

    private static FollowerInfo Describe(PeerStatus follower, TimeSpan lag, long term, ReplicationLoop loop) => new(
        follower.NodeId,
        "follower",
        follower.IsConnected ? term : null,
        loop.FindPeer(follower.NodeId)!.Url,
        follower.State,
        CauseOf(follower, loop),
        follower.IsPaused,
        follower.StoreId,
        follower.MatchIndex,
        follower.VisibleIndex,
        follower.LagEntries,
        Math.Round(lag.TotalSeconds, 3),
        follower.SinceContact is { } time ? Math.Round(time.TotalSeconds, 3) : null);

    private static string? CauseOf(PeerStatus peer, ReplicationLoop loop) =>
        peer.IsConnected ? peer.Cause : loop.FindPeer(peer.NodeId)!.ConnectionError ?? peer.Cause;

    // The contract knows two roles; who stands for election does not lead.
    private static string RoleOf(ReplicaStatus status) => status.IsLeader ? "leader" : "follower";
}
