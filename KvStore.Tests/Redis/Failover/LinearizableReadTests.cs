using System.Net;
using KvStore.Node.Replication;
using KvStore.Tests.Proxy;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace KvStore.Tests.Redis;

/// <summary>Tests that the leader never gives a Redis client a value that is stale or can be taken back.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class LinearizableReadTests
{
    // Each way of reading, with the last reply once "balance" is 0, "name" is deleted and "log" has an entry.
    private static readonly (string[] Commands, string Reply)[] Reads =
    [
        (["GET balance"], "$1 0"),
        (["GET name"], "$-1"),
        (["MGET name balance"], "*2 $-1 $1 0"),
        (["LLEN balance"], "-WRONGTYPE Operation against a key holding the wrong kind of value"),
        (["XREAD STREAMS log 0"], "*1 *2 $3 log *1 *2 $3 1-1 *2 $1 a $1 b"),
        (["XREAD BLOCK 0 STREAMS log 0"], "*1 *2 $3 log *1 *2 $3 1-1 *2 $1 a $1 b"),
        (["BLPOP name 0.01"], "*-1"),
        (["DBSIZE"], ":2"),
        (["KEYS n*"], "*0"),
        (["SCAN 0 MATCH n*"], "*2 $1 0 *0"),
        (["MULTI", "GET balance", "EXEC"], "*1 $1 0"),
        (["EVAL_RO \"return redis.call('GET', KEYS[1])\" 1 balance"], "$1 0"),
        (["SET name x XX"], "$-1"),
        (["SET name x XX", "GET balance"], "$1 0"),
    ];

    [Fact]
    public async Task A_partitioned_leader_returns_neither_its_unknown_write_nor_a_stale_value()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 3, Settings = Quorum(1) });
        var options = new ConfigurationOptions
        {
            EndPoints = { new IPEndPoint(IPAddress.Loopback, cluster.GetRedisPort("leader")) },
            SyncTimeout = 60_000,
        };
        await using var application = await ConnectionMultiplexer.ConnectAsync(options);
        var database = application.GetDatabase();
        await database.StringSetAsync([new("balance", 100), new("name", "old")]);
        Assert.Equal(100, (int)await database.StringGetAsync("balance"));
        using var writer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));

        // The write is logged before the partition, because a leader that has noticed one accepts no writes.
        await LogUncommittedAsync(cluster, writer, "SET balance 0");
        var duringPartition = database.StringGetAsync("balance");
        (await cluster.Client.PostAdminAsync("/admin/cut/60")).AssertJson(HttpStatusCode.OK);

        Assert.StartsWith("-UNKNOWN", await writer.ReadReplyAsync(), StringComparison.Ordinal);
        Assert.Null(await writer.ReadReplyAsync());
        await Assert.ThrowsAnyAsync<RedisException>(() => duringPartition);
        await Eventually.IsTrueAsync(
            "another node to lead", () => Task.FromResult(cluster.Followers.Any(node => node.IsLeader)));
        var successorId = cluster.Followers.First(node => node.IsLeader).Id;
        using var successor = await RedisClient.ConnectAsync(cluster.GetRedisPort(successorId));
        Assert.Equal("$3 100", await successor.ExecuteAsync("GET balance"));
        Assert.Equal("+OK", await successor.ExecuteAsync("SET name new"));

        using var reader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        foreach (var (commands, _) in Reads)
        {
            await SendAsync(reader, commands);
            Assert.StartsWith("-TRYAGAIN", await ReadLastReplyAsync(reader, commands), StringComparison.Ordinal);
        }

        // Clients use these to find the new leader.
        Assert.Equal("+PONG", await reader.ExecuteAsync("PING"));
        Assert.Contains("role:slave", await reader.ExecuteAsync("INFO"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_read_of_an_uncommitted_write_waits_for_the_commit_and_other_reads_do_not()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 3, Settings = Quorum(1) });
        var port = cluster.GetRedisPort("leader");
        using var writer = await RedisClient.ConnectAsync(port);
        using var bystander = await RedisClient.ConnectAsync(port);
        Assert.Equal("+OK", await writer.ExecuteAsync("MSET balance 100 name old"));
        var write = "EVAL \"redis.call('SET', 'balance', 0) redis.call('DEL', 'name') "
            + "return redis.call('XADD', 'log', '1-1', 'a', 'b')\" 0";
        await LogUncommittedAsync(cluster, writer, write);

        var readers = await Task.WhenAll(Reads.Select(_ => RedisClient.ConnectAsync(port)));
        await Task.WhenAll(readers.Select((reader, i) => SendAsync(reader, Reads[i].Commands)));
        var replies = readers.Select((reader, i) => ReadLastReplyAsync(reader, Reads[i].Commands)).ToList();

        // The blocking read takes longer than any of the others would if they did not wait.
        Assert.Equal("$-1", await bystander.ExecuteAsync("GET other"));
        Assert.Equal("*-1", await bystander.ExecuteAsync("BLPOP other 0.3"));
        Assert.Empty(Reads.Where((_, i) => replies[i].IsCompleted).Select(read => read.Commands[^1]));

        await CommitAsync(cluster);

        Assert.Equal(Reads.Select(read => read.Reply), await Task.WhenAll(replies));
        Array.ForEach(readers, reader => reader.Dispose());
    }

    [Fact]
    public async Task A_pipeline_continues_behind_a_waiting_read_and_keeps_its_replies_intact()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 3, Settings = Quorum(1) });
        using var writer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var reader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await LogUncommittedAsync(cluster, writer, "XADD log 1-1 a b");
        var lastIndex = await cluster.GetLastIndexAsync();

        // The reply of XREAD quotes its key from the receive buffer, which the later requests overwrite.
        await SendAsync(reader, ["XREAD STREAMS log 0"]);
        for (var i = 0; i < 100; i++)
        {
            await SendAsync(reader, [$"EXISTS log {new string('x', 1_000)}"]);
        }

        await SendAsync(reader, ["DEL log"]);
        await Eventually.IsTrueAsync(
            "the write behind the reads to be logged", async () => await cluster.GetLastIndexAsync() > lastIndex);
        await CommitAsync(cluster);

        Assert.Equal("*1 *2 $3 log *1 *2 $3 1-1 *2 $1 a $1 b", await reader.ReadReplyAsync());
        for (var i = 0; i < 101; i++)
        {
            Assert.Equal(":1", await reader.ReadReplyAsync());
        }
    }

    [Fact]
    public async Task A_former_leader_serves_local_reads_only_to_clients_that_know_its_new_role()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 3, Settings = Quorum(2) });
        using var unaware = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var informed = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        foreach (var subscriber in (RedisClient[])[unaware, informed]) // A failover does not close these connections.
        {
            await subscriber.ExecuteAsync("HELLO 3");
            await subscriber.ExecuteAsync("SUBSCRIBE news");
        }

        (await cluster.Client.PostAdminAsync("/admin/handover/follower1")).AssertJson(HttpStatusCode.OK);

        Assert.StartsWith("-TRYAGAIN", await unaware.ExecuteAsync("GET a"), StringComparison.Ordinal);
        Assert.Null(await unaware.ReadReplyAsync());
        Assert.Contains("slave", await informed.ExecuteAsync("ROLE"), StringComparison.Ordinal);
        Assert.Equal("_", await informed.ExecuteAsync("GET a"));
    }

    [Fact]
    public async Task The_primary_endpoint_repeats_an_unconfirmed_read_on_the_next_leader()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 3, Settings = Quorum(1) });
        await using var proxy = await cluster.StartProxyAsync();
        using var writer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        string[][] reads = [["GET balance"], ["KEYS *"], ["MULTI", "GET balance", "EXEC"]];
        var readers = await Task.WhenAll(reads.Select(_ => RedisClient.ConnectAsync(proxy.RedisPort)));
        await Task.WhenAll(readers.Select(reader => reader.ExecuteAsync("SET balance 100")));
        await LogUncommittedAsync(cluster, writer, "MSET balance 0 other 0");

        await Task.WhenAll(readers.Select((reader, i) => SendAsync(reader, reads[i])));

        // This delays the election, until which the isolated leader has to hand the requests back by itself.
        (await cluster["follower2"].Client.PostAdminAsync("/admin/cut/2")).AssertOk();
        (await cluster.Client.PostAdminAsync("/admin/cut/60")).AssertJson(HttpStatusCode.OK);

        var replies = await Task.WhenAll(readers.Select((reader, i) => ReadLastReplyAsync(reader, reads[i])));
        Assert.Equal<string?>(["$3 100", "*1 $7 balance", "*1 $3 100"], replies.AsEnumerable());
        Array.ForEach(readers, reader => reader.Dispose());
    }

    [Fact]
    public async Task Replies_that_wait_behind_an_unconfirmed_read_keep_their_values()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 3, Settings = Quorum(1) });
        using var writer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var reader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await writer.ExecuteAsync("MSET a first b second");
        await cluster.WaitForConvergenceAsync(); // The values are now packed into the cache, and reads copy them.
        await LogUncommittedAsync(cluster, writer, "SET balance 0");

        await SendAsync(reader, ["MGET a balance", "GET b", "GET a", "CLIENT SETNAME done"]);
        await Eventually.IsTrueAsync("the reads to run", async () =>
            (await cluster.Leader.ExecuteAsync("CLIENT LIST")).Contains("name=done", StringComparison.Ordinal));
        await CommitAsync(cluster);

        Assert.Equal(["*2 $5 first $1 0", "$6 second", "$5 first"], await reader.ReadRepliesAsync(3));
    }

    private static Dictionary<string, string> Quorum(int followers) => new() { ["WRITE_QUORUM"] = $"{followers}" };

    // The followers keep answering heartbeats, so the leader can confirm its term.
    private static async Task LogUncommittedAsync(TestCluster cluster, RedisClient writer, string command)
    {
        var status = cluster.Leader.Services.GetRequiredService<NodeStatus>();
        await cluster.PauseReplicationAsync("follower1");
        await cluster.PauseReplicationAsync("follower2");
        var lastIndex = (await status.RefreshAsync()).LastIndex;
        await writer.SendAsync(RedisClient.Encode(command));
        await Eventually.IsTrueAsync(
            "the write to be visible", async () => (await status.RefreshAsync()).LastIndex > lastIndex);
    }

    private static Task CommitAsync(TestCluster cluster) =>
        Task.WhenAll(cluster.ResumeReplicationAsync("follower1"), cluster.ResumeReplicationAsync("follower2"));

    private static Task SendAsync(RedisClient client, string[] commands) =>
        client.SendAsync(commands.SelectMany(RedisClient.Encode).ToArray());

    private static async Task<string?> ReadLastReplyAsync(RedisClient client, string[] commands)
    {
        string? reply = null;
        foreach (var _ in commands)
        {
            reply = await client.ReadReplyAsync();
        }

        return reply;
    }
}
