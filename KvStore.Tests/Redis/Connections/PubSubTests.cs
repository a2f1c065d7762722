using Google.Protobuf;
using KvStore.Node.Peers;
using KvStore.Node.Redis;
using KvStore.Resp;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Redis;

/// <summary>Tests message delivery. The cluster has no leader, because pub/sub does not need one.</summary>
public sealed class PubSubTests(LeaderlessNodes nodes) : IClassFixture<LeaderlessNodes>
{
    [Theory]
    [InlineData(PublicationKind.CountRequest)]
    [InlineData(PublicationKind.CountResponse)]
    public async Task A_malformed_count_from_a_peer_does_not_stop_the_delivery_of_messages(PublicationKind kind)
    {
        using var subscriber = await RedisClient.ConnectAsync(nodes.Ports[0]);
        await subscriber.ExecuteAsync("SUBSCRIBE later");
        var relay = nodes.Services.GetRequiredService<PubSubRelay>();

        relay.Receive(new Publication(kind, Channel: default, Body: default));
        relay.Receive(new Publication(PublicationKind.Plain, "later"u8.ToArray(), "1"u8.ToArray()));

        Assert.Equal("*3 $7 message $5 later $1 1", await subscriber.ReadReplyAsync());
    }

    [Fact]
    public void A_message_is_not_copied_for_an_evicted_subscriber()
    {
        var account = UnrestrictedCaller.Instance.Account;
        var subscriber = new Subscriber(account, () => { });
        var publication = new Publication(PublicationKind.Plain, "evicted"u8.ToArray(), new byte[1 << 20]);
        var broker = new PubSubBroker(nodes.Services.GetRequiredService<PubSubRelay>(), TimeProvider.System);
        broker.Subscribe(ChannelKind.Pattern, ByteString.CopyFromUtf8("evict*"), subscriber);
        account.IsEvicted = true;

        var allocatedBefore = GC.GetAllocatedBytesForCurrentThread();
        var receiverCount = broker.DeliverLocally(publication);
        var allocatedBytes = GC.GetAllocatedBytesForCurrentThread() - allocatedBefore;

        broker.UnsubscribeAll(subscriber);
        Assert.Equal(1, receiverCount);
        Assert.InRange(allocatedBytes, 0, publication.Body.Length / 2);
    }

    [Fact]
    public async Task Subscribers_on_every_node_receive_a_publishers_messages_in_order()
    {
        const int Messages = 5_000;
        using var publisher = await RedisClient.ConnectAsync(nodes.Ports[0]);
        var subscribers = new List<RedisClient>();
        foreach (var port in (int[])[.. nodes.Ports, .. nodes.Ports])
        {
            subscribers.Add(await RedisClient.ConnectAsync(port));
            Assert.Equal("*3 $9 subscribe $4 news :1", await subscribers[^1].ExecuteAsync("SUBSCRIBE news"));
        }

        await publisher.SendAsync(
            Enumerable.Range(1, Messages).SelectMany(i => RedisClient.Encode($"PUBLISH news {i}")).ToArray());

        for (var i = 1; i <= Messages; i++)
        {
            Assert.Equal(":2", await publisher.ReadReplyAsync()); // Counts only local receivers.
            foreach (var subscriber in subscribers)
            {
                Assert.Equal($"*3 $7 message $4 news ${i.ToString().Length} {i}", await subscriber.ReadReplyAsync());
            }
        }

        subscribers.ForEach(subscriber => subscriber.Dispose());
        await Eventually.IsTrueAsync(
            "the subscribers to be removed", async () => await publisher.ExecuteAsync("PUBLISH news 1") == ":0");
    }

    [Fact]
    public async Task Subscribed_mode_has_the_replies_of_Redis()
    {
        using var client = await RedisClient.ConnectAsync(nodes.Ports[0]);
        const string AllowedCommands =
            "only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context";
        (string Command, string[] Replies)[] exchanges =
        [
            ("SUBSCRIBE a b a", ["*3 $9 subscribe $1 a :1", "*3 $9 subscribe $1 b :2", "*3 $9 subscribe $1 a :2"]),
            ("PING", ["*2 $4 pong $0 "]),
            ("PING x", ["*2 $4 pong $1 x"]),
            ("GET a", [$"-ERR Can't execute 'get': {AllowedCommands}"]),
            ("PUBLISH a 1", [$"-ERR Can't execute 'publish': {AllowedCommands}"]),
            ("HELLO 3", [$"-ERR Can't execute 'hello': {AllowedCommands}"]),
            ("PSUBSCRIBE a*", ["*3 $10 psubscribe $2 a* :3"]),
            ("SSUBSCRIBE s", ["*3 $10 ssubscribe $1 s :1"]),
            ("UNSUBSCRIBE a zz", ["*3 $11 unsubscribe $1 a :2", "*3 $11 unsubscribe $2 zz :2"]),
            ("UNSUBSCRIBE", ["*3 $11 unsubscribe $1 b :1"]),
            ("unsubscribe", ["*3 $11 unsubscribe $-1 :1"]),
            ("PUNSUBSCRIBE", ["*3 $12 punsubscribe $2 a* :0"]),
            ("SUNSUBSCRIBE", ["*3 $12 sunsubscribe $1 s :0"]),
            ("GET a", ["$-1"]),
            ("SUBSCRIBE a", ["*3 $9 subscribe $1 a :1"]),
            ("RESET", ["+RESET"]),
            ("PING", ["+PONG"]),
            ("MULTI", ["+OK"]),
            ("SUBSCRIBE a", ["+QUEUED"]),
            ("DISCARD", ["+OK"]),
            ($"SUBSCRIBE {new string('a', 65_536)}",
                ["-ERR the channel name is too long: 65536 bytes, and the limit is 65535"]),
            ($"SPUBLISH {new string('a', 65_536)} m",
                ["-ERR the channel name is too long: 65536 bytes, and the limit is 65535"]),
            ("SUBSCRIBE a", ["*3 $9 subscribe $1 a :1"]),
            ("QUIT", ["+OK", RedisClient.Closed]),
        ];
        foreach (var (command, replies) in exchanges)
        {
            await client.SendAsync(RedisClient.Encode(command));
            foreach (var reply in replies)
            {
                Assert.Equal((command, reply), (command, await client.ReadReplyAsync() ?? RedisClient.Closed));
            }
        }
    }

