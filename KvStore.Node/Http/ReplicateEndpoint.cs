using KvStore.Node.Peers;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http.Features;

namespace KvStore.Node.Http;

/// <summary>Where other nodes connect; see <see cref="PeerLinks"/>.</summary>
internal static class ReplicateEndpoint
{
    /// <summary>Maps it. Every call needs the cluster secret.</summary>
    public static void MapReplicate(this IEndpointRouteBuilder app) =>
        app.Map(PeerLinks.Path, TalkAsync).ExcludeFromDescription();

    private static async Task<IResult> TalkAsync(HttpContext context, PeerLinks links)
    {
        var (hasSecret, upgrade) = (ClusterSecret.IsShown(context), context.Features.GetRequiredFeature<IHttpUpgradeFeature>());
        context.Response.Headers.Upgrade = PeerLinks.Protocol;
        context.Response.Headers.WWWAuthenticate = hasSecret ? default : "Bearer";
        if (hasSecret && !(upgrade.IsUpgradableRequest && context.Request.Headers.Upgrade.Contains(PeerLinks.Protocol)))
        {
            return new ApiProblem(
                StatusCodes.Status426UpgradeRequired,
                $"Here the nodes of a cluster talk to one another: send 'Upgrade: {PeerLinks.Protocol}'.");
        }

        if (links.CutOffReason is { } reason)
        {
            return ApiProblem.Busy(reason);
        }

        if (links.Refuse(context, hasSecret, out var peer) is { } refusal)
        {
            return new ApiProblem(hasSecret ? StatusCodes.Status409Conflict : StatusCodes.Status401Unauthorized, refusal);
        }

        if (context.Features.Get<IHttpMetricsTagsFeature>() is { } metrics)
        {
            metrics.MetricsDisabled = true; // It lasts as long as the other node, and would be an outlier in every figure.
        }

        await upgrade.UpgradeAsync();
        context.Features.Get<Transport.SocketConnection>()?.MoveTo(links.Poller!); // Its messages are for the loop, which reads them itself.
        await links.TalkAsync(peer!, context.Features.GetRequiredFeature<IConnectionTransportFeature>().Transport);
        context.Abort(); // The server would wait for what is left to be written.
        return Results.Empty;
    }
}
