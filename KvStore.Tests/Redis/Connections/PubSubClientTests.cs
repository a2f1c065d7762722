using StackExchange.Redis;

namespace KvStore.Tests.Redis;

/// <summary>Tests pub/sub together with writes, and through StackExchange.Redis.</summary>
[Collection(FlushableCluster.Name)]
public sealed class PubSubClientTests(FlushableCluster cluster)
{
    private static readonly string[] Nodes =
        ["leader", "follower1", "follower2", "follower3", "follower4", "follower5"];

    [Fact]
    public async Task A_write_is_visible_before_the_message_that_follows_it_is_delivered()
    {
        using var writer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var reader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var subscriber = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await subscriber.ExecuteAsync("SUBSCRIBE news");
        for (var i = 100; i < 200; i++)
        {
            string[] commands = i % 2 == 0
                ? [$"SET news {i}", $"PUBLISH news {i}"]
                : ["MULTI", $"PUBLISH news {i}", $"SET news {i}", "EXEC"];
            await writer.SendAsync(commands.SelectMany(RedisClient.Encode).ToArray());

            Assert.Equal($"*3 $7 message $4 news $3 {i}", await subscriber.ReadReplyAsync());
            Assert.Equal($"$3 {i}", await reader.ExecuteAsync("GET news"));
            foreach (var reply in (string[])(i % 2 == 0 ? ["+OK", ":1"] : ["+OK", "+QUEUED", "+QUEUED", "*2 :1 +OK"]))
            {
                Assert.Equal(reply, await writer.ReadReplyAsync());
            }
        }
    }

    [Fact]
    public async Task An_aborted_transaction_publishes_nothing()
    {
        using var writer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var subscriber = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));
        await subscriber.ExecuteAsync("SUBSCRIBE watched");

        foreach (var (command, reply) in ((string, string)[])[
            ("SET watched 1", "+OK"), ("WATCH watched", "+OK"), ("SET watched 2", "+OK"),
            ("MULTI", "+OK"), ("PUBLISH watched no", "+QUEUED"), ("EXEC", "*-1"),
            ("MULTI", "+OK"), ("PUBLISH watched yes", "+QUEUED"), ("EXEC", "*1 :0")])
        {
            Assert.Equal(reply, await writer.ExecuteAsync(command));
        }

        Assert.Equal("*3 $7 message $7 watched $3 yes", await subscriber.ReadReplyAsync());
    }

    [Fact]
    public async Task StackExchange_Redis_finds_the_leader_through_the_Sentinel_protocol()
    {
        using var client = await ConnectionMultiplexer.ConnectAsync(
            $"127.0.0.1:{cluster.GetRedisPort("follower1")},serviceName=mymaster,syncTimeout=60000");

        Assert.True(await client.GetDatabase().StringSetAsync("found by", "sentinel"));
    }

    [Theory]
    [InlineData("resp2")]
    [InlineData("resp3")]
    public async Task StackExchange_Redis_receives_messages_published_on_another_node(string protocol)
    {
        var endpoints = string.Join(',', Nodes.Select(node => $"127.0.0.1:{cluster.GetRedisPort(node)}"));
        using var client = await ConnectionMultiplexer.ConnectAsync(
            $"{endpoints},protocol={protocol},syncTimeout=60000");
        using var publisher = await ConnectionMultiplexer.ConnectAsync(
            $"127.0.0.1:{cluster.GetRedisPort("follower4")},protocol={protocol},syncTimeout=60000");
        var messages = await client.GetSubscriber().SubscribeAsync(RedisChannel.Literal("orders"));
        var matching = await client.GetSubscriber().SubscribeAsync(RedisChannel.Pattern("ord*"));

        await publisher.GetSubscriber().PublishAsync(RedisChannel.Literal("orders"), "tea");

        Assert.Equal("tea", (await messages.ReadAsync(TestRun.Token)).Message);
        Assert.Equal("tea", (await matching.ReadAsync(TestRun.Token)).Message);
        await messages.UnsubscribeAsync();
        await client.GetDatabase().PingAsync();
    }
}
