using System.Net;
using System.Net.Http.Headers;
using System.Text.Json.Nodes;
using KvStore.Node.Replication;
using KvStore.ServiceDefaults.Configuration;
using Microsoft.AspNetCore.Hosting.Server.Features;

namespace KvStore.Node.Peers;

/// <content>
/// Both sides of the handshake: the HTTP upgrade request and its response, in whose headers two nodes identify
/// themselves and check that they belong to the same cluster.
/// </content>
internal sealed partial class PeerConnectionManager
{
    private const string FromHeader = "KvStore-From";
    private const string ToHeader = "KvStore-To";
    private const string NodesHeader = "KvStore-Nodes";
    private const string ProcessHeader = "KvStore-Process";
    private const string UrlHeader = "KvStore-Url";
    private const string RedisHeader = "KvStore-Redis";
    private const string FormatHeader = "KvStore-Format"; // The newest format version that the sender can read.
    private const string WrittenFormatHeader = "KvStore-Written-Format"; // The format version of the sender's data.

    // A node that is starting on a busy machine can take several seconds to respond.
    private static readonly TimeSpan HandshakeTimeout = TimeSpan.FromSeconds(10);

    private readonly string _nodeIds = string.Join(',', options.Nodes);
    private readonly string _processId = Guid.NewGuid().ToString();

    /// <summary>The URL at which Redis clients reach this node; empty if it has no Redis listener.</summary>
    /// <remarks>Redis clients are assumed to use the same host name as HTTP clients.</remarks>
    public string RedisUrl => (options.RedisPublicPort ?? loop.RedisPort) is { } port
        ? $"redis://{new Uri(GetPublicUrl()).Host}:{port}"
        : "";

    /// <summary>Validates a peer's upgrade request and, if it is acceptable, sets the response headers.</summary>
    /// <param name="hasSecret">Whether the request presented the peers' token, or none is required.</param>
    /// <param name="peer">The connecting peer; null if the request names no known peer.</param>
    /// <returns>Null if the peer is accepted; otherwise the reason, as a message for the operator.</returns>
    public string? AcceptHandshake(HttpContext context, bool hasSecret, out RemoteNode? peer)
    {
        var request = context.Request.Headers;
        peer = loop.FindPeer(request[FromHeader]);
        var error = ValidateCertificate(context, peer) ?? ValidateHeaders(request, hasSecret, peer);
        if (error is not null)
        {
            // Both nodes record the error, because the operator might inspect either one.
            if (peer is { Connection: null })
            {
                peer.ConnectionError = error;
                peer.IsRefused = true;
            }

            return error;
        }

        peer!.ApplyHandshake(request[UrlHeader], request[RedisHeader], ParseFormat(request[FormatHeader]));
        peer.ConnectionError = null;
        peer.IsRefused = false;
        peer.ProcessId = request[ProcessHeader];

        var response = context.Response.Headers;
        response[UrlHeader] = GetPublicUrl();
        response[RedisHeader] = RedisUrl;
        response[FormatHeader] = $"{options.Format}";
        return null;
    }

    private static int ParseFormat(string? header) =>
        int.TryParse(header, CultureInfo.InvariantCulture, out var format) ? format : 0;

    private static string DescribeOutdatedNode(string nodeId) =>
        $"{nodeId} runs an older version than the others and cannot read their data format: upgrade it.";

    private static async Task<string> ReadErrorAsync(HttpResponseMessage response, CancellationToken cancellationToken)
    {
        var body = await response.Content.ReadAsStringAsync(cancellationToken);
        return response.Content.Headers.ContentType?.MediaType == "application/problem+json"
            ? $"{JsonNode.Parse(body)!["detail"]}"
            : $"{(int)response.StatusCode} {response.ReasonPhrase}. Check that the address is a KvStore node.";
    }

    // With TLS, a peer's certificate must be valid for the host that NODES lists for that peer.
    private string? ValidateCertificate(HttpContext context, RemoteNode? peer)
    {
        if (options.GetAddress(options.NodeId).Scheme == Uri.UriSchemeHttp || peer is null)
        {
            return null;
        }

        if (!context.Request.IsHttps)
        {
            return $"{peer.Id} connected without TLS: NODES must use https:// on every node.";
        }

        var certificate = context.Features.Get<RemoteCertificate>();
        return options.Certificates?.GetValidationError(certificate, peer.Id, options.GetAddress(peer.Id).Host);
    }

