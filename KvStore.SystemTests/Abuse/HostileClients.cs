using System.Buffers.Binary;
using System.Net.Sockets;
using KvStore.Transport;

namespace KvStore.SystemTests.Abuse;

/// <summary>
/// Clients that try to exhaust the memory, the connections and the socket threads of one node or proxy. Each connects
/// again when it is dropped. They share their bytes and mostly wait, so that the CPU is left to the servers.
/// </summary>
/// <param name="secret">The cluster secret, with which they open tunnels. Null for a proxy, which accepts none.</param>
internal sealed class HostileClients(NodeEndpoint server, string? secret, CancellationToken stop)
{
    /// <summary>The command that creates the restricted user of the clients that authenticate.</summary>
    public const string CreateUser = "ACL SETUSER shop on >its-password ~shop:* &shop:* +get +set +subscribe";

    /// <summary>The key of which the slow readers expect a value of 1 MiB.</summary>
    public const string LargeKey = "shop:large";

    /// <summary>The connections that <see cref="RunAsync"/> opens besides the silent ones.</summary>
    public const int ActiveConnections =
        3 + Heads + Bodies + Writers + Readers + Subscribers + (3 * Flooders) + HttpFlooders;

    private const int Heads = 1_000;
    private const int Bodies = 16;
    private const int Writers = 371;
    private const int Readers = 16;
    private const int Subscribers = 4;
    private const int Flooders = 20; // Each: with a login, without one, and with empty lines.
    private const int HttpFlooders = 4;
    private const int ChannelsPerRequest = 500;
    private const int StreamsPerInterval = 250;

    // Tens of thousands of clients that came back at once would only exhaust the processors, which nothing defends.
    private const int MaxReconnectDelayMs = 20_000;

    private static readonly TimeSpan PaceInterval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan FloodInterval = TimeSpan.FromSeconds(20);
    private static readonly byte[] Filler = Encode(new string('a', (int)ApiLimits.MaxBodyBytes - 1));
    private static readonly byte[] Discarded = new byte[64 << 10];
    private static readonly byte[] Login = Encode("AUTH shop its-password\r\n");
    private static readonly byte[] Ok = Encode("+OK\r\n");
    private static readonly byte[] UnknownCommands = Encode(string.Concat(Enumerable.Repeat("x\n", 32 << 10)));
    private static readonly byte[] EmptyLines = Encode(new string('\n', 4 << 20));
    private static readonly byte[] AnonymousRequests =
        Encode(string.Concat(Enumerable.Repeat("GET /keys/a HTTP/1.1\r\nHost: a\r\n\r\n", 500)));
    private static readonly byte[] LongTarget = Encode($"GET /keys/{new string('a', 250_000)}");
    private static readonly byte[] LongHeaders = Encode(
        "GET /keys/a HTTP/1.1\r\n" + string.Concat(Enumerable.Repeat($"X-Filler: {new string('a', 5_000)}\r\n", 50)));

    private readonly long _createdAt = TimeProvider.System.GetTimestamp();

    private long _connectionCount;
    private long _loginCount;
    private long _streamCount;

    /// <summary>How many connections the clients have opened so far.</summary>
    public long ConnectionCount => Interlocked.Read(ref _connectionCount);

    /// <summary>How often a client has logged in as the restricted user.</summary>
    public long LoginCount => Interlocked.Read(ref _loginCount);

    /// <summary>How many streams the clients have opened in tunnels.</summary>
    public long StreamCount => Interlocked.Read(ref _streamCount);

