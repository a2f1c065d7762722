using KvStore.Node.Peers;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http.Features;

namespace KvStore.Node.Http;

/// <summary>Where other nodes connect; see <see cref="PeerConnectionManager"/>.</summary>
internal static class ReplicateEndpoint
{
    /// <summary>Maps it. Every call needs the cluster secret.</summary>
    public static void MapReplicateEndpoint(this IEndpointRouteBuilder app) =>
        app.Map(PeerConnectionManager.Path, TalkAsync).ExcludeFromDescription();

    private static async Task<IResult> TalkAsync(HttpContext context, PeerConnectionManager links)
    {
        var hasSecret = ClusterSecret.IsPresentedOrNotConfigured(context);
        var upgrade = context.Features.GetRequiredFeature<IHttpUpgradeFeature>();
        context.Response.Headers.Upgrade = PeerConnectionManager.Protocol;
        context.Response.Headers.WWWAuthenticate = hasSecret ? default : "Bearer";
        if (hasSecret
            && !(upgrade.IsUpgradableRequest
                && context.Request.Headers.Upgrade.Contains(PeerConnectionManager.Protocol)))
        {
            return new ApiProblem(
                StatusCodes.Status426UpgradeRequired,
                $"Here the nodes of a cluster talk to one another: send 'Upgrade: {PeerConnectionManager.Protocol}'.");
        }

        if (links.IsolationReason is { } reason)
        {
            return ApiProblem.Unavailable(reason);
        }

        if (links.AcceptHandshake(context, hasSecret, out var peer) is { } refusal)
        {
            return new ApiProblem(
                hasSecret ? StatusCodes.Status409Conflict : StatusCodes.Status401Unauthorized, refusal);
        }

        if (context.Features.Get<IHttpMetricsTagsFeature>() is { } metrics)
        {
            // It lasts as long as the other node, and would be an outlier in every figure.
            metrics.MetricsDisabled = true;
        }

        await upgrade.UpgradeAsync();
        // Its messages are for the loop, which reads them itself.
        context.Features.Get<Transport.SocketConnection>()?.MoveTo(links.Poller!);
        await links.RunConnectionAsync(
            peer!, context.Features.GetRequiredFeature<IConnectionTransportFeature>().Transport);
        context.Abort(); // The server would wait for what is left to be written.
        return Results.Empty;
    }
}
