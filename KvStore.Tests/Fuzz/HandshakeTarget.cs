using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using KvStore.Node.Peers;
using KvStore.Proxy;
using KvStore.Tests.Transport;
using KvStore.Transport;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Fuzz;

/// <summary>
/// Sends a tunnel's, a relayed client's or a peer's handshake to a running node, with what usually follows it. The node
/// must close each connection, log no exception, and serve the next client.
/// </summary>
internal sealed class HandshakeTarget : FuzzTarget
{
    private const string PeerId = "follower1";

    private static readonly byte[] TunnelHandshake = Encoding.ASCII.GetBytes($"{Tunnel.Command}\r\n");

    // No mutation is likely to turn one of these into a command that blocks, or that harms the node.
    private static readonly string[] Commands =
    [
        "HELLO 3", "SELECT 1", "SET a 1", "WATCH a", "MULTI", "GET a", "EXEC", "SUBSCRIBE news", "CLIENT INFO", "RESET",
    ];

    private readonly ClusterLog _log = new();
    private TestCluster _cluster = null!;

    public override async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _log.Dispose();
        await base.DisposeAsync();
    }

    protected override async Task InitializeAsync() => _cluster = await TestCluster.StartAsync(new TestCluster
    {
        Size = 1,
        ConfigureLeaderServices = services => services.AddLogging(
            logging => logging.AddProvider(_log).AddFilter<ClusterLog>(category: null, LogLevel.Error)),
    });

    protected override async Task<bool> RunAsync(Random random)
    {
        var isAccepted = random.Next(3) switch
        {
            0 => await SendTunnelHandshakeAsync(random),
            1 => await SendRelayHandshakeAsync(random),
            _ => await SendPeerHandshakeAsync(random),
        };

        Assert.Empty(_log.Find("Exception"));
        return isAccepted;
    }

    // The node's own handshake, turned around, has whatever the node expects of a peer.
    private static Handshake CreatePeerHandshake(IServiceProvider services)
    {
        var own = services.GetRequiredService<Handshaker>().Create(new RemoteNode(PeerId, "", TimeProvider.System));
        return own with { From = PeerId, To = own.From, KnownIps = $"{PeerId}=127.0.0.1" };
    }

    private static byte[][] CreateRelayedRequests(Random random)
    {
        var handshake = new ArrayBufferWriter<byte>();
        var positioned = RelayFrameTarget.Handshake with
        {
            AnsweredPosition = random.Pick([0, 0, 23, 60]),
            Attempt = new(random.Next(), Number: 1, Term: 1, LostTerm: random.Next(2)),
        };
        positioned.WriteTo(handshake);
        return [handshake.WrittenSpan.ToArray(), .. random.GetItems(Commands, 3).Select(RedisClient.Encode)];
    }

    private async Task<bool> SendTunnelHandshakeAsync(Random random)
    {
        var frames = TunnelFrameTarget.CreateFrames([.. CreateRelayedRequests(random).SelectMany(request => request)]);
        var handshake = random.Next(3) == 0 ? random.Mutate(TunnelHandshake) : TunnelHandshake;
        await using var connection = await ConnectAsync();
        using var response = new MemoryStream();
        try
        {
            await connection.WriteAsync((byte[])[.. handshake, .. random.MutateFrames(frames)]);
            connection.Socket.Shutdown(SocketShutdown.Send);
            await connection.CopyToAsync(response);
        }
        catch (Exception e) when (e is IOException or SocketException)
        {
            // The node resets a connection whose input it has not read.
        }

        return response.ToArray().AsSpan().StartsWith("+OK"u8);
    }

    private async Task<bool> SendRelayHandshakeAsync(Random random)
    {
        await using var connection = await ConnectAsync();
        await connection.WriteAsync(TunnelHandshake);
        var greeting = new byte["+OK\r\n".Length];
        await connection.ReadExactlyAsync(greeting);
        Assert.Equal("+OK\r\n"u8, greeting);
        var tunnel = TunnelFrameTarget.CreateTunnel(connection, connection, connection.Socket.Dispose);
        var running = tunnel.RunAsync();

        var sent = random.MutateFrames(CreateRelayedRequests(random));
        using var response = new MemoryStream();
        await using (var stream = tunnel.Open())
        {
            await stream.Output.WriteAsync(sent);
            await stream.ShutdownSendAsync();
            await stream.Input.CopyToAsync(response);
        }

        tunnel.Drain();
        await running;
        return response.ToArray() is [(byte)RelayFrame.Attached, _, _, _, _, .. var frames] && ReadAsProxy(frames);

        // Whatever a client sends, the proxy must understand the node's frames.
        static bool ReadAsProxy(byte[] frames)
        {
            using var state = new SessionState(UnlimitedMemory.OpenAccount());
            state.Requests.Append(new byte[1 << 10]);
            var input = new ReadOnlySequence<byte>(frames);
            Assert.Equal(RelayFrame.Closed, state.ReadFrames(ref input, new ArrayBufferWriter<byte>()));
            return true;
        }
    }

    private async Task<bool> SendPeerHandshakeAsync(Random random)
    {
        var services = _cluster.Leader.Services;
        var headers = CreatePeerHandshake(services).ToHeaders().ToList();
        var context = new DefaultHttpContext { RequestServices = services };
        headers.ForEach(header => context.Request.Headers[header.Name] = header.Value);
        foreach (var (name, value) in random.GetItems(headers.ToArray(), 2))
        {
            var mutated = Encoding.UTF8.GetString(random.Mutate(Encoding.UTF8.GetBytes(value)));
            context.Request.Headers[name] = random.Next(8) == 0 ? null : mutated;
        }

        var refusal = await services.GetRequiredService<PeerAcceptor>().AcceptAsync(
            context, hasSecret: true, () => Task.FromResult<IDuplexPipe>(new StreamPipe(Stream.Null)));
        if (refusal is not null)
        {
            return false;
        }

        // Clients get these addresses in the Location header, and in the replies of INFO, ROLE and SENTINEL.
        var peer = services.GetRequiredService<PeerDirectory>().Find(Handshake.Read(GetHeader).From)!;
        Assert.Matches(@"^(?i:https?://[ -~]+)?\z", peer.Url);
        Assert.Matches(@"^([!-~]+:\d+)?\z", peer.RedisUrl is { } url ? $"{url.IdnHost}:{url.Port}" : "");
        return true;

        string? GetHeader(string name) => context.Request.Headers[name];
    }

    private async Task<NetworkStream> ConnectAsync()
    {
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        await socket.ConnectAsync(IPAddress.Loopback, _cluster.Leader.RedisPort);
        return new NetworkStream(socket, ownsSocket: true);
    }
}