    private string? ValidateHeaders(IHeaderDictionary request, bool hasSecret, RemoteNode? peer)
    {
        var self = options.NodeId;
        var from = request[FromHeader];
        if (!hasSecret)
        {
            var setting = options.ClusterSecret is null ? "CLUSTER_SECRET or REDIS_PASSWORD" : "CLUSTER_SECRET";
            return $"{from} and {self} have different secrets: give every node the same {setting}.";
        }

        var nodeIds = request[NodesHeader];
        if (nodeIds != _nodeIds)
        {
            return $"NODES names {_nodeIds} on {self} and {nodeIds} on {from}: give every node the same list.";
        }

        var to = request[ToHeader];
        if (to != self || peer is null)
        {
            return $"{from} expected {to} at this address, but this is {self}: correct the address in NODES.";
        }

        if (ParseFormat(request[FormatHeader]) < loop.Visible.Format)
        {
            return DescribeOutdatedNode(peer.Id);
        }

        if (ParseFormat(request[WrittenFormatHeader]) > options.Format)
        {
            return DescribeOutdatedNode(self);
        }

        if (peer.Connection is not null && peer.ProcessId != request[ProcessHeader])
        {
            return $"There are two nodes named {from}: stop one, or give it another NODE_ID.";
        }

        return null;
    }

    /// <summary>Connects to a peer and performs the handshake.</summary>
    /// <returns>The upgraded connection.</returns>
    /// <exception cref="HandshakeRefusedException">The two nodes are misconfigured or incompatible.</exception>
    private async Task<Stream> ConnectAsync(RemoteNode peer)
    {
        if (IsolationReason is { } reason)
        {
            throw new IOException(reason);
        }

        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(_stopping.Token);
        timeout.CancelAfter(HandshakeTimeout);
        await ResolveAsync(peer);
        using var request = CreateUpgradeRequest(peer);
        var response = await _http.SendAsync(request, timeout.Token);
        if (response.StatusCode != HttpStatusCode.SwitchingProtocols)
        {
            using (response)
            {
                var error = $"{peer.Address} refused the connection: {await ReadErrorAsync(response, timeout.Token)}";
                var isTransient = response.StatusCode >= HttpStatusCode.InternalServerError;
                throw isTransient ? new IOException(error) : new HandshakeRefusedException(error);
            }
        }

        peer.ApplyHandshake(GetHeader(UrlHeader), GetHeader(RedisHeader), ParseFormat(GetHeader(FormatHeader)));
        if (peer.Format < loop.Visible.Format)
        {
            // The peer's release predates format versions, so it did not refuse the connection itself.
            response.Dispose();
            throw new HandshakeRefusedException(DescribeOutdatedNode(peer.Id));
        }

        return await response.Content.ReadAsStreamAsync(timeout.Token);

        string? GetHeader(string name) => response.Headers.TryGetValues(name, out var values) ? values.First() : null;
    }

    private HttpRequestMessage CreateUpgradeRequest(RemoteNode peer)
    {
        var request = new HttpRequestMessage(HttpMethod.Get, new Uri(peer.Address, Path));
        if (options.PeerToken is { } token)
        {
            request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", token);
        }

        request.Headers.Connection.Add("Upgrade");
        request.Headers.Upgrade.Add(ProductHeaderValue.Parse(Protocol));
        request.Headers.Add(FromHeader, options.NodeId);
        request.Headers.Add(ToHeader, peer.Id);
        request.Headers.Add(NodesHeader, _nodeIds);
        request.Headers.Add(ProcessHeader, _processId);
        request.Headers.Add(UrlHeader, GetPublicUrl());
        request.Headers.Add(RedisHeader, RedisUrl);
        request.Headers.Add(FormatHeader, $"{options.Format}");
        request.Headers.Add(WrittenFormatHeader, $"{loop.Visible.Format}");
        return request;
    }

    // A wildcard listening address is useless to clients, so the node's address in NODES is advertised instead.
    private string GetPublicUrl()
    {
        if (options.PublicUrl is { } publicUrl)
        {
            return publicUrl.ToString().TrimEnd('/');
        }

        var listening = server.Features.Get<IServerAddressesFeature>()?.Addresses.FirstOrDefault();
        if (!Uri.TryCreate(listening, UriKind.Absolute, out var address)
            || address.Host is "0.0.0.0" or "[::]" or "+" or "*")
        {
            address = options.GetAddress(options.NodeId);
        }

        return address.GetLeftPart(UriPartial.Authority);
    }

    private sealed class HandshakeRefusedException(string message) : Exception(message);
}
