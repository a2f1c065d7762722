using KvStore.Node.Configuration;
using KvStore.Node.Replication;

namespace KvStore.Node.Http;

/// <summary>
/// What can be changed while the cluster runs. It stands in the log, so it outlives restarts and failovers.
/// </summary>
internal static class ConfigEndpoints
{
    public static void MapConfigEndpoints(this IEndpointRouteBuilder app)
    {
        app.MapGet("/config/quorum", async (ReplicationLoop loop, NodeOptions options) =>
            JsonResponse.Create(
                new QuorumInfo((await loop.ReadStatusAsync()).Settings!.WriteQuorum, options.FollowerCount)))
            .RequireLeader().Produces<QuorumInfo>();
        app.MapPost("/config/quorum", ChangeQuorumAsync)
            .RequireLeader()
            .WithJsonBody<QuorumBody>()
            .Produces<QuorumChange>();
        app.MapGet("/config/lag", async (ReplicationLoop loop) =>
        {
            var settings = (await loop.ReadStatusAsync()).Settings!;
            return JsonResponse.Create(new LagInfo(settings.MinDelayMs, settings.MaxDelayMs));
        }).RequireLeader().Produces<LagInfo>();
        app.MapPost("/config/lag", ChangeLagAsync)
            .RequireClusterSecret()
            .RequireLeader()
            .WithJsonBody<LagInfo>()
            .Produces<LagInfo>();
    }

    private static async Task<IResult> ChangeQuorumAsync(HttpContext context, ReplicationLoop loop, NodeOptions options)
    {
        Caller.Authenticate(context).Authorize("config", "SET"u8.ToArray());
        // The same sentence for a wrong number and for no number.
        var rule = $"Quorum must be between 1 and {options.FollowerCount}";
        var quorum = await JsonBodyReader.ReadAsync(context, static fields => fields.ReadInteger("quorum"), rule);
        ApiException.ThrowIf(
            quorum < 1 || quorum > options.FollowerCount, new ApiProblem(StatusCodes.Status400BadRequest, rule));
        var old = 0;
        var refusal = await loop.UpdateSettingsAsync(settings =>
        {
            old = settings.WriteQuorum;
            return settings with { WriteQuorum = (int)quorum };
        });
        return refusal is null
            ? JsonResponse.Create(new QuorumChange("updated", old, (int)quorum, options.FollowerCount))
            : ApiProblem.Unavailable(refusal);
    }

    private static async Task<IResult> ChangeLagAsync(HttpContext context, ReplicationLoop loop, NodeOptions options)
    {
        var (min, max) = await JsonBodyReader.ReadAsync(
            context, static fields => (fields.ReadInteger("min_delay_ms"), fields.ReadInteger("max_delay_ms")));
        var fault = NodeOptions.ValidateLag(min, max, options.WriteTimeout);
        ApiException.ThrowIf(fault is not null, new ApiProblem(StatusCodes.Status400BadRequest, $"{fault}"));
        var lag = new LagInfo((int)min, (int)max);
        var refusal = await loop.UpdateSettingsAsync(settings =>
            settings with { MinDelayMs = lag.MinDelayMs, MaxDelayMs = lag.MaxDelayMs });
        return refusal is null ? JsonResponse.Create(lag) : ApiProblem.Unavailable(refusal);
    }
}
