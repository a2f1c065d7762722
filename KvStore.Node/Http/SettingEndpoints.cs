using KvStore.Node.Configuration;
using KvStore.Node.Replication;

namespace KvStore.Node.Http;

/// <summary>What can be changed while the cluster runs. It stands in the log, so it outlives restarts and failovers.</summary>
internal static class SettingEndpoints
{
    public static void MapSettings(this IEndpointRouteBuilder app)
    {
        app.MapGet("/config/quorum", async (NodeLoop loop, NodeOptions options) =>
            JsonAnswer.Of(new QuorumInfo((await loop.ReadStatusAsync()).Settings!.WriteQuorum, options.FollowerCount)))
            .OnLeader().Produces<QuorumInfo>();
        app.MapPost("/config/quorum", ChangeQuorumAsync).OnLeader().WithJsonBody<QuorumBody>().Produces<QuorumChange>();
        app.MapGet("/config/lag", async (NodeLoop loop) =>
        {
            var settings = (await loop.ReadStatusAsync()).Settings!;
            return JsonAnswer.Of(new LagInfo(settings.MinDelayMs, settings.MaxDelayMs));
        }).OnLeader().Produces<LagInfo>();
        app.MapPost("/config/lag", ChangeLagAsync).WithClusterSecret().OnLeader().WithJsonBody<LagInfo>().Produces<LagInfo>();
    }

    private static async Task<IResult> ChangeQuorumAsync(HttpContext context, NodeLoop loop, NodeOptions options)
    {
        Caller.Of(context).Check("config", "SET"u8.ToArray());
        var rule = $"Quorum must be between 1 and {options.FollowerCount}"; // The same sentence for a wrong number and for no number.
        var quorum = await JsonFields.ReadAsync(context, static fields => fields.WholeNumber("quorum"), rule);
        ApiException.ThrowIf(quorum < 1 || quorum > options.FollowerCount, new ApiProblem(StatusCodes.Status400BadRequest, rule));
        var old = 0;
        var refusal = await loop.ConfigureAsync(settings =>
        {
            old = settings.WriteQuorum;
            return settings with { WriteQuorum = (int)quorum };
        });
        return refusal is null
            ? JsonAnswer.Of(new QuorumChange("updated", old, (int)quorum, options.FollowerCount))
            : ApiProblem.Busy(refusal);
    }

    private static async Task<IResult> ChangeLagAsync(HttpContext context, NodeLoop loop, NodeOptions options)
    {
        var (min, max) = await JsonFields.ReadAsync(
            context, static fields => (fields.WholeNumber("min_delay_ms"), fields.WholeNumber("max_delay_ms")));
        var fault = NodeOptions.FaultInLag(min, max, options.WriteTimeout);
        ApiException.ThrowIf(fault is not null, new ApiProblem(StatusCodes.Status400BadRequest, $"{fault}"));
        var lag = new LagInfo((int)min, (int)max);
        var refusal = await loop.ConfigureAsync(settings => settings with { MinDelayMs = lag.MinDelayMs, MaxDelayMs = lag.MaxDelayMs });
        return refusal is null ? JsonAnswer.Of(lag) : ApiProblem.Busy(refusal);
    }
}
