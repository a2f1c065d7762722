using KvStore.Node.Redis;
using KvStore.Resp;

namespace KvStore.Tests.Redis;

/// <summary>Tests the limits on pattern matching outside a transaction.</summary>
public sealed class PatternLimitTests(TwoNodeCluster cluster) : IClassFixture<TwoNodeCluster>
{
    private const string TooComplex = "-ERR matching the pattern takes too long";

    private static readonly string LongPattern = $"*{new string('a', 500)}b*";

    [Theory]
    [InlineData("CONFIG GET", 500_000)]
    [InlineData("COMMAND LIST FILTERBY PATTERN", 200_000)]
    public async Task A_request_fails_if_its_pattern_takes_too_long(string command, int length)
    {
        using var client = await cluster.Nodes.Leader.ConnectRedisAsync();
        var reply = await client.ExecuteAsync($"{command} *{new string('x', length)}");
        Assert.StartsWith(TooComplex, reply, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Listing_channels_is_limited_in_total()
    {
        using var subscriber = await cluster.Nodes.Leader.ConnectRedisAsync();
        using var client = await cluster.Nodes.Leader.ConnectRedisAsync();
        var channels = Enumerable.Range(0, 400).Select(i => $"{new string('a', 1_000)}{i}");
        await subscriber.SendPipelineAsync($"SUBSCRIBE {string.Join(' ', channels)}");
        Assert.EndsWith(" :400", (await subscriber.ReadRepliesAsync(400))[^1], StringComparison.Ordinal);

        Assert.Equal("*0", await client.ExecuteAsync("PUBSUB CHANNELS *ab*"));
        var reply = await client.ExecuteAsync($"PUBSUB CHANNELS {LongPattern}");
        Assert.StartsWith(TooComplex, reply, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_patterns_of_all_subscribers_share_a_limit()
    {
        await using var node = await TestCluster.StartAsync(new TestCluster { Size = 1 });
        using var first = await node.Leader.ConnectRedisAsync();
        using var second = await node.Leader.ConnectRedisAsync();
        var count = 0;
        while (count < 100 && await TrySubscribeAsync(first, count))
        {
            count++;
        }

        Assert.InRange(count, 10, 99);
        Assert.False(await TrySubscribeAsync(second, count));
        Assert.True(await TrySubscribeAsync(second, 0)); // A pattern is matched once for all of its subscribers.

        await first.ExecuteAsync($"PUNSUBSCRIBE {LongPattern}1");
        Assert.True(await TrySubscribeAsync(second, count));

        static async Task<bool> TrySubscribeAsync(RedisClient client, int number)
        {
            var reply = await client.ExecuteAsync($"PSUBSCRIBE {LongPattern}{number}");
            Assert.Matches(@"^(\*3 \$10 psubscribe |-ERR too many patterns on this node)", reply);
            return reply[0] != '-';
        }
    }

    [Fact]
    public async Task A_subscriber_is_disconnected_if_its_pattern_takes_too_long_and_the_others_get_the_message()
    {
        using var costly = await cluster.Nodes.Leader.ConnectRedisAsync();
        using var cheap = await cluster.Nodes.Leader.ConnectRedisAsync();
        using var publisher = await cluster.Nodes.Leader.ConnectRedisAsync();
        await costly.ExecuteAsync($"PSUBSCRIBE *{new string('a', 5_000)}b*");

        // Patterns are tried in no particular order, so some of these follow the costly one.
        const int Count = 50;
        var patterns = Enumerable.Range(1, Count).Select(length => $"{new string('a', length)}*");
        await cheap.SendPipelineAsync($"PSUBSCRIBE {string.Join(' ', patterns)}");
        await cheap.ReadRepliesAsync(Count);

        Assert.Equal($":{Count}", await publisher.ExecuteAsync($"PUBLISH {new string('a', 30_000)}b hello"));

        Assert.All(await cheap.ReadRepliesAsync(Count), message => Assert.EndsWith(" hello", message));
        Assert.Null(await costly.ReadReplyAsync());
    }

    [Fact]
    public void A_request_is_denied_if_checking_its_keys_takes_too_long()
    {
        var user = new User("ana", Google.Protobuf.ByteString.Empty);
        user.Apply("+mget", BuiltInCommands.Table);
        user.Apply($"~{LongPattern}", BuiltInCommands.Table);
        ReadOnlyMemory<byte> key = Encoding.ASCII.GetBytes($"{new string('a', 1_000)}b");

        Assert.Null(Check(keyCount: 1));
        Assert.Equal(DenialReason.Key, Check(keyCount: 100)?.Reason);

        AclDenial? Check(int keyCount) => user.Check(
            BuiltInCommands.Table.Find("mget"u8)!,
            Arguments.Create(["mget"u8.ToArray(), .. Enumerable.Repeat(key, keyCount)]));
    }

    [Fact]
    public void A_transaction_is_charged_for_checking_its_keys()
    {
        using var store = new CommandHarness();
        var txn = store.BeginTransaction();
        var user = new User("ana", Google.Protobuf.ByteString.Empty);
        user.Apply("+get", BuiltInCommands.Table);
        user.Apply($"~{LongPattern}", BuiltInCommands.Table);
        var request = Arguments.Create(["get"u8.ToArray(), Encoding.ASCII.GetBytes(new string('a', 1_000))]);

        Assert.NotNull(user.Check(BuiltInCommands.Table.Find("get"u8)!, request, txn));

        Assert.InRange(txn.Budget.Steps, 100, long.MaxValue);
    }

    [Fact]
    public async Task A_client_name_has_a_limit()
    {
        using var client = await cluster.Nodes.Leader.ConnectRedisAsync();
        Assert.Equal(
            "-ERR the client name is too long: 65536 bytes, and the limit is 65535",
            await client.ExecuteAsync($"CLIENT SETNAME {new string('a', 65_536)}"));
    }
}
