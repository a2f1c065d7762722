using System.IO.Pipelines;
using System.Net.Sockets;
using System.Security.Authentication;
using KvStore.Node.Configuration;
using KvStore.Node.Listeners;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Node.Transport;
using KvStore.Resp;
using KvStore.Storage;
using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.Extensions.ServiceDiscovery;

namespace KvStore.Node.Peers;

/// <summary>
/// Maintains one connection to each peer, and orders the node's graceful shutdown, during which those connections must
/// stay open.
/// </summary>
/// <remarks>
/// Of any two nodes, the one that comes first in <c>NODES</c> connects. It sends an HTTP request to <see cref="Path"/>,
/// and the connection is upgraded to a stream of messages (RFC 9110, section 7.8).
/// </remarks>
internal sealed partial class PeerConnectionManager(
    NodeOptions options,
    ReplicationLoop loop,
    PubSubRelay relay,
    ClientConnections clients,
    ServiceEndpointResolver resolver,
    IServer server,
    TimeProvider time,
    ILogger<PeerConnectionManager> logger) : IHostedLifecycleService, IDisposable
{
    /// <summary>The HTTP path at which a node accepts peer connections.</summary>
    public const string Path = "/replicate";

    /// <summary>The protocol's name in the <c>Upgrade</c> header and in TLS ALPN.</summary>
    public const string Protocol = "kvstore-raft/1";

    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan ReconnectInterval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan LeadershipTransferTimeout = TimeSpan.FromSeconds(3);

    private readonly CancellationTokenSource _stopping = new();

    // Peer connections bypass any proxy in the environment, and do not belong to the trace of a request.
    private readonly HttpMessageInvoker _http = new(new SocketsHttpHandler
    {
        ConnectTimeout = ConnectTimeout,
        ActivityHeadersPropagator = null,
        UseProxy = false,
        PooledConnectionLifetime = TimeSpan.Zero, // A refused connection would keep presenting a replaced certificate.
        ConnectCallback = (context, cancellationToken) => OpenStreamAsync(options, loop, context, cancellationToken),
    });

    private Task _connecting = Task.CompletedTask;
    private Task _disconnecting = Task.CompletedTask;
    private long _isolatedUntil; // The TimeProvider timestamp at which the simulated partition ends.

    /// <inheritdoc cref="ReplicationLoop.Poller"/>
    public Poller? Poller => loop.Poller;

    /// <summary>
    /// The error for peer connections while <see cref="Isolate"/> is in effect or the replica is halted, or null.
    /// </summary>
    public string? IsolationReason => time.GetTimestamp() < Volatile.Read(ref _isolatedUntil)
        ? $"{options.NodeId} is isolated from the other nodes at the operator's request."
        : loop.HaltReason;

    /// <summary>Simulates a network partition between this node and all peers. Clients can still reach it.</summary>
    public void Isolate(TimeSpan duration)
    {
        var durationTicks = (long)(duration.TotalSeconds * time.TimestampFrequency);
        Volatile.Write(ref _isolatedUntil, time.GetTimestamp() + durationTicks);
        loop.Post(_ =>
        {
            foreach (var peer in loop.Peers)
            {
                peer.Connection?.Abort();
            }
        });
    }

    /// <summary>Exchanges messages over an upgraded connection, inbound or outbound, until it closes.</summary>
    public async Task RunConnectionAsync(RemoteNode peer, IDuplexPipe pipe)
    {
        var connection = new PeerConnection(pipe, OnMessage, WakeLoop, time)
        {
            HasSubscribers = relay.HasSubscribers,
            CanFragment = peer.Format >= Limits.MinFormatForLargeValues,
        };
        loop.OnPeerConnected(peer, connection);
        try
        {
            await connection.ReadAsync(_stopping.Token);
        }
        catch (InvalidDataException e)
        {
            logger.PeerProtocolError(peer.Id, e.Message);
        }
        finally
        {
            connection.Abort();
            loop.OnPeerDisconnected(peer, connection);
            await Task.Yield(); // This is usually the loop's thread, which must not run the caller's continuation.
        }

        void OnMessage(PeerConnection source, Message message)
        {
            if (message is Publication publication)
            {
                relay.Receive(publication);
            }
            else
            {
                loop.Receive(peer, source, message);
            }
        }

        // Every iteration of the loop flushes the connections.
        void WakeLoop() => loop.Post(static _ => { });
    }

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>Starts connecting. The handshake needs this node's own address, which is not known earlier.</summary>
    public Task StartedAsync(CancellationToken cancellationToken)
    {
        // Peers that precede this node in NODES connect to it, so only their addresses are resolved.
        var ownIndex = options.NodeIndex;
        _connecting = Task.WhenAll(
            loop.Peers.Select((peer, index) => index < ownIndex ? ResolveAsync(peer) : KeepConnectedAsync(peer)));
        return Task.CompletedTask;
    }

    /// <summary>
    /// Begins the shutdown. A leader first transfers leadership while clients can still reach it, so that no write
    /// fails because of the shutdown.
    /// </summary>
    public async Task StoppingAsync(CancellationToken cancellationToken)
    {
        if (await loop.ResignLeadershipAsync(LeadershipTransferTimeout))
        {
            await clients.WaitForWritesToStopAsync();
        }

        // Both start here rather than in StopAsync, because the server stops only once all connections are closed.
        _ = clients.CloseAllAsync();
        _disconnecting = DisconnectAsync();
    }

    public async Task StopAsync(CancellationToken cancellationToken) =>
        await _disconnecting.WaitAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public void Dispose()
    {
        _http.Dispose();
        _stopping.Dispose();
    }

    private static async ValueTask<Stream> OpenStreamAsync(
        NodeOptions options,
        ReplicationLoop loop,
        SocketsHttpConnectionContext context,
        CancellationToken cancellationToken)
    {
        var stream = await ConnectionStream.ConnectAsync(context.DnsEndPoint, loop.Poller, cancellationToken);
        var request = context.InitialRequestMessage;
        if (request.RequestUri!.Scheme == Uri.UriSchemeHttp || options.Certificates is not { } certificates)
        {
            return stream;
        }

        var peerId = request.Headers.GetValues(ToHeader).First();
        var host = options.GetAddress(peerId).Host;
        return await certificates.ConnectAsync(stream, peerId, host, Protocol, cancellationToken);
    }

    // The writes in flight need the peers to complete, so they are drained first.
    private async Task DisconnectAsync()
    {
        await loop.DrainAsync();
        await loop.StopWritesAsync();
        await _stopping.CancelAsync();
        await _connecting;
        await Task.Yield(); // The host joins the loop's thread next, and this might be that thread.
    }

    private async Task KeepConnectedAsync(RemoteNode peer)
    {
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                await using var stream = await ConnectAsync(peer);
                peer.ConnectionError = null;
                peer.IsRefused = false;
                await RunConnectionAsync(peer, new StreamPipe(stream));
            }
            catch (Exception e)
            {
                RecordConnectionError(peer, e);
            }

            await Task.Delay(ReconnectInterval, time, _stopping.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private void RecordConnectionError(RemoteNode peer, Exception e)
    {
        var (error, isRefused) = e switch
        {
            // A container's host name disappears while it is stopped. Only a name that never resolved is misconfigured.
            HttpRequestException { HttpRequestError: HttpRequestError.NameResolutionError } => (
                $"The address of {peer.Id} in NODES, {peer.Address.Authority}, cannot be resolved: "
                    + "correct it, or start that node.",
                !peer.WasConnected),
            HttpRequestException { InnerException: AuthenticationException tlsError } => (tlsError.Message, true),
            OperationCanceledException =>
                ($"{peer.Address} did not respond within {HandshakeTimeout.TotalSeconds:0} s.", false),
            _ => (e.Message, e is HandshakeRefusedException),
        };
        if (isRefused && error != peer.ConnectionError)
        {
            logger.PeerConnectionRefused(peer.Id, error);
        }

        peer.ConnectionError = error;
        peer.IsRefused = isRefused;

        var isExpected = e is HandshakeRefusedException or HttpRequestException or IOException or SocketException
            or OperationCanceledException;
        if (!isExpected)
        {
            logger.PeerConnectFailed(peer.Id, e);
        }
    }

    private async Task ResolveAsync(RemoteNode peer) =>
        peer.Address = await resolver.ResolveAsync(options.GetAddress(peer.Id), _stopping.Token);
}
