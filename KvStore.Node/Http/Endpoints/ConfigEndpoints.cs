using System.Text.Json.Serialization;
using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// The endpoints under <c>/config</c>, which read and change cluster settings at run time. A change is replicated as a
/// configuration entry, so it survives restarts and failovers.
/// </summary>
internal static class ConfigEndpoints
{
    public static void MapConfigEndpoints(this IEndpointRouteBuilder app)
    {
        app.MapGet("/config/quorum", GetQuorumAsync)
            .WithSummary("Get the write quorum")
            .RequireLeader()
            .Produces<QuorumInfo>();
        app.MapPost("/config/quorum", SetQuorumAsync)
            .WithSummary("Set the write quorum for subsequent writes")
            .RequireLeader()
            .WithJsonBody<QuorumBody>()
            .Produces<QuorumChange>();
        app.MapDelete("/config/quorum/override", ResetQuorumAsync)
            .WithSummary("Return to the default write quorum, which follows the number of voters")
            .RequireLeader()
            .Produces<QuorumChange>();
        app.MapGet("/config/lag", GetLagAsync)
            .WithSummary("Get the range of the simulated replication lag")
            .RequireLeader()
            .Produces<LagInfo>();
        app.MapPost("/config/lag", SetLagAsync)
            .WithSummary("Set the range of the simulated replication lag")
            .RequireClusterSecret()
            .RequireLeader()
            .WithJsonBody<LagInfo>()
            .Produces<LagInfo>();
        app.MapGet("/config/locations", GetLocations)
            .WithSummary("Get the backup target, and the address of this node's Redis listener")
            .Produces<LocationsInfo>();
    }

    private static IResult GetLocations(HttpContext context, NodeOptions options, AdvertisedAddresses addresses)
    {
        Caller.Authenticate(context).Authorize("config", "GET"u8.ToArray());

        // A caller that has come through a mapped HTTP port needs the mapped Redis port too.
        var host = context.Request.Host;
        var isDirect = host.Port == context.Connection.LocalPort;
        var scheme = options.Certificates?.LocalCertificate is null ? "redis" : "rediss";
        var redisUrl = addresses.RedisPort is { } port
            ? $"{scheme}://{(isDirect ? $"{host.Host}:{port}" : new Uri(addresses.RedisUrl).Authority)}"
            : null;
        var backupUrl = options.Backup?.Target.Location;
        return JsonResponse.Create(new LocationsInfo(backupUrl, redisUrl, options.Sharding?.Name));
    }

    private static async Task<IResult> GetQuorumAsync(NodeStatus nodeStatus)
    {
        var status = await nodeStatus.RefreshAsync();
        return JsonResponse.Create(new QuorumInfo(status.Settings!.WriteQuorum, status.FollowerCount));
    }

    private static async Task<IResult> SetQuorumAsync(HttpContext context, NodeStatus nodeStatus, ClusterAdmin admin)
    {
        var caller = Caller.Authenticate(context);
        caller.Authorize("config", "SET"u8.ToArray());

        // Clients rely on this exact detail both for an out-of-range number (400) and for an invalid body (422).
        var followerCount = CountFollowers(nodeStatus);
        var detail = followerCount > 0
            ? $"Quorum must be between 1 and {followerCount}"
            : "A single node has no followers, so its quorum is 0. Add a member first.";
        var quorum = await ReadQuorumAsync(context, detail);
        _ = caller.Refresh();
        caller.Authorize("config", "SET"u8.ToArray());
        if (quorum < 1 || quorum > followerCount)
        {
            return new ApiProblem(StatusCodes.Status400BadRequest, detail);
        }

        return await ChangeQuorumAsync(admin, quorum, isDefault: false, followerCount);
    }

    private static async Task<int> ReadQuorumAsync(HttpContext context, string detail)
    {
        try
        {
            return (await JsonBody.ReadAsync<QuorumFields>(context)).Quorum
                ?? throw FieldErrors.Refuse("The field 'quorum' is missing or null.", "quorum");
        }
        catch (ApiException e)
            when (e.Problem is { Status: StatusCodes.Status422UnprocessableEntity, Errors: { } errors }
                && errors.Keys.All(field => field is "quorum" or "body"))
        {
            throw new ApiException(e.Problem with { Detail = detail });
        }
    }

    private static async Task<IResult> ResetQuorumAsync(HttpContext context, NodeStatus nodeStatus, ClusterAdmin admin)
    {
        Caller.Authenticate(context).Authorize("config", "SET"u8.ToArray());
        var followerCount = CountFollowers(nodeStatus);
        var quorum = Quorums.GetDefaultWriteQuorum(followerCount + 1);
        return await ChangeQuorumAsync(admin, quorum, isDefault: true, followerCount);
    }

    private static int CountFollowers(NodeStatus nodeStatus) =>
        nodeStatus.Current.Members.Count(member => member.Role.IsInNewConfig) - 1;

    private static async Task<IResult> ChangeQuorumAsync(
        ClusterAdmin admin, int newQuorum, bool isDefault, int followerCount)
    {
        var oldQuorum = 0;
        var error = await admin.UpdateSettingsAsync(settings =>
        {
            oldQuorum = settings.WriteQuorum;
            return settings with { WriteQuorum = newQuorum, IsWriteQuorumDefault = isDefault };
        });
        return error is null
            ? JsonResponse.Create(new QuorumChange("updated", oldQuorum, newQuorum, followerCount))
            : ApiProblem.Unavailable(error);
    }

    private static async Task<IResult> GetLagAsync(NodeStatus nodeStatus)
    {
        var settings = (await nodeStatus.RefreshAsync()).Settings!;
        return JsonResponse.Create(new LagInfo(settings.MinDelayMs, settings.MaxDelayMs));
    }

    private static async Task<IResult> SetLagAsync(HttpContext context, ClusterAdmin admin, NodeOptions options)
    {
        var body = await JsonBody.ReadAsync<LagFields>(context);
        var errors = new FieldErrors();
        errors.Require("min_delay_ms", body.MinDelayMs);
        errors.Require("max_delay_ms", body.MaxDelayMs);
        errors.ThrowIfAny();
        var lag = new LagInfo(body.MinDelayMs!.Value, body.MaxDelayMs!.Value);
        if (NodeOptions.ValidateLag(lag.MinDelayMs, lag.MaxDelayMs, options.WriteTimeout) is { } validationError)
        {
            return new ApiProblem(StatusCodes.Status400BadRequest, validationError);
        }

        var error = await admin.UpdateSettingsAsync(
            settings => settings with { MinDelayMs = lag.MinDelayMs, MaxDelayMs = lag.MaxDelayMs });
        return error is null ? JsonResponse.Create(lag) : ApiProblem.Unavailable(error);
    }

    // Unlike QuorumBody and LagInfo, these tell a missing field from 0.
    private sealed record QuorumFields([property: JsonConverter(typeof(IntegerConverter.Unquoted))] int? Quorum);

    private sealed record LagFields(int? MinDelayMs, int? MaxDelayMs);
}
