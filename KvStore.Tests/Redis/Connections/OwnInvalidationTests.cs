using System.Net;
using System.Net.Sockets;

namespace KvStore.Tests.Redis;

/// <summary>When a client that caches a key learns of its own write to it, directly and through a proxy.</summary>
public sealed class OwnInvalidationTests(ProxiedCluster cluster) : IClassFixture<ProxiedCluster>
{
    private const int Rounds = 100;
    private const string Invalidation = ">2 $10 invalidate *1 $1 k";

    // This is what redis-py relies on: before it serves a read from its cache, it takes only what has arrived.
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_invalidation_arrives_together_with_the_reply(bool isProxied)
    {
        using var deadline = new CancellationTokenSource(Eventually.Deadline);
        using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(IPAddress.Loopback, cluster.GetServer(isProxied).RedisPort, TestRun.Token);
        var buffer = new byte[4 << 10];
        await ExchangeAsync("SET k v");
        await ExchangeAsync("HELLO 3");
        await ExchangeAsync("CLIENT TRACKING ON");

        for (var round = 0; round < Rounds; round++)
        {
            Assert.Equal("$1 v", await ExchangeAsync("GET k"));
            Assert.Equal($"+OK {Invalidation}", await ExchangeAsync("SET k v"));
        }

        async Task<string> ExchangeAsync(string command)
        {
            await socket.SendAsync(RedisClient.Encode(command), deadline.Token);
            var count = await socket.ReceiveAsync(buffer, deadline.Token);
            return Encoding.ASCII.GetString(buffer, 0, count).TrimEnd().ReplaceLineEndings(" ");
        }
    }

    [Theory]
    [InlineData(false, "ON", "SET k v")]
    [InlineData(true, "ON", "SET k v")]
    [InlineData(false, "ON BCAST PREFIX k", "SET k v")]
    [InlineData(false, "ON", "EVAL \"return redis.call('set', 'k', 'v')\" 0")]
    public async Task The_invalidation_precedes_the_next_reply_of_a_pipeline(bool isProxied, string mode, string write)
    {
        using var client = await cluster.GetServer(isProxied).ConnectRedisAsync();
        await client.ExecutePipelineAsync("SET k v", "HELLO 3", $"CLIENT TRACKING {mode}");

        for (var round = 0; round < Rounds; round++)
        {
            Assert.Equal("$1 v", await client.ExecuteAsync("GET k"));
            await client.SendPipelineAsync("SET before v", write, "PING", "SET after v");
            Assert.Equal(["+OK", "+OK", Invalidation, "+PONG", "+OK"], await client.ReadRepliesAsync(5));
        }
    }

    [Fact]
    public async Task A_read_that_is_pipelined_behind_the_write_is_tracked()
    {
        using var client = await cluster.Nodes.Leader.ConnectRedisAsync();
        await client.ExecutePipelineAsync("HELLO 3", "CLIENT TRACKING ON", "GET k", "GET last");
        await client.SendPipelineAsync("SET k v", "GET k");
        Assert.Equal(["+OK", Invalidation, "$1 v"], await client.ReadRepliesAsync(3));

        await cluster.Nodes.Leader.ExecuteAsync("SET k other");
        await cluster.Nodes.Leader.ExecuteAsync("SET last other");

        Assert.Equal(Invalidation, await client.ReadReplyAsync());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_client_that_creates_a_consumer_and_blocks_gets_the_invalidation(bool isProxied)
    {
        var server = cluster.GetServer(isProxied);
        using var client = await server.ConnectRedisAsync();
        await client.ExecutePipelineAsync("DEL s", "XADD s 1-0 a b", "XGROUP CREATE s g $");
        await client.ExecutePipelineAsync("HELLO 3", "CLIENT TRACKING ON", "XLEN s");

        await client.SendPipelineAsync("XREADGROUP GROUP g new BLOCK 0 STREAMS s >");
        await Eventually.IsTrueAsync(
            "the consumer",
            async () => (await server.ExecuteAsync("XINFO CONSUMERS s g")).Contains("new", StringComparison.Ordinal));
        Assert.Equal(":1", await server.ExecuteAsync("XDEL s 1-0"));

        Assert.Equal(">2 $10 invalidate *1 $1 s", await client.ReadReplyAsync());
    }
}
