using System.Net;
using System.Security.Authentication;
using KvStore.Resp;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Proxy;

/// <summary>Completes one <see cref="RelayBroadcast"/>, with a short session on each of the other nodes.</summary>
internal sealed class Broadcaster(ConnectionContext client, RedisEndpoint endpoint, RelayBroadcast broadcast)
{
    private static readonly TimeSpan NodeTimeout = TimeSpan.FromSeconds(5);

    /// <summary>Asks the other nodes, and writes the client's reply.</summary>
    /// <param name="origin">The node that has executed the request already.</param>
    public async Task RunAsync(Upstream origin)
    {
        var nodes = endpoint.Tracker.Readers.GetNodes().FindAll(node => node.NodeId != origin.NodeId);
        var parts = await Task.WhenAll(nodes.Select(TryAskAsync));

        // A retired node has lost its readers.
        var failed = nodes.Where((node, i) => parts[i] is null && !node.Retired.IsCancellationRequested);
        var reply = string.Join(", ", failed.Select(node => node.NodeId)) is { Length: > 0 } names
            ? Reply.Error($"ERR The command has run on some nodes, but has no result from {names}. Try again.")
            : parts.OfType<Reply>().Aggregate(broadcast.Part, Combine);
        if (!broadcast.IsSuppressed)
        {
            reply.WriteTo(client.Transport.Output, broadcast.IsResp3);
        }
    }

    // An error means that its node has found nothing to kill.
    private static Reply Combine(Reply left, Reply right) => left.Kind switch
    {
        ReplyKind.Integer => (Reply)(left.Number + right.Number),
        ReplyKind.Verbatim => Reply.Verbatim(left.ToText() + right.ToText()),
        ReplyKind.Error => right,
        _ => left,
    };

    private async Task<Reply?> TryAskAsync(Upstream node)
    {
        using var timeout = new LinkedTimeout(endpoint.Time, node.Retired);
        timeout.CancelAfter(NodeTimeout);
        try
        {
            var tunnel = await endpoint.Tunnels.GetAsync(node, client.GetPoller()).WaitAsync(timeout.Token);
            await using var connection = new NodeConnection(node, tunnel.Open(client.GetAccount()));
            await using var aborting = timeout.Token.Register(connection.Stream.Abort);
            return await AskAsync(node, connection.Stream);
        }
        catch (Exception e) when (e.IsConnectionFailure() || e is AuthenticationException or InvalidDataException)
        {
            return null;
        }
    }

    private async Task<Reply> AskAsync(Upstream node, TunnelStream stream)
    {
        using var state = new SessionState(client.GetAccount());
        var attempt = state.Attempts.StartAttempt(node, afterIndex: 0);
        var handshake = new RelayHandshake(RelayBroadcast.ClientId, (IPEndPoint)client.RemoteEndPoint!, attempt)
        {
            Reader = new(new IPEndPoint(IPAddress.Any, endpoint.PrimaryPort), RedirectId: 0, IsRedirectKnown: false),
            StartPosition = -broadcast.Login.Length,
        };
        handshake.WriteTo(stream.Output);
        stream.Output.Write(broadcast.Login.AsSpan());
        stream.Output.Write(broadcast.Request.AsSpan());
        state.Requests.Append(broadcast.Request);
        await stream.Output.FlushAsync();

        var discarded = new ArrayBufferWriter<byte>();
        while (true)
        {
            var received = await stream.Input.ReadAsync();
            var unread = received.Buffer;
            var frame = state.ReadFrames(ref unread, discarded);
            if (frame is RelayFrame.Attached)
            {
                frame = state.ReadFrames(ref unread, discarded);
            }

            stream.Input.AdvanceTo(unread.Start, unread.End);
            if (state.TakeBroadcasts() is [var answer])
            {
                return RelayBroadcast.Parse(answer.Payload).Part;
            }

            if (frame is not null || received.IsCompleted || !state.Requests.AwaitsReply)
            {
                throw new IOException("The node has refused the session or the request.");
            }
        }
    }
}
