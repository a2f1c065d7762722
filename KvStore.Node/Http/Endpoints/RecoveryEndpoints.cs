using KvStore.Backup;
using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Node.Integrity;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// The endpoints with which <c>kvstore recover</c> makes a new cluster of the survivors of a lost majority (Rule 26 in
/// docs/replication.md). They concern only the node that gets the request.
/// </summary>
internal static class RecoveryEndpoints
{
    public static void MapRecoveryEndpoints(this RouteGroupBuilder admin)
    {
        admin.MapGet("/recovery", GetAsync)
            .WithSummary("Get what this node could contribute to a recovery from the loss of a majority")
            .Produces<SurvivorInfo>();
        admin.MapGet("/recovery/archive", GetArchiveAsync)
            .WithSummary("Get how far the backups continue this node's log")
            .Produces<ArchiveInfo>();
        admin.MapPost("/recovery", RecoverAsync)
            .WithSummary("Move this node to a new cluster, because its own has lost its majority for good")
            .WithJsonBody<RecoveryBody>()
            .Produces<AdminInfo>(StatusCodes.Status202Accepted);
    }

    private static async Task<IResult> GetAsync(
        ReplicationLoop loop, PeerNetwork network, StoreSupervisor supervisor, NodeOptions options)
    {
        var self = await loop.QueryAsync(replica => Describe(replica, network, options));
        return JsonResponse.Create(self with { RecoveryFailure = supervisor.RecoveryFailure });
    }

    private static async Task<IResult> GetArchiveAsync(HttpContext context, NodeStatus node, NodeOptions options)
    {
        if (options.Backup?.Target is not { } target || node.Current is not { ClusterId: { } clusterId } status)
        {
            return JsonResponse.Create(new ArchiveInfo(Location: null));
        }

        try
        {
            var catchUp = new ArchiveCatchUp(target, clusterId);
            var end = await catchUp.FindEndAsync(status.CommitIndex, context.RequestAborted);
            return JsonResponse.Create(new ArchiveInfo(
                target.Location,
                end?.Position.Term ?? 0,
                end?.Position.Index ?? 0,
                end?.Time.UtcDateTime));
        }
        catch (Exception e) when (e is IOException or StorageException)
        {
            return ApiProblem.Unavailable(e.Message);
        }
    }

    private static async Task<IResult> RecoverAsync(
        HttpContext context, ReplicationLoop loop, PeerNetwork network, StoreSupervisor supervisor, NodeOptions options)
    {
        var (recovery, ignoresBackups) = await JsonBodyReader.ReadAsync(
            context, body => (ReadRecovery(body, options), ReadIgnoresBackups(body)));
        var self = await loop.QueryAsync(replica => Describe(replica, network, options));
        if (self.ClusterId != recovery.NewClusterId) // Otherwise the request is a repetition.
        {
            if (FindObjection(self, recovery) is { } objection)
            {
                return new ApiProblem(StatusCodes.Status409Conflict, $"{objection} Nothing was changed.");
            }

            supervisor.RequestRecovery(recovery, usesBackups: !ignoresBackups);
        }

        return JsonResponse.Create(new AdminInfo("recovers", options.NodeId), StatusCodes.Status202Accepted);
    }

    private static string? FindObjection(SurvivorInfo self, ClusterRecovery recovery) => self switch
    {
        _ when self.ClusterId != recovery.OldClusterId =>
            $"{self.Id} does not belong to cluster {recovery.OldClusterId}.",
        _ when self.Id != recovery.SourceId && recovery.Others.All(other => other.NodeId != self.Id) =>
            $"{self.Id} is not among the survivors.",
        { HasLeader: true } => $"{self.Id} has a leader that reaches a majority, so the cluster is not lost.",
        { Problem: { } problem } => problem,
        { LastIndex: 0 } => $"{self.Id} has no data.",
        _ => null,
    };

    private static SurvivorInfo Describe(Replica replica, PeerNetwork network, NodeOptions options)
    {
        var raft = replica.Raft;
        var status = replica.StatusPublisher.Refresh();
        var connected = raft.Peers.Where(peer => network.GetSilence(peer.Id) < options.Timeouts.Inactivity).ToList();

        // A removed node has stopped following the cluster, also in who may administer it.
        var isReadable = !raft.IsRemoved
            && replica.Health is { Failure: null, Damage: null, StoreState: StoreState.Normal };
        var lastEntry = isReadable && raft.LastIndex >= raft.FirstIndex && status.LastIndex > 0
            ? replica.Store.ReadEntry(status.LastIndex)
            : null;
        return new SurvivorInfo(
            options.NodeId,
            status.ClusterId,
            raft.FormerClusterIds,
            raft.IsVoter,
            raft.HasActiveLeader,
            connected.ConvertAll(peer => peer.Id),
            [.. raft.Terms.Starts.Select(start => new TermInfo(start.Term, start.FirstIndex))],
            status.LastIndex,
            status.CommitIndex,
            lastEntry is null ? null : replica.Clock.Steps.ToDateAsOfThen(lastEntry.TimeMs).UtcDateTime,
            status.Settings?.WriteQuorum,
            isReadable ? null : replica.Unavailability ?? status.Problem ?? "Its data cannot be used.",
            status.DescribeMembers())
        {
            IsLeader = raft.Role == Role.Leader,
            Shard = options.Sharding?.Name,
        };
    }

    private static ClusterRecovery ReadRecovery(JsonBodyReader body, NodeOptions options)
    {
        var oldId = body.ReadString("cluster_id") ?? "";
        var newId = body.ReadString("new_cluster_id") ?? "";
        if (!Guid.TryParse(newId, out var guid) || newId != $"{guid}" || newId == oldId)
        {
            body.AddFieldError("new_cluster_id", "must be a new UUID, in lower case and with hyphens.");
        }

        var sourceId = body.ReadString("source") ?? "";
        var others = body.Has("others")
            ? body.ReadObjectArray("others", ClusterConfig.MaxMembers - 1, item => ReadOther(item, options))
            : [];
        var ids = others.Select(other => other.NodeId).Append(sourceId);
        return ids.Distinct().Count() > others.Count
            ? new ClusterRecovery(oldId, newId, sourceId, others)
            : throw new ApiException(
                new ApiProblem(StatusCodes.Status422UnprocessableEntity, "Each survivor must be named only once."));
    }

    private static bool ReadIgnoresBackups(JsonBodyReader body) =>
        body.Has("ignores_backups") && body.ReadBoolean("ignores_backups") == true;

    private static Member ReadOther(JsonBodyReader item, NodeOptions options)
    {
        var (id, url) = item.ReadMember(options);
        var role = item.ReadString("role");
        if (role is not (MemberInfo.Voter or MemberInfo.ReadReplica))
        {
            item.AddFieldError("role", $"must be {MemberInfo.Voter} or {MemberInfo.ReadReplica}.");
        }

        var firstRole = role == MemberInfo.Voter ? MemberRole.Learner : MemberRole.ReadReplica;
        return new Member(id, StoreId: "", url, firstRole, WasAdded: true);
    }
}
