using System.Net;
using System.Net.Sockets;
using KvStore.Benchmarks;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Analysis;

public sealed class LoadGeneratorTests
{
    [Fact]
    public async Task Every_key_is_requested_once_and_every_response_is_counted()
    {
        const int KeyCount = 9;
        using var server = new TcpListener(IPAddress.Loopback, 0);
        server.Start();
        var endPoint = (IPEndPoint)server.LocalEndpoint;
        var keys = Enumerable.Range(0, KeyCount);
        var load = new LoadGenerator(RedisProtocol.CreateRead());
        var run = Task.Run(
            () => load.Run(endPoint, connectionCount: 1, keys, TimeSpan.MaxValue, CancellationToken.None),
            TestRun.Token);

        using var client = await server.AcceptTcpClientAsync(TestRun.Token);
        using var requests = new StreamReader(client.GetStream());
        var requestedKeys = new List<string>();
        while (requestedKeys.Count < KeyCount)
        {
            var line = await requests.ReadLineAsync(TestRun.Token);
            Assert.NotNull(line);
            if (line.StartsWith("key", StringComparison.Ordinal))
            {
                requestedKeys.Add(line);
                var reply = requestedKeys.Count % 3 == 0 ? "$-1\r\n" : "$1\r\nv\r\n";
                await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes(reply), TestRun.Token);
            }
        }

        await run;
        Assert.Equal(keys.Select(key => $"key{key:0000000000}"), requestedKeys);
        Assert.Equal((6, 3, "$-1\r\n"), (load.LatenciesMs.Count, load.Errors, load.FirstError));
    }

    [Theory]
    [InlineData(new[] { 3, 3, 3, 91 }, 0, 0.3)]
    [InlineData(new[] { 20 }, 0, 0.05)]
    [InlineData(new[] { 11, 1, 3, 3, 3, 91 }, 12, 0.3)]
    public async Task The_throughput_omits_the_ramp_up_and_a_late_last_response_unless_the_server_is_slow(
        int[] seconds, int rampUpSeconds, double expected)
    {
        using var server = new TcpListener(IPAddress.Loopback, 0);
        server.Start();
        var endPoint = (IPEndPoint)server.LocalEndpoint;
        var keys = Enumerable.InfiniteSequence(0, 1);
        var time = new FakeTimeProvider();
        var rampUp = TimeSpan.FromSeconds(rampUpSeconds);
        var load = new LoadGenerator(RedisProtocol.CreateRead()) { Time = time, RampUp = rampUp };
        var run = Task.Run(
            () => load.Run(endPoint, connectionCount: 1, keys, TimeSpan.FromSeconds(10), CancellationToken.None),
            TestRun.Token);

        using var client = await server.AcceptTcpClientAsync(TestRun.Token);
        using var requests = new StreamReader(client.GetStream());
        var latencies = new Queue<int>(seconds);
        while (await requests.ReadLineAsync(TestRun.Token) is { } line)
        {
            if (line.StartsWith("key", StringComparison.Ordinal))
            {
                time.Advance(TimeSpan.FromSeconds(latencies.Dequeue()));
                await client.GetStream().WriteAsync("$1\r\nv\r\n"u8.ToArray(), TestRun.Token);
            }
        }

        await run;
        Assert.Equal(expected, load.Throughput, precision: 6);
    }
}