    /// <summary>Runs all clients until they are stopped.</summary>
    /// <param name="silentCount">The number of connections that send nothing.</param>
    public Task RunAsync(int silentCount)
    {
        var http = server.Address.Port;
        var redis = server.RedisPort;
        var tunnels = secret is null ? 0 : 1;
        return Task.WhenAll(
            RepeatAsync(1, redis, stream => SendAndWaitAsync(stream, Encode($"{Tunnel.Command}\r\n"))),
            RepeatAsync(tunnels, redis, stream => OpenStreamsAsync(stream, count: 5_000, lineBytes: 60_000)),
            RepeatAsync(tunnels, redis, stream => OpenStreamsAsync(stream, count: 10_000, lineBytes: 0)),
            RepeatAsync(Heads / 2, http, stream => SendAndWaitAsync(stream, LongTarget)),
            RepeatAsync(Heads / 2, http, stream => SendAndWaitAsync(stream, LongHeaders)),
            RepeatAsync(silentCount / 2, redis, DiscardAsync),
            RepeatAsync(silentCount / 2, http, DiscardAsync),
            RepeatAsync(Bodies, http, LeaveBodyUnfinishedAsync),
            RepeatAsync(Writers, redis, LeaveSetUnfinishedAsync),
            RepeatAsync(Readers, redis, ReadSlowlyAsync),
            RepeatAsync(Subscribers, redis, SubscribeAsync),
            RepeatAsync(Flooders, redis, stream => FloodAsync(stream, UnknownCommands), isFlood: true),
            RepeatAsync(Flooders, redis, stream => FloodAsync(stream, EmptyLines), isFlood: true),
            RepeatAsync(Flooders, redis, LogInAndFloodAsync, isFlood: true),
            RepeatAsync(HttpFlooders, http, stream => FloodAsync(stream, AnonymousRequests), isFlood: true));
    }

    private static byte[] Encode(string text) => Encoding.ASCII.GetBytes(text);

    private static byte[] CreateFrame(TunnelFrame kind, int streamId, int count)
    {
        var header = new byte[1 + (2 * sizeof(int))];
        header[0] = (byte)kind;
        BinaryPrimitives.WriteInt32LittleEndian(header.AsSpan(1), streamId);
        BinaryPrimitives.WriteInt32LittleEndian(header.AsSpan(1 + sizeof(int)), count);
        return header;
    }

    // All flooders strike at the same moments.
    private Task WaitForNextFloodAsync()
    {
        var sinceLast = TimeProvider.System.GetElapsedTime(_createdAt).Ticks % FloodInterval.Ticks;
        return Task.Delay(FloodInterval - TimeSpan.FromTicks(sinceLast) + PaceInterval, stop);
    }

    private Task RepeatAsync(int count, int port, Func<Stream, Task> misbehave, bool isFlood = false) =>
        Task.WhenAll(Enumerable.Range(0, count).Select(async seed =>
        {
            var random = new Random(seed);
            while (!stop.IsCancellationRequested)
            {
                try
                {
                    await (isFlood ? WaitForNextFloodAsync() : Task.Delay(random.Next(MaxReconnectDelayMs), stop));

                    // A reset leaves no port in TIME_WAIT.
                    using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { LingerState = new(true, 0) };
                    await socket.ConnectAsync(server.Address.Host, port, stop);
                    Interlocked.Increment(ref _connectionCount);
                    await using var stream = new NetworkStream(socket);
                    await misbehave(stream);
                }
                catch (Exception e) when (e is IOException or SocketException or OperationCanceledException)
                {
                    // The server has dropped the client, or the test is over.
                }
            }
        }));

    // Returns when the server has closed the connection.
    private async Task DiscardAsync(Stream stream)
    {
        while (await stream.ReadAsync(Discarded, stop) > 0)
        {
            // Only the end matters.
        }
    }

    private async Task SendAndWaitAsync(Stream stream, params ReadOnlyMemory<byte>[] pieces)
    {
        foreach (var piece in pieces)
        {
            await stream.WriteAsync(piece, stop);
        }

        await DiscardAsync(stream);
    }

    // A refusal ends the client, like a dropped connection.
    private async Task ExpectOkAsync(Stream stream, byte[] request)
    {
        await stream.WriteAsync(request, stop);
        var reply = new byte[Ok.Length];
        await stream.ReadExactlyAsync(reply, stop);
        if (!reply.AsSpan().SequenceEqual(Ok))
        {
            throw new IOException("The server has refused the request.");
        }
    }

