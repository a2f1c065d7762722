using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using KvStore.Transport;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Api;

/// <summary>A socket thread gets to its other work before it has served all of one client's pipeline.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class TurnTakingTests
{
    private const string Secret = AdmissionScenario.Secret;

    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(90);

    [LinuxTheory("socket threads")]
    [InlineData("redis", "x\r\n", "-ERR unknown", 1_500)]
    [InlineData("redis", "LCS text text LEN\r\n", ":200", 250)] // Few, but slow.
    [InlineData("tunnel", "x\r\n", "-ERR unknown", 1_500)]
    [InlineData("http", "GET /keys/% HTTP/1.1\r\nHost: a\r\n\r\n", "HTTP/1.1 400", 6)] // Fits the first TCP window.
    public async Task A_long_pipeline_takes_several_turns(string protocol, string request, string reply, int count)
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 1, Secret = Secret });
        var node = cluster.Leader;
        Assert.Equal("+OK", await node.ExecuteAsync($"SET text {new string('a', 200)}"));
        using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(IPAddress.Loopback, protocol == "http" ? node.Address.Port : node.RedisPort);
        if (protocol == "tunnel")
        {
            await socket.SendAsync(RedisClient.Encode($"{Tunnel.Command} {Secret}"));
            await ReceiveAsync(socket, "+OK\r\n", count: 1);
            await socket.SendAsync(CreateFrame(TunnelFrame.Open, ""));
        }

        // The first request can be served on the thread pool.
        for (var i = 0; i < 2; i++)
        {
            await socket.SendAsync(Encode(request));
            await ReceiveAsync(socket, reply, count: 1);
        }

        var pipeline = Encode(string.Concat(Enumerable.Repeat(request, count)));

        var bytesAfterTwoTurns = await SendAndAwaitTwoTurnsAsync(node, socket, pipeline);

        var replies = await ReceiveAsync(socket, reply, count);
        Assert.InRange(bytesAfterTwoTurns, 0, replies.LastIndexOf(reply, StringComparison.Ordinal));

        byte[] Encode(string text) =>
            protocol == "tunnel" ? CreateFrame(TunnelFrame.Data, text) : Encoding.ASCII.GetBytes(text);
    }

    private static byte[] CreateFrame(TunnelFrame kind, string data)
    {
        byte[] frame = [(byte)kind, .. new byte[2 * sizeof(int)], .. Encoding.ASCII.GetBytes(data)];
        BinaryPrimitives.WriteInt32LittleEndian(frame.AsSpan(1 + sizeof(int)), data.Length);
        return frame;
    }

    // Holds every socket thread while the pipeline arrives, and again two iterations later: a tunnel sends in the
    // second what its streams have written in the first. Returns how many bytes have come back by then.
    private static async Task<int> SendAndAwaitTwoTurnsAsync(TestNode node, Socket socket, byte[] pipeline)
    {
        var pollers = node.Services.GetRequiredService<SocketThreads>().Pollers;
        Assert.NotEmpty(pollers);
        var held = new SemaphoreSlim(0);
        var sent = new TaskCompletionSource();
        var observed = new TaskCompletionSource();
        foreach (var poller in pollers)
        {
            poller.Post(new WorkItem(() =>
            {
                HoldUntil(sent.Task);
                poller.Post(new WorkItem(() => poller.Post(new WorkItem(() => HoldUntil(observed.Task)))));
            }));
        }

        await WaitUntilAllAreHeldAsync();
        await socket.SendAsync(pipeline);
        sent.SetResult();
        await WaitUntilAllAreHeldAsync();
        var bytes = socket.Available;
        observed.SetResult();
        return bytes;

        void HoldUntil(Task released)
        {
            held.Release();
            released.Wait(Deadline);
        }

        async Task WaitUntilAllAreHeldAsync()
        {
            foreach (var _ in pollers)
            {
                Assert.True(await held.WaitAsync(Deadline));
            }
        }
    }

    // Receives until a text has arrived so many times. A tunnel's frames split no reply that fits its credit.
    private static async Task<string> ReceiveAsync(Socket socket, string text, int count)
    {
        using var deadline = new CancellationTokenSource(Deadline);
        var buffer = new byte[64 << 10];
        var received = "";
        while (received.AsSpan().Count(text) < count)
        {
            var length = await socket.ReceiveAsync(buffer, deadline.Token);
            Assert.True(length > 0, $"The connection has closed after: {received}");
            received += Encoding.Latin1.GetString(buffer, 0, length);
        }

        return received;
    }

    private sealed class WorkItem(Action action) : IThreadPoolWorkItem
    {
        public void Execute() => action();
    }
}
