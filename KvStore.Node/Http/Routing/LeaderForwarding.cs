using System.Net.Sockets;
using KvStore.Client;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Transport;
using Microsoft.Net.Http.Headers;

namespace KvStore.Node.Http;

/// <summary>
/// Passes an operator's request on to the leader. A redirect would not do: a node that joins may be unable to reach the
/// leader's public URL, and HTTP clients drop their credentials when they follow one.
/// </summary>
internal static class LeaderForwarding
{
    // A request is forwarded only once, because two nodes can briefly take each other for the leader.
    private const string ForwardedHeader = "KvStore-Forwarded-By";

    // Longer than the leader waits for a membership change.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(25);

    /// <summary>
    /// Makes a follower forward the request, with the caller's credentials, and relay the response. The request must be
    /// safe to repeat. While there is no leader, the endpoint's own handler responds.
    /// </summary>
    public static RouteHandlerBuilder ForwardToLeader(this RouteHandlerBuilder endpoint) =>
        endpoint.AddEndpointFilter(async (invocation, next) =>
        {
            var context = invocation.HttpContext;
            var peers = context.RequestServices.GetRequiredService<PeerDirectory>();
            var status = context.RequestServices.GetRequiredService<NodeStatus>().Current;
            return peers.Find(status.LeaderId) is { Address: { } address } leader
                && !context.Request.Headers.ContainsKey(ForwardedHeader)
                    ? await ForwardAsync(context, status.NodeId, leader, address)
                    : await next(invocation);
        });

    private static async Task<IResult> ForwardAsync(HttpContext context, string nodeId, RemoteNode leader, Uri address)
    {
        var loop = context.RequestServices.GetRequiredService<ReplicationLoop>();
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(context.RequestAborted);
        var watchdog = CancelWhenReplacedAsync(loop, leader.Id, timeout);
        try
        {
            using var response = await SendAsync(context, nodeId, leader, address, timeout.Token);
            var body = await response.Content.ReadAsByteArrayAsync(timeout.Token);
            context.Response.StatusCode = (int)response.StatusCode;
            context.Response.Headers.RetryAfter = response.Headers.RetryAfter?.ToString();
            return Results.Bytes(body, response.Content.Headers.ContentType?.ToString());
        }
        catch (Exception e) when (NodeClient.IsNetworkFailure(e) || e is OperationCanceledException)
        {
            var reason = e switch
            {
                OperationCanceledException => await watchdog ? "It is no longer the leader" : "It did not respond",
                _ => e.Message.TrimEnd('.'),
            };
            return ApiProblem.Unavailable(
                $"{nodeId} could not forward the request to the leader, {leader.Id}: {reason}. The request may or may "
                + "not have taken effect, and repeating it is safe.");
        }
        finally
        {
            await timeout.CancelAsync();
            loop.Post(static _ => { }); // Lets the watchdog see the cancellation.
            await watchdog;
        }
    }

    // The leader's address can be a service discovery name that this node was not configured with.
    private static async Task<HttpResponseMessage> SendAsync(
        HttpContext context, string nodeId, RemoteNode leader, Uri address, CancellationToken cancellationToken)
    {
        var http = context.RequestServices.GetRequiredService<NodeHttpClient>();
        try
        {
            return await SendToAsync(address);
        }
        catch (SocketException) when (GetFallbackUrl(leader, address) is { } url)
        {
            return await SendToAsync(url); // No connection was opened, so the body is still unread.
        }

        async Task<HttpResponseMessage> SendToAsync(Uri url)
        {
            using var request = CreateRequest(context.Request, nodeId);
            return await http.SendAsync(request, leader.Id, url, leader.LastKnownIp, cancellationToken);
        }
    }

    // A public URL with another scheme leads to something in front of the leader.
    private static Uri? GetFallbackUrl(RemoteNode leader, Uri address) =>
        NodeAddress.ParseUrl(leader.Url) is { } url && url != address && url.Scheme == address.Scheme ? url : null;

    // A leader that is frozen or cut off never responds. One that removes itself does, although it has a successor.
    private static async Task<bool> CancelWhenReplacedAsync(
        ReplicationLoop loop, string leaderId, CancellationTokenSource cancellation)
    {
        var isReplaced = await loop.ReadWhenAsync(
            raft => cancellation.IsCancellationRequested || IsReplaced(raft),
            Timeout,
            replica => IsReplaced(replica.Raft));
        await cancellation.CancelAsync();
        return isReplaced;

        bool IsReplaced(RaftStatus raft) =>
            raft.LeaderId != leaderId && raft.FindPeer(leaderId) is { IsMember: true } peer && !raft.IsActive(peer);
    }

    private static HttpRequestMessage CreateRequest(HttpRequest original, string nodeId)
    {
        var request = new HttpRequestMessage(new HttpMethod(original.Method), original.Path.ToUriComponent());
        request.Headers.Add(ForwardedHeader, nodeId);
        request.Headers.Add(HostCheckHeader.Name, HostCheckHeader.Passed); // This node has admitted the request.
        request.Headers.TryAddWithoutValidation(HeaderNames.Authorization, original.Headers.Authorization.ToArray());
        if (HttpMethods.IsPost(original.Method))
        {
            request.Content = new StreamContent(original.Body);
            request.Content.Headers.TryAddWithoutValidation(HeaderNames.ContentType, original.ContentType);
        }

        return request;
    }
}
