using System.IO.Pipelines;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Resp;
using KvStore.Transport;

namespace KvStore.Node.Peers;

/// <summary>Runs the connection to each peer, and hands its messages to the replication loop.</summary>
/// <remarks>
/// A node sends an HTTP request to <see cref="Path"/>, and the connection is upgraded to a stream of messages
/// (RFC 9110, section 7.8). Both nodes of a pair dial, because either can have an outdated address or configuration,
/// and their <see cref="ConnectionSlot"/>s agree on one connection.
/// </remarks>
internal sealed class PeerConnectionManager(
    NodeOptions options,
    ReplicationLoop loop,
    LoopSignal signal,
    NodeStatus nodeStatus,
    PeerNetwork network,
    PubSubRelay relay,
    PeerQueries queries,
    Handshaker handshaker,
    TimeProvider time,
    ILogger<PeerConnectionManager> logger) : IDisposable
{
    /// <summary>The HTTP path at which a node accepts peer connections.</summary>
    public const string Path = "/replicate";

    /// <summary>The protocol's name in the <c>Upgrade</c> header and in TLS ALPN.</summary>
    public const string Protocol = "kvstore-raft/1";

    private readonly CancellationTokenSource _closing = new();
    private TaskCompletionSource _disconnected = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private long _isolatedUntil; // The TimeProvider timestamp at which the simulated partition ends.

    /// <inheritdoc cref="LoopSignal.Poller"/>
    public Poller? Poller => signal.Poller;

    /// <summary>Completes when a peer next loses its connection.</summary>
    public Task Disconnected => Volatile.Read(ref _disconnected).Task;

    /// <summary>Canceled by <see cref="CloseAsync"/>.</summary>
    public CancellationToken Closing => _closing.Token;

    /// <summary>
    /// The error for peer connections while <see cref="Isolate"/> is in effect or the replica is halted, or null.
    /// </summary>
    public string? IsolationReason => time.GetTimestamp() < Volatile.Read(ref _isolatedUntil)
        ? $"{options.NodeId} is isolated from the other nodes at the operator's request."
        : nodeStatus.HaltReason;

    /// <summary>Simulates a network partition between this node and all peers. Clients can still reach it.</summary>
    public void Isolate(TimeSpan duration)
    {
        var durationTicks = (long)(duration.TotalSeconds * time.TimestampFrequency);
        Volatile.Write(ref _isolatedUntil, time.GetTimestamp() + durationTicks);
        loop.Post(_ => network.DisconnectPeers());
    }

    /// <summary>Closes all connections for good.</summary>
    public Task CloseAsync() => _closing.CancelAsync();

    public void Dispose() => _closing.Dispose();

    /// <summary>Exchanges messages over an upgraded connection, inbound or outbound, until it closes.</summary>
    public async Task RunAsync(RemoteNode peer, ConnectionSlot.Claim claim, Handshake handshake, IDuplexPipe pipe)
    {
        var status = nodeStatus.Current;
        var connection = new PeerConnection(pipe, OnMessage, WakeLoop, time)
        {
            NextLeaderTerm = status.IsLeader ? status.Term + 1 : status.Term,
            HasSubscribers = relay.HasSubscribers,
            IsForeign = () => handshaker.ValidateCluster(handshake, peer.Id) is not null,
            FindNotice = handshake.CommitIndex == 0 ? FindNotice : null,
        };
        claim.Connection = connection;
        loop.Post(replica => Register(replica, peer, connection, claim.Replaced));
        using var closing = CancellationTokenSource.CreateLinkedTokenSource(_closing.Token, claim.Replaced);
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
            loop.Post(replica => Unregister(replica, peer, connection));
            await Task.Yield(); // This is usually the loop's thread, which must not run the caller's continuation.
        }

        void OnMessage(PeerConnection source, Message message)
        {
            if (message is ClusterNotice)
            {
                handshake = handshake with { ClusterId = message.ClusterId, CommitIndex = 1 };
            }
            else if (message is not PublicationMessage(var publication))
            {
                Receive(peer, source, message);
            }
            else if (publication.Kind == PublicationKind.Query)
            {
                queries.Receive(peer, publication);
            }
            else if (peer.IsMember && !MayOvertakeOwnMessages(source))
            {
                relay.Receive(publication);
            }
        }

        ClusterNotice? FindNotice() =>
            nodeStatus.Current is { ClusterId: { } id, CommitIndex: > 0 } ? new() { ClusterId = id } : null;

        // Every iteration of the loop sends what the connections have buffered.
        void WakeLoop() => loop.Post(static _ => { });
    }

    // Makes a new connection the peer's current one, and aborts the one that it replaces.
    private static void Register(
        Replica replica, RemoteNode peer, PeerConnection connection, CancellationToken replaced)
    {
        if (replaced.IsCancellationRequested)
        {
            return;
        }

        if (replica.Health.Failure is not null)
        {
            connection.Abort(); // The handshake began before the replica halted.
        }

        if (peer.Connection is { } previous)
        {
            previous.Abort();
            replica.SetConnected(peer.Id, false);
        }

        peer.Connection = connection;
        peer.WasConnected = true;
        replica.SetConnected(peer.Id, true, peer.Format, peer.ConfiguredUrl, peer.Zone);
    }

    private void Unregister(Replica replica, RemoteNode peer, PeerConnection connection)
    {
        if (peer.Connection == connection)
        {
            peer.Connection = null;
            replica.SetConnected(peer.Id, false);
            var next = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            Interlocked.Exchange(ref _disconnected, next).SetResult();
        }
    }

    // A leader that reconnects after a freeze still delivers its own, earlier messages until it has stepped down.
    private bool MayOvertakeOwnMessages(PeerConnection source) =>
        nodeStatus.Current is { IsLeader: true } status && !source.DatesFromTerm(status.Term);

    // A message from a connection that has been replaced is dropped.
    private void Receive(RemoteNode peer, PeerConnection connection, Message message)
    {
        if (signal.IsInWait && peer.Connection == connection && loop.TryReceiveAtOnce(peer.Id, message))
        {
            signal.KeepWaiting(loop.UntilNextIteration);
            return;
        }

        loop.Post(replica =>
        {
            if (peer.Connection == connection)
            {
                replica.Receive(peer.Id, message);
            }
        });
    }
}
