using System.IO.Pipelines;
using KvStore.Node.Configuration;
using KvStore.Node.Listeners;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Node.Transport;
using KvStore.Resp;
using KvStore.Storage;
using Microsoft.AspNetCore.Hosting.Server;

namespace KvStore.Node.Peers;

/// <summary>
/// Maintains one connection to each peer, and orders the node's graceful shutdown, during which those connections must
/// stay open.
/// </summary>
/// <remarks>
/// A node sends an HTTP request to <see cref="Path"/>, and the connection is upgraded to a stream of messages
/// (RFC 9110, section 7.8). Both nodes of a pair dial, because either can have an outdated address or configuration,
/// and their <see cref="ConnectionSlot"/>s agree on one connection.
/// </remarks>
internal sealed partial class PeerConnectionManager(
    NodeOptions options,
    ReplicationLoop loop,
    PubSubRelay relay,
    ClientConnections clients,
    NodeHttpClient http,
    PeerIpCache ips,
    IServer server,
    TimeProvider time,
    ILogger<PeerConnectionManager> logger) : IHostedLifecycleService, IDisposable
{
    /// <summary>The HTTP path at which a node accepts peer connections.</summary>
    public const string Path = "/replicate";

    /// <summary>The protocol's name in the <c>Upgrade</c> header and in TLS ALPN.</summary>
    public const string Protocol = "kvstore-raft/1";

    private static readonly TimeSpan LeadershipTransferTimeout = TimeSpan.FromSeconds(3);

    private readonly CancellationTokenSource _stopping = new();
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
            foreach (var peer in loop.PeerDirectory.All)
            {
                peer.Connection?.Abort();
            }
        });
    }

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>Starts connecting. The handshake needs this node's own address, which is not known earlier.</summary>
    public Task StartedAsync(CancellationToken cancellationToken)
    {
        _connecting = Task.Run(KeepConnectedAsync, CancellationToken.None);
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

    public void Dispose() => _stopping.Dispose();

    /// <summary>Exchanges messages over an upgraded connection, inbound or outbound, until it closes.</summary>
    private async Task RunConnectionAsync(RemoteNode peer, ConnectionSlot.Claim claim, IDuplexPipe pipe)
    {
        var connection = new PeerConnection(pipe, OnMessage, WakeLoop, time) { HasSubscribers = relay.HasSubscribers };
        claim.Connection = connection;
        loop.OnPeerConnected(peer, connection, claim.Replaced);
        using var closing = CancellationTokenSource.CreateLinkedTokenSource(_stopping.Token, claim.Replaced);
        try
        {
            await connection.ReadAsync(closing.Token);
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
            if (message is not PublicationMessage(var publication))
            {
                loop.Receive(peer, source, message);
            }
            else if (peer.IsMember)
            {
                relay.Receive(publication);
            }
        }

        // Every iteration of the loop sends what the connections have buffered.
        void WakeLoop() => loop.Post(static _ => { });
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
}
