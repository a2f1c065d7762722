using StackExchange.Redis;

namespace KvStore.Tests.Redis;

/// <summary>Messages beside writes, and for a client that knows all nodes.</summary>
[Collection(FlushableCluster.Name)]
public sealed class PubSubClientTests(FlushableCluster cluster)
{
    private static readonly string[] Nodes =
        ["leader", "follower1", "follower2", "follower3", "follower4", "follower5"];

    [Fact]
    public async Task Who_hears_of_a_write_finds_it()
    {
        using var writer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var reader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var subscriber = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await subscriber.ExecuteAsync("SUBSCRIBE told");
        for (var i = 100; i < 200; i++)
        {
            string[] commands = i % 2 == 0
                ? [$"SET told {i}", $"PUBLISH told {i}"]
                : ["MULTI", $"PUBLISH told {i}", $"SET told {i}", "EXEC"];
            await writer.SendAsync(commands.SelectMany(RedisClient.Encode).ToArray());

            Assert.Equal($"*3 $7 message $4 told $3 {i}", await subscriber.ReadReplyAsync());
            Assert.Equal($"$3 {i}", await reader.ExecuteAsync("GET told"));
            foreach (var reply in (string[])(i % 2 == 0 ? ["+OK", ":1"] : ["+OK", "+QUEUED", "+QUEUED", "*2 :1 +OK"]))
            {
                Assert.Equal(reply, await writer.ReadReplyAsync());
            }
        }
    }

    [Fact]
    public async Task A_transaction_that_is_not_carried_out_tells_nobody()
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
    public async Task Every_node_tells_which_keys_change_and_which_values_end()
    {
        using var writer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var curious = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await curious.ExecuteAsync("PSUBSCRIBE *");
        var subscribers = new List<RedisClient>();
        foreach (var node in Nodes)
        {
            subscribers.Add(await RedisClient.ConnectAsync(cluster.GetRedisPort(node)));
            await subscribers[^1].ExecuteAsync("PSUBSCRIBE __key*");
        }

        await writer.ExecuteAsync("HSET noticed:1 field 1");
        await writer.ExecuteAsync("DEL noticed:1");
        await writer.ExecuteAsync("SET noticed:2 1 PX 1");

        foreach (var subscriber in subscribers)
        {
            foreach (var (key, name) in ((string, string)[])[
                ("1", "set"),
                ("1", "del"),
                ("2", "set"),
                ("2", "expired")
            ])
            {
                Assert.EndsWith($" __keyspace@0__:noticed:{key} ${name.Length} {name}", await ReadOwnAsync(subscriber));
                Assert.EndsWith($" __keyevent@0__:{name} $9 noticed:{key}", await ReadOwnAsync(subscriber));
            }

            subscriber.Dispose();
        }

        await writer.ExecuteAsync("PUBLISH last 1");
        Assert.Equal("*4 $8 pmessage $1 * $4 last $1 1", await curious.ReadReplyAsync());

        // A node may hear late of what tests before this one have written.
        static async Task<string?> ReadOwnAsync(RedisClient subscriber)
        {
            var message = await subscriber.ReadReplyAsync();
            return message?.Contains("noticed:", StringComparison.Ordinal) == false
                ? await ReadOwnAsync(subscriber)
                : message;
        }
    }

    [Fact]
    public async Task The_client_of_NET_finds_the_leader_as_it_does_with_Redis_Sentinel()
    {
        using var client = await ConnectionMultiplexer.ConnectAsync(
            $"127.0.0.1:{cluster.GetRedisPort("follower1")},serviceName=mymaster");

        Assert.True(await client.GetDatabase().StringSetAsync("found by", "sentinel"));
    }

    [Theory]
    [InlineData("resp2")]
    [InlineData("resp3")]
    public async Task The_client_of_NET_hears_what_another_node_has_published(string protocol)
    {
        var all = string.Join(',', Nodes.Select(node => $"127.0.0.1:{cluster.GetRedisPort(node)}"));
        using var client = await ConnectionMultiplexer.ConnectAsync($"{all},protocol={protocol}");
        using var other = await ConnectionMultiplexer.ConnectAsync(
            $"127.0.0.1:{cluster.GetRedisPort("follower4")},protocol={protocol}");
        var messages = await client.GetSubscriber().SubscribeAsync(RedisChannel.Literal("orders"));
        var matching = await client.GetSubscriber().SubscribeAsync(RedisChannel.Pattern("ord*"));

        await other.GetSubscriber().PublishAsync(RedisChannel.Literal("orders"), "tea");

        Assert.Equal("tea", (await messages.ReadAsync()).Message);
        Assert.Equal("tea", (await matching.ReadAsync()).Message);
        await messages.UnsubscribeAsync();
        await client.GetDatabase().PingAsync();
    }
}
