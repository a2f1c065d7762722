using System.Net;
using System.Security.Cryptography;
using KvStore.Node.Redis.Relay;
using KvStore.Node.Transport.Tunnels;
using KvStore.Resp;

namespace KvStore.Node.Redis.Connection;

// How a connection from a proxy starts and closes. See RelayProtocol.
internal sealed partial class RedisConnection
{
    private static readonly TimeSpan LingerTimeout = TimeSpan.FromSeconds(2);

    private IPEndPoint? _relayedAddress;

    /// <summary>The state of the relay protocol, or null if the client is connected directly.</summary>
    public RelayedSession? Relay { get; private set; }

    /// <summary>
    /// Whether only the leader may serve this client. On any other node, a command must throw
    /// <see cref="LeadershipLostException"/> rather than return an error or a stale value.
    /// </summary>
    public bool RequiresLeader => Relay is not null;

    /// <summary>Whether the client has asked to use the connection as a <see cref="Tunnel"/>.</summary>
    public bool BecomesTunnel { get; private set; }

    private bool MustDetach => Relay is { } relay && (relay.HasRestoreFailed || !listener.Loop.Status.IsWritableLeader);

    /// <exception cref="LeadershipLostException">The client <see cref="RequiresLeader"/>.</exception>
    public void ThrowIfLeaderRequired()
    {
        if (RequiresLeader)
        {
            throw new LeadershipLostException();
        }
    }

    // This needs no authentication, because each stream is a new client that has yet to authenticate.
    private bool TryAcceptTunnel(Arguments request)
    {
        BecomesTunnel = transport is not TunnelStream && Ascii.Equals(request[0].Span, Tunnel.Command);
        if (BecomesTunnel)
        {
            Replies.Add(CloseAfter(Reply.Ok));
        }

        return BecomesTunnel;
    }

    private void AcceptRelay(Arguments request)
    {
        RelayHandshake handshake;
        try
        {
            handshake = RelayHandshake.Parse(request);
            if (listener.Options.ClusterSecret is { } secret)
            {
                CommandException.ThrowIf(
                    !CryptographicOperations.FixedTimeEquals(
                        Encoding.UTF8.GetBytes(handshake.Secret), Encoding.UTF8.GetBytes(secret)),
                    "ERR The proxy and the nodes have different secrets: give them the same CLUSTER_SECRET.");
                _relayedAddress = handshake.ClientAddress;
            }
        }
        catch (CommandException e)
        {
            Replies.Add(CloseAfter(e.Reply));
            return;
        }

        var output = new RelayFrameWriter(_output);
        _output = output;
        Id = handshake.ClientId;
        Invalidations.ClientId = Id;
        Relay = new RelayedSession(this, output, handshake);
        Replies.RelayThrough(Relay, output);
        if (MustDetach)
        {
            throw new LeadershipLostException();
        }

        Relay.OnRequest(bytes: 0);
    }

    // A node that stops aborts its tunnels after the last client, which could discard the final frames. So the proxy
    // closes first.
    private async Task EndRelayAsync(RelayedSession relay, bool disconnectsClient)
    {
        relay.End(disconnectsClient);
        await FlushOutputAsync();
        await Task.Delay(LingerTimeout, Disconnected).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }
}
