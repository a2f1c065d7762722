using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>The endpoints under <c>/admin/members</c>, which list and change the cluster's members.</summary>
internal static class MemberEndpoints
{
    public static void MapMemberEndpoints(this RouteGroupBuilder admin)
    {
        admin.MapGet("/members", ListAsync)
            .WithSummary("List the members of the cluster")
            .Produces<MembersInfo>();
        admin.MapPost("/members", AddAsync)
            .WithSummary("Add a node as a learner, which becomes a voter once it has caught up")
            .ForwardToLeader()
            .WithJsonBody<MemberBody>()
            .Produces<MembersInfo>();
        admin.MapPost("/read-replicas", AddReadReplicaAsync)
            .WithSummary("Add a node as a read replica, which never votes or leads")
            .ForwardToLeader()
            .WithJsonBody<MemberBody>()
            .Produces<MembersInfo>();
        admin.MapPost("/members/{id}/promote", PromoteAsync)
            .WithSummary("Make a read replica a voter, and wait until that is complete")
            .ForwardToLeader()
            .Produces<MembersInfo>();
        admin.MapPost("/members/{id}/demote", DemoteAsync)
            .WithSummary("Make a voter a read replica, and wait until that is complete")
            .ForwardToLeader()
            .Produces<MembersInfo>();
        admin.MapDelete("/members/{id}", RemoveAsync)
            .WithSummary("Remove a member, and wait until the removal is complete")
            .ForwardToLeader()
            .Produces<MembersInfo>();
    }

    /// <summary>Converts the members in a status to their form in the HTTP API.</summary>
    public static List<MemberInfo> DescribeMembers(this ReplicaStatus status) =>
    [
        .. status.Members.Select(member =>
            new MemberInfo(member.NodeId, member.Url, ReplicaStatus.GetRoleName(member.Role)) { Zone = member.Zone }),
    ];

    /// <summary>Checks the fields <c>id</c> and <c>url</c> of a member, and returns the normalized URL.</summary>
    public static string CheckMember(string? id, string? url, FieldErrors errors, NodeOptions options)
    {
        if (errors.Require("id", id) && !NodeAddress.IsValidId(id))
        {
            errors.Add("id", $"must be the node's NODE_ID: {NodeAddress.IdSyntax}.");
        }

        // Peers accept only the scheme that they use themselves.
        var scheme = options.PeerUrl.Scheme;
        if (errors.Require("url", url)
            && NodeAddress.ParseUrl(url) is { PathAndQuery: "/", UserInfo: "", Fragment: "" } parsed
            && parsed.Scheme == scheme)
        {
            return parsed.GetLeftPart(UriPartial.Authority);
        }

        errors.Add("url", $"must be an {scheme} address without a path, such as {scheme}://node7:8080.");
        return "";
    }

    private static async Task<IResult> ListAsync(NodeStatus nodeStatus) =>
        JsonResponse.Create(Describe(await nodeStatus.RefreshAsync()));

    private static async Task<IResult> AddAsync(
        HttpContext context, ClusterAdmin admin, NodeStatus nodeStatus, PeerDirectory peers, NodeOptions options)
    {
        var (id, url) = await ReadMemberAsync(context, options);
        return await RespondAsync(admin.AddMemberAsync(id, url), nodeStatus, peers);
    }

    private static async Task<IResult> AddReadReplicaAsync(
        HttpContext context, ClusterAdmin admin, NodeStatus nodeStatus, PeerDirectory peers, NodeOptions options)
    {
        var (id, url) = await ReadMemberAsync(context, options);
        return await RespondAsync(admin.AddMemberAsync(id, url, isReadReplica: true), nodeStatus, peers);
    }

    private static Task<IResult> PromoteAsync(string id, ClusterAdmin admin, NodeStatus status, PeerDirectory peers) =>
        RespondAsync(admin.PromoteMemberAsync(Shorten(id)), status, peers);

    private static Task<IResult> DemoteAsync(string id, ClusterAdmin admin, NodeStatus status, PeerDirectory peers) =>
        RespondAsync(admin.DemoteMemberAsync(Shorten(id)), status, peers);

    private static async Task<IResult> RespondAsync(
        Task<MemberChangeRefusal?> change, NodeStatus nodeStatus, PeerDirectory peers) =>
        await change is { } refusal
            ? ToProblem(refusal, nodeStatus.Current.LeaderId, peers)
            : await ListAsync(nodeStatus);

    // An error repeats the ID.
    private static string Shorten(string id) => NodeAddress.IsValidId(id) ? id : ApiProblem.Truncate(id);

    private static async Task<IResult> RemoveAsync(
        string id, ClusterAdmin admin, NodeStatus nodeStatus, PeerDirectory peers)
    {
        id = Shorten(id);
        if (await admin.RemoveMemberAsync(id) is { } refusal)
        {
            return ToProblem(refusal, nodeStatus.Current.LeaderId, peers);
        }

        // A leader that has removed itself may never receive the entry that completes the change.
        var info = Describe(await nodeStatus.RefreshAsync());
        var remaining = info.Members.Where(member => member.Id != id).ToList();
        return JsonResponse.Create(
            remaining.Count < info.Members.Count ? info with { Members = remaining, Changing = false } : info);
    }

    private static MembersInfo Describe(ReplicaStatus status) =>
        new(status.DescribeMembers(), status.LeaderId, status.Settings?.WriteQuorum, status.IsChangingMembers)
        {
            WriteQuorumIsDefault = status.Settings?.IsWriteQuorumDefault,
        };

    private static async Task<MemberBody> ReadMemberAsync(HttpContext context, NodeOptions options)
    {
        var body = await JsonBody.ReadAsync<MemberBody>(context);
        var errors = new FieldErrors();
        var url = CheckMember(body.Id, body.Url, errors, options);
        errors.ThrowIfAny();
        return body with { Url = url };
    }

    private static ApiProblem ToProblem(MemberChangeRefusal refusal, string? leaderId, PeerDirectory peers) =>
        refusal.Kind switch
        {
            RefusalKind.NotLeader when leaderId is null => ApiProblem.Unavailable(
                "The cluster has no leader, and a change of members needs one. Try again. If this persists, "
                + "GET /health says which nodes are missing.").AsNotLeader(),
            RefusalKind.NotLeader =>
                ApiProblem.Unavailable(refusal.Reason).AsNotLeader(peers.Find(leaderId)?.Url),
            RefusalKind.Busy => ApiProblem.Unavailable(refusal.Reason),
            RefusalKind.UnknownMember => new ApiProblem(StatusCodes.Status404NotFound, refusal.Reason),
            _ => new ApiProblem(StatusCodes.Status409Conflict, refusal.Reason),
        };
}
