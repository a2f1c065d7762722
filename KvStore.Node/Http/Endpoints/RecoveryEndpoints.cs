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
        var body = await JsonBody.ReadAsync<RecoveryBody>(context);
        var recovery = ReadRecovery(body, options);
        var self = await loop.QueryAsync(replica => Describe(replica, network, options));
        if (self.ClusterId != recovery.NewClusterId) // Otherwise the request is a repetition.
        {
            if (FindObjection(self, recovery) is { } objection)
            {
                return new ApiProblem(StatusCodes.Status409Conflict, $"{objection} Nothing was changed.");
            }

            supervisor.RequestRecovery(recovery, usesBackups: body.IgnoresBackups != true);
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
        var status = replica.Reporting.Publisher.Refresh();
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

    private static ClusterRecovery ReadRecovery(RecoveryBody body, NodeOptions options)
    {
        var (oldId, newId, sourceId, _) = body;
        var errors = new FieldErrors();
        errors.Require("cluster_id", oldId);
        errors.Require("source", sourceId);
        if (!Guid.TryParse(newId, out var guid) || newId != $"{guid}" || newId == oldId)
        {
            errors.Add("new_cluster_id", "must be a new UUID, in lower case and with hyphens.");
        }

        if (body.Others?.Count >= ClusterConfig.MaxMembers)
        {
            errors.Add("others", $"must have at most {ClusterConfig.MaxMembers - 1} items.");
        }

        var others = errors.ConvertItems("others", body.Others ?? [], other => ReadOther(other, errors, options));
        var ids = others.Select(other => other.NodeId).Append(sourceId);
        return ids.Distinct().Count() > others.Length
            ? new ClusterRecovery(oldId, newId, sourceId, others)
            : throw FieldErrors.Refuse("Each survivor must be named only once.", "others");
    }

    private static Member ReadOther(MemberInfo other, FieldErrors errors, NodeOptions options)
    {
        var url = MemberEndpoints.CheckMember(other.Id, other.Url, errors, options);
        if (other.Role is not (MemberInfo.Voter or MemberInfo.ReadReplica))
        {
            errors.Add("role", $"must be {MemberInfo.Voter} or {MemberInfo.ReadReplica}.");
        }

        var firstRole = other.Role == MemberInfo.Voter ? MemberRole.Learner : MemberRole.ReadReplica;
        return new Member(other.Id, StoreId: "", url, firstRole, WasAdded: true);
    }
}
