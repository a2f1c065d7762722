using System.IO.Pipelines;
using KvStore.Node.Configuration;
using KvStore.Node.Peers;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http.Features;

namespace KvStore.Node.Http;

/// <summary>
/// Accepts connections from peers: it authenticates an HTTP upgrade request and passes the upgraded connection to
/// <see cref="PeerAcceptor"/>.
/// </summary>
internal static class ReplicateEndpoint
{
    // Whatever is not a peer's upgrade gets 401 or 426, so no other refusal of its input is needed.
    public static void MapReplicateEndpoint(this IEndpointRouteBuilder app) => app
        .Map(PeerConnectionManager.Path, AcceptPeerAsync)
        .WithMetadata(DeferredRefusal.Metadata)
        .ExcludeFromDescription();

    private static async Task<IResult> AcceptPeerAsync(
        HttpContext context, PeerConnectionManager peers, PeerAcceptor acceptor, NodeOptions options)
    {
        if (options is { IsProtected: true, AuthenticatesPeers: false } && !ProtectedMode.IsLocal(context))
        {
            return new ApiProblem(
                StatusCodes.Status403Forbidden,
                $"{options.NodeId} has no cluster secret, so in protected mode it replicates only within its own "
                + $"machine: set the same CLUSTER_SECRET on every node, or {ProtectedMode.Setting}=false if everyone "
                + "who can reach them is trusted.");
        }

        var isAuthenticated = options.PeerToken is not { } token || ClusterSecret.HasBearerToken(context, token);
        context.Response.Headers.Upgrade = PeerConnectionManager.Protocol;
        context.Response.Headers.WWWAuthenticate = isAuthenticated ? default : "Bearer";

        var upgrade = context.Features.GetRequiredFeature<IHttpUpgradeFeature>();
        var isPeerUpgrade =
            upgrade.IsUpgradableRequest && context.Request.Headers.Upgrade.Contains(PeerConnectionManager.Protocol);
        if (isAuthenticated && !isPeerUpgrade)
        {
            return new ApiProblem(
                StatusCodes.Status426UpgradeRequired,
                $"This endpoint is for replication between nodes. Send 'Upgrade: {PeerConnectionManager.Protocol}'.");
        }

        if (peers.IsolationReason is { } isolationReason)
        {
            return ApiProblem.Unavailable(isolationReason);
        }

        // The handshake also rejects an unauthenticated peer, so that the reason appears in this node's status.
        if (await acceptor.AcceptAsync(context, isAuthenticated, UpgradeAsync) is { } refusal)
        {
            return refusal;
        }

        context.Abort(); // Otherwise Kestrel would wait for unsent data to drain.
        return Results.Empty;

        async Task<IDuplexPipe> UpgradeAsync()
        {
            if (context.Features.Get<IHttpMetricsTagsFeature>() is { } metrics)
            {
                // The request lasts as long as the peer is up, which would distort the request duration metrics.
                metrics.MetricsDisabled = true;
            }

            context.GetTicket().AdmitPeer();
            await upgrade.UpgradeAsync();
            HttpMemory.Of(context).Detach(); // RaftLimits bounds what a peer's connection holds.

            // The replication loop polls peer sockets itself, which saves a thread switch per message.
            context.Features.MoveToPoller(peers.Poller!);
            return context.Features.GetRequiredFeature<IConnectionTransportFeature>().Transport;
        }
    }
}
