using System.IO.Pipelines;
using System.Net;
using System.Net.Http.Headers;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Text.Json.Nodes;
using KvStore.Node.Configuration;
using KvStore.Node.Listeners;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Node.Transport;
using KvStore.Resp;
using KvStore.ServiceDefaults.Configuration;
using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.AspNetCore.Hosting.Server.Features;
using Microsoft.Extensions.ServiceDiscovery;

namespace KvStore.Node.Peers;

/// <summary>
/// Keeps one connection to each other node. The one that comes first in <c>NODES</c> dials: an HTTP request on
/// <see cref="Path"/> with the cluster's secret, which becomes a stream of messages (RFC 9110, section 7.8). In its
/// headers the two tell one another who they are.
/// </summary>
internal sealed class PeerConnectionManager(
    NodeOptions options,
    ReplicationLoop loop,
    PubSubRelay broadcast,
    ClientConnections clients,
    ServiceEndpointResolver resolver,
    IServer server,
    TimeProvider time,
    ILogger<PeerConnectionManager> logger) : IHostedLifecycleService, IDisposable
{
    /// <summary>Where a node takes the connections of others.</summary>
    public const string Path = "/replicate";

    /// <summary>What a connection is upgraded to.</summary>
    public const string Protocol = "kvstore-raft/1";

    private const string FromHeader = "KvStore-From";
    private const string ToHeader = "KvStore-To";
    private const string NodesHeader = "KvStore-Nodes";
    private const string ProcessHeader = "KvStore-Process";
    private const string UrlHeader = "KvStore-Url";
    private const string RedisHeader = "KvStore-Redis";
    private const string FormatHeader = "KvStore-Format"; // The newest that the node can read.
    private const string WrittenHeader = "KvStore-Written-Format"; // What it has.

    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(3);
    // Whoever starts on a busy machine takes seconds to answer.
    private static readonly TimeSpan DialTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan TransferPatience = TimeSpan.FromSeconds(3);

    private readonly CancellationTokenSource _ended = new();
    private readonly string _nodes = string.Join(',', options.Nodes);
    private readonly string _process = $"{Guid.NewGuid()}";

    // Nodes talk to one another directly, whatever proxy the environment names, and no connection belongs to one
    // write's trace.
    private readonly HttpMessageInvoker _http = new(new SocketsHttpHandler
    {
        ConnectTimeout = ConnectTimeout,
        ActivityHeadersPropagator = null,
        UseProxy = false,
        ConnectCallback = (to, cancellationToken) => ConnectAsync(options, loop, to, cancellationToken),
    });

    private Task _links = Task.CompletedTask;
    private Task _end = Task.CompletedTask;
    private long _cutUntil;

    /// <summary>How Redis clients reach this node; empty when it serves none.</summary>
    /// <remarks>Clients of both listeners come by the same way, so the host is the same.</remarks>
    public string RedisUrl =>
        (options.RedisPublicPort ?? loop.RedisPort) is { } port ? $"redis://{new Uri(FindUrl()).Host}:{port}" : "";

    /// <summary>Waits for the sockets of other nodes; null where the runtime does.</summary>
    public Poller? Poller => loop.Poller;

    /// <summary>Why this node talks to no other one now; null when it does.</summary>
    public string? IsolationReason => time.GetTimestamp() < Volatile.Read(ref _cutUntil)
        ? $"{options.NodeId} is cut off from the other nodes, as somebody has asked for."
        : null;

    /// <summary>
    /// Cuts this node off from all others for a while, as a pulled network cable would. Clients still reach it.
    /// </summary>
    public void Isolate(TimeSpan duration)
    {
        Volatile.Write(ref _cutUntil, time.GetTimestamp() + (long)(duration.TotalSeconds * time.TimestampFrequency));
        loop.Post(_ =>
        {
            foreach (var peer in loop.Peers)
            {
                peer.Connection?.Abort();
            }
        });
    }

    /// <summary>Why a node that calls cannot be talked to, as a sentence; null when it can.</summary>
    /// <param name="hasSecret">Whether it has shown the cluster's secret.</param>
    /// <param name="peer">Who it is.</param>
    public string? AcceptHandshake(HttpContext context, bool hasSecret, out RemoteNode? peer)
    {
        var caller = context.Request.Headers;
        var answer = context.Response.Headers;
        var from = caller[FromHeader];
        var to = caller[ToHeader];
        var nodes = caller[NodesHeader];
        peer = loop.FindPeer(from);
        var fault = CertificateFaultOf(context, from) is { } wrong ? wrong
            : !hasSecret
                ? $"{from} and {options.NodeId} have different secrets: give every node the same CLUSTER_SECRET."
            : nodes != _nodes
                ? $"NODES names {_nodes} on {options.NodeId} and {nodes} on {from}: give every node the same list."
            : to != options.NodeId || peer is null
                ? $"This is {options.NodeId}, and {from} looks for {to} here: NODES has a wrong address."
            : FormatOf(caller[FormatHeader]) < loop.Visible.Format ? TooOld(from!)
            : FormatOf(caller[WrittenHeader]) > options.Format ? TooOld(options.NodeId)
            : peer.Connection is not null && peer.ProcessId != caller[ProcessHeader]
                ? $"There are two nodes named {from}: stop one, or give it another NODE_ID."
            : null;
        if (fault is not null)
        {
            if (peer is { Connection: null })
            {
                peer.ConnectionError = fault;
                peer.IsRefused = true; // People look at either of the two.
            }

            return fault;
        }

        peer!.ApplyHandshake(caller[UrlHeader], caller[RedisHeader], FormatOf(caller[FormatHeader]));
        peer.ConnectionError = null;
        peer.IsRefused = false;
        peer.ProcessId = caller[ProcessHeader];
        (answer[UrlHeader], answer[RedisHeader], answer[FormatHeader]) = (FindUrl(), RedisUrl, $"{options.Format}");
        return null;
    }

    /// <summary>Talks over a connection that another node has made, until it ends.</summary>
    public async Task RunConnectionAsync(RemoteNode peer, IDuplexPipe pipe)
    {
        var connection = new PeerConnection(pipe, Receive, () => loop.Post(static _ => { }), time);
        loop.OnPeerConnected(peer, connection);
        try
        {
            await connection.ReadAsync(_ended.Token);
        }
        catch (InvalidDataException e)
        {
            logger.PeerProtocolError(peer.Id, e.Message);
        }
        finally
        {
            connection.Abort();
            loop.OnPeerDisconnected(peer, connection);
            await Task.Yield(); // As a rule this is the loop's own thread, which must not wait for what is next.
        }

        void Receive(PeerConnection from, Message message)
        {
            if (message is Publication publication)
            {
                broadcast.Receive(publication);
            }
            else
            {
                loop.Receive(peer, from, message);
            }
        }
    }

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>Connects; before that this node's own address is not known.</summary>
    public Task StartedAsync(CancellationToken cancellationToken)
    {
        var before = options.Nodes.TakeWhile(node => node != options.NodeId).Count();
        _links = Task.WhenAll(
            loop.Peers.Select((peer, number) => number < before ? ResolveAsync(peer) : KeepConnectedAsync(peer)));
        return Task.CompletedTask;
    }

    /// <summary>A leader transfers its leadership first, while clients still reach it: no write fails for it.</summary>
    public async Task StoppingAsync(CancellationToken cancellationToken)
    {
        if (await loop.ResignLeadershipAsync(TransferPatience))
        {
            await clients.WaitForWritersToLeaveAsync();
        }

        _ = clients.CloseAllAsync();
        _end = EndAsync(); // The server waits for these connections to end, and this waits for the server's clients.
    }

    public async Task StopAsync(CancellationToken cancellationToken) =>
        await _end.WaitAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public void Dispose()
    {
        _http.Dispose();
        _ended.Dispose();
    }

    // Writes in flight get their answers first, and those need the other nodes.
    private async Task EndAsync()
    {
        await loop.DrainAsync();
        await loop.StopWritesAsync();
        await _ended.CancelAsync();
        await _links;
        await Task.Yield(); // Whoever stops the node waits for the loop's thread next, which may be this one.
    }

    private async Task KeepConnectedAsync(RemoteNode peer)
    {
        while (!_ended.IsCancellationRequested)
        {
            try
            {
                await using var stream = await DialAsync(peer);
                peer.ConnectionError = null;
                peer.IsRefused = false;
                await RunConnectionAsync(peer, new StreamPipe(stream));
            }
            catch (Exception e)
            {
                var (trouble, isRefusal) = e switch
                {
                    // A container's name goes with it; one that was never there is wrong.
                    HttpRequestException { HttpRequestError: HttpRequestError.NameResolutionError } => (
                        $"NODES says that {peer.Id} is at {peer.Address.Authority}, and that name is not known: "
                            + "correct it, or start that node.",
                        !peer.WasConnected),
                    HttpRequestException { InnerException: AuthenticationException fault } => (fault.Message, true),
                    OperationCanceledException =>
                        ($"{peer.Address} does not answer within {DialTimeout.TotalSeconds:0} s.", false),
                    _ => (e.Message, e is RefusedException),
                };
                if (isRefusal && trouble != peer.ConnectionError)
                {
                    logger.PeerConnectionRefused(peer.Id, trouble);
                }

                peer.ConnectionError = trouble;
                peer.IsRefused = isRefusal;
                if (e is not (RefusedException or HttpRequestException or IOException or SocketException
                    or OperationCanceledException))
                {
                    logger.PeerConnectFailed(peer.Id, e); // Nobody foresaw it, and the next time may be better.
                }
            }

            await Task.Delay(RetryPause, time, _ended.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    // The certificate of a node that calls must be for the host that NODES gives to its name.
    private string? CertificateFaultOf(HttpContext context, string? from) =>
        options.GetAddress(options.NodeId).Scheme == Uri.UriSchemeHttp || loop.FindPeer(from) is not { } caller ? null
            : !context.Request.IsHttps ? $"{from} comes without TLS: NODES must say https:// on every node."
            : options.Certificates?.GetValidationError(
                context.Features.Get<RemoteCertificate>(), caller.Id, options.GetAddress(caller.Id).Host);

    private static int FormatOf(string? header) =>
        int.TryParse(header, CultureInfo.InvariantCulture, out var format) ? format : 0;

    private static string TooOld(string node) =>
        $"{node} runs an older version than the others, and cannot read what they write by now: "
            + "start the newer version there.";

    private static async ValueTask<Stream> ConnectAsync(
        NodeOptions options, ReplicationLoop loop, SocketsHttpConnectionContext to, CancellationToken cancellationToken)
    {
        var stream = await ConnectionStream.ConnectAsync(to.DnsEndPoint, loop.Poller, cancellationToken);
        if (to.InitialRequestMessage.RequestUri!.Scheme == Uri.UriSchemeHttp
            || options.Certificates is not { } certificates)
        {
            return stream;
        }

        var peer = to.InitialRequestMessage.Headers.GetValues(ToHeader).First();
        return await certificates.ConnectAsync(
            stream, peer, options.GetAddress(peer).Host, Protocol, cancellationToken);
    }

    private async Task<Stream> DialAsync(RemoteNode peer)
    {
        if (IsolationReason is { } reason)
        {
            throw new IOException(reason);
        }

        using var limited = CancellationTokenSource.CreateLinkedTokenSource(_ended.Token);
        limited.CancelAfter(DialTimeout);
        await ResolveAsync(peer);
        using var request = new HttpRequestMessage(HttpMethod.Get, new Uri(peer.Address, Path));
        request.Headers.Authorization = options.ClusterSecret is { } secret
            ? new AuthenticationHeaderValue("Bearer", secret)
            : null;
        request.Headers.Connection.Add("Upgrade");
        request.Headers.Upgrade.Add(ProductHeaderValue.Parse(Protocol));
        request.Headers.Add(FromHeader, options.NodeId);
        request.Headers.Add(ToHeader, peer.Id);
        request.Headers.Add(NodesHeader, _nodes);
        request.Headers.Add(ProcessHeader, _process);
        request.Headers.Add(UrlHeader, FindUrl());
        request.Headers.Add(RedisHeader, RedisUrl);
        request.Headers.Add(FormatHeader, $"{options.Format}");
        request.Headers.Add(WrittenHeader, $"{loop.Visible.Format}");

        var response = await _http.SendAsync(request, limited.Token);
        if (response.StatusCode == HttpStatusCode.SwitchingProtocols)
        {
            peer.ApplyHandshake(Read(UrlHeader), Read(RedisHeader), FormatOf(Read(FormatHeader)));
            if (peer.Format < loop.Visible.Format)
            {
                response.Dispose();
                throw new RefusedException(TooOld(peer.Id)); // It is so old that it does not know itself.
            }

            return await response.Content.ReadAsStreamAsync(limited.Token);
        }

        using (response)
        {
            var refusal = $"{peer.Address} refuses: {await ReadDetailAsync(response, limited.Token)}";
            throw response.StatusCode < HttpStatusCode.InternalServerError
                ? new RefusedException(refusal)
                : new IOException(refusal);
        }

        string? Read(string header) => response.Headers.TryGetValues(header, out var values) ? values.First() : null;
    }

    private static async Task<string> ReadDetailAsync(HttpResponseMessage response, CancellationToken cancellationToken)
    {
        var body = await response.Content.ReadAsStringAsync(cancellationToken);
        return response.Content.Headers.ContentType?.MediaType == "application/problem+json"
            ? $"{JsonNode.Parse(body)!["detail"]}"
            : $"{(int)response.StatusCode} {response.ReasonPhrase}. Is that a node of KvStore?";
    }

    private async Task ResolveAsync(RemoteNode peer)
    {
        var configured = options.GetAddress(peer.Id);
        var found = await resolver.GetEndpointsAsync(configured.GetLeftPart(UriPartial.Authority), _ended.Token);
        if (found.Endpoints is [var first, ..] && first.ToString() is { } endpoint)
        {
            peer.Address = new Uri(
                endpoint.Contains("://", StringComparison.Ordinal) ? endpoint : $"{configured.Scheme}://{endpoint}");
        }
    }

    // Where it listens on every address, its name in NODES says more.
    private string FindUrl()
    {
        var listening = server.Features.Get<IServerAddressesFeature>()?.Addresses.FirstOrDefault();
        var isOfThisMachine = Uri.TryCreate(listening, UriKind.Absolute, out var address)
            && address.Host is not ("0.0.0.0" or "[::]" or "+" or "*");
        return options.PublicUrl?.ToString().TrimEnd('/')
            ?? (isOfThisMachine ? address! : options.GetAddress(options.NodeId)).GetLeftPart(UriPartial.Authority);
    }

    private sealed class RefusedException(string message) : Exception(message);
}