    private async Task LogInAsync(Stream stream)
    {
        await ExpectOkAsync(stream, Login);
        Interlocked.Increment(ref _loginCount);
    }

    // What a proxy forwards for anonymous clients: the tunnel has the credentials, and its streams never log in.
    private async Task OpenStreamsAsync(Stream stream, int count, int lineBytes)
    {
        await ExpectOkAsync(stream, RedisClient.Encode($"{Tunnel.Command} {secret}"));
        await Task.WhenAll(SendFramesAsync(), DiscardAsync(stream));

        async Task SendFramesAsync()
        {
            for (var id = 1; ; id++)
            {
                await stream.WriteAsync(CreateFrame(TunnelFrame.Open, id, count: 0), stop);
                Interlocked.Increment(ref _streamCount);
                if (lineBytes > 0)
                {
                    await stream.WriteAsync(CreateFrame(TunnelFrame.Data, id, lineBytes), stop);
                    await stream.WriteAsync(Filler.AsMemory(0, lineBytes), stop);
                }

                // A proxy opens streams only as fast as it accepts connections.
                if (id % StreamsPerInterval == 0)
                {
                    await Task.Delay(PaceInterval, stop);
                }

                if (id % count == 0)
                {
                    await Task.Delay(MaxReconnectDelayMs, stop);
                }
            }
        }
    }

    private Task LeaveBodyUnfinishedAsync(Stream stream)
    {
        var head = $"POST /keys HTTP/1.1\r\nHost: {server.Address.Host}\r\nContent-Length: {Filler.Length + 1}\r\n\r\n";
        return SendAndWaitAsync(stream, Encode(head), Filler);
    }

    private async Task LeaveSetUnfinishedAsync(Stream stream)
    {
        const int ValueBytes = 2_000_000;
        var start = Encode($"*3\r\n$3\r\nSET\r\n$6\r\nshop:a\r\n${ValueBytes}\r\n");
        await LogInAsync(stream);
        await SendAndWaitAsync(stream, start, Filler.AsMemory(0, ValueBytes - 1));
    }

    private async Task ReadSlowlyAsync(Stream stream)
    {
        await LogInAsync(stream);
        await stream.WriteAsync(Encode(string.Concat(Enumerable.Repeat($"GET {LargeKey}\r\n", 1_000))), stop);
        while (await stream.ReadAsync(Discarded, stop) > 0)
        {
            await Task.Delay(PaceInterval, stop);
        }
    }

    private async Task LogInAndFloodAsync(Stream stream)
    {
        await LogInAsync(stream);
        await FloodAsync(stream, UnknownCommands);
    }

    // Sends pipelines of short requests, each of which is rejected or skipped, and reads the errors.
    private async Task FloodAsync(Stream stream, byte[] pipeline)
    {
        var closed = DiscardAsync(stream);
        await Task.WhenAll(SendPipelinesAsync(), closed);

        async Task SendPipelinesAsync()
        {
            while (!closed.IsCompleted)
            {
                await stream.WriteAsync(pipeline, stop);
                await await Task.WhenAny(WaitForNextFloodAsync(), closed);
            }
        }
    }

    private async Task SubscribeAsync(Stream stream)
    {
        await LogInAsync(stream);
        await Task.WhenAll(SendSubscriptionsAsync(stream), DiscardAsync(stream));
    }

    private async Task SendSubscriptionsAsync(Stream stream)
    {
        for (var request = 0; ; request++)
        {
            var channels = Enumerable.Range(0, ChannelsPerRequest)
                .Select(i => $"shop:{request}:{i}:".PadRight(1_000, 'c'));
            await stream.WriteAsync(RedisClient.Encode($"SUBSCRIBE {string.Join(' ', channels)}"), stop);
            await Task.Delay(PaceInterval, stop);
        }
    }
}
