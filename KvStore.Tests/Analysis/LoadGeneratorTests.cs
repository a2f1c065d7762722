using System.Net;
using System.Net.Sockets;
using KvStore.Benchmarks;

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
            () => load.Run(endPoint, connectionCount: 1, keys, TimeSpan.MaxValue, CancellationToken.None));

        using var client = await server.AcceptTcpClientAsync();
        using var requests = new StreamReader(client.GetStream());
        var requestedKeys = new List<string>();
        while (requestedKeys.Count < KeyCount)
        {
            var line = await requests.ReadLineAsync();
            Assert.NotNull(line);
            if (line.StartsWith("key", StringComparison.Ordinal))
            {
                requestedKeys.Add(line);
                var reply = requestedKeys.Count % 3 == 0 ? "$-1\r\n" : "$1\r\nv\r\n";
                await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes(reply));
            }
        }

        await run;
        Assert.Equal(keys.Select(key => $"key{key:0000000000}"), requestedKeys);
        Assert.Equal((6, 3, "$-1\r\n"), (load.LatenciesMs.Count, load.Errors, load.FirstError));
    }
}