    [Fact]
    public async Task In_RESP3_messages_are_pushed_between_replies()
    {
        using var client = await RedisClient.ConnectAsync(nodes.Ports[0]);
        await client.ExecuteAsync("HELLO 3");

        Assert.Equal(">3 $9 subscribe $5 third :1", await client.ExecuteAsync("SUBSCRIBE third"));
        Assert.Equal("_", await client.ExecuteAsync("GET a"));
        Assert.Equal(":1", await client.ExecuteAsync("PUBLISH third 1"));
        Assert.Equal(">3 $7 message $5 third $1 1", await client.ReadReplyAsync());
        Assert.Contains(" sub=1 psub=0 ", await client.ExecuteAsync("CLIENT INFO"), StringComparison.Ordinal);
        Assert.Equal(">3 $11 unsubscribe $5 third :0", await client.ExecuteAsync("UNSUBSCRIBE"));
        Assert.Equal(">3 $11 unsubscribe _ :0", await client.ExecuteAsync("UNSUBSCRIBE"));
        Assert.Equal(":0", await client.ExecuteAsync("PUBLISH third 1"));
        Assert.Equal("+PONG", await client.ExecuteAsync("PING"));
    }

    [Fact]
    public async Task Patterns_and_shard_channels_have_their_own_message_types()
    {
        using var publisher = await RedisClient.ConnectAsync(nodes.Ports[0]);
        using var local = await RedisClient.ConnectAsync(nodes.Ports[0]);
        using var remote = await RedisClient.ConnectAsync(nodes.Ports[1]);
        foreach (var subscriber in (RedisClient[])[local, remote])
        {
            await subscriber.ExecuteAsync("SUBSCRIBE city:1");
            await subscriber.ExecuteAsync("PSUBSCRIBE city:[12]");
            await subscriber.ExecuteAsync("SSUBSCRIBE city:1");
        }

        Assert.Equal(":2", await publisher.ExecuteAsync("PUBLISH city:1 Orhei"));
        Assert.Equal(":1", await publisher.ExecuteAsync("PUBLISH city:2 Soroca"));
        Assert.Equal(":0", await publisher.ExecuteAsync("PUBLISH city:3 Cahul"));
        Assert.Equal(":1", await publisher.ExecuteAsync("SPUBLISH city:1 Bender"));

        foreach (var subscriber in (RedisClient[])[local, remote])
        {
            Assert.Equal("*3 $7 message $6 city:1 $5 Orhei", await subscriber.ReadReplyAsync());
            Assert.Equal("*4 $8 pmessage $9 city:[12] $6 city:1 $5 Orhei", await subscriber.ReadReplyAsync());
            Assert.Equal("*4 $8 pmessage $9 city:[12] $6 city:2 $6 Soroca", await subscriber.ReadReplyAsync());
            Assert.Equal("*3 $8 smessage $6 city:1 $6 Bender", await subscriber.ReadReplyAsync());
        }

        foreach (var (command, reply) in ((string, string)[])[
            ("CHANNELS city*", "*1 $6 city:1"),
            ("CHANNELS none*", "*0"),
            ("SHARDCHANNELS", "*1 $6 city:1"),
            ("NUMPAT", ":1"),
            ("NUMSUB city:1 city:2", "*4 $6 city:1 :2 $6 city:2 :0"),
            ("SHARDNUMSUB city:1", "*2 $6 city:1 :2"),
            ("NUMSUB", "*0"),
            ("none", "-ERR unknown subcommand 'none'. Try PUBSUB HELP.")])
        {
            Assert.Equal(reply, await publisher.ExecuteAsync($"PUBSUB {command}"));
        }
    }
}
