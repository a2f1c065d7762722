using KvStore.Node.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Proxy;

/// <summary>Clients of the reader endpoint while nodes leave and return.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class ReaderFailoverTests : IAsyncLifetime
{
    // No test may pass because a script has reached its time limit.
    private ReaderScenario Test { get; } = new() { Cluster = { Settings = { ["COMMAND_TIMEOUT_MS"] = "120000" } } };

    private TestCluster Cluster => Test.Cluster;

    public ValueTask InitializeAsync() => Test.InitializeAsync();

    public ValueTask DisposeAsync() => Test.DisposeAsync();

    [Theory]
    [InlineData("stopped")]
    [InlineData("paused")]
    [InlineData("removed")]
    public async Task A_blocked_reader_leaves_its_follower_with_its_state_and_misses_nothing(string fault)
    {
        using var writer = await Test.Proxy.ConnectRedisAsync();
        using var client = await Test.ConnectAsync();
        var node = await Test.FindNodeAsync(client);
        await client.ExecuteAsync("SELECT 2");

        // The first reply travels with the ID that the follower has put in place of the $.
        await client.SendPipelineAsync("PING", "XREAD BLOCK 0 STREAMS events $");
        Assert.Equal("+PONG", await client.ReadReplyAsync());
        await Test.WaitUntilBlockedAsync(node);

        await (fault switch
        {
            "stopped" => Cluster.StopNodeAsync(node),
            "paused" => Cluster.PauseReplicationAsync(node),
            _ => Cluster.RemoveMemberEventuallyAsync(Cluster.Leader, node),
        });
        Assert.Equal(["+OK", "$3 1-1"], await writer.ExecutePipelineAsync("SELECT 2", "XADD events 1-1 n new"));

        Assert.EndsWith("$3 new", await client.ReadReplyAsync());
        await WaitForNodesAsync([client], node == "follower1" ? "follower2" : "follower1");
    }

    [Fact]
    public async Task A_blocking_read_of_a_stream_that_is_not_cached_returns_no_old_entry()
    {
        await Test.Proxy.ExecuteAsync("XADD events 1-1 n old");

        // Large neighbors keep the stream out of the blocks that a node reads when it starts.
        var neighbors = Enumerable.Range(0, 200).Select(i => $"{(char)('a' + (i % 26))}{i} {new string('v', 3000)}");
        await Test.Proxy.ExecuteAsync($"MSET {string.Join(' ', neighbors)}");
        await Cluster.WaitForConvergenceAsync();
        await Test.Proxy.ExecuteAsync("SET other 1");
        await Cluster.WaitForConvergenceAsync();
        await Cluster.StopNodeAsync("follower1");
        await Cluster.StartNodeAsync("follower1");
        await Cluster.PauseReplicationAsync("follower2");
        using var client = await Test.ConnectAsync();
        await WaitForNodesAsync([client], "follower1");

        Assert.Equal("*-1", await client.ExecuteAsync("XREAD BLOCK 1 STREAMS events $"));
    }

    [Fact]
    public async Task A_runaway_script_ends_on_the_follower_that_its_client_has_left()
    {
        using var client = await Test.ConnectAsync();
        var node = await Test.FindNodeAsync(client);
        var server = Cluster[node].Services.GetRequiredService<RedisServer>();
        var connection = server.Connections.Single(candidate => candidate.IsReader);
        await client.SendPipelineAsync("EVAL_RO \"local kept = ('x'):rep(2e6) while true do end\" 0");
        await Eventually.IsTrueAsync("the script to run", () => Task.FromResult(server.Memory.UsedBytes > 4_000_000));

        await Cluster.PauseReplicationAsync(node);

        await Eventually.IsTrueAsync(
            "the script and its connection to end", () => Task.FromResult(!server.Connections.Contains(connection)));
        Assert.StartsWith("-NOTBUSY", await Cluster[node].ExecuteAsync("SCRIPT KILL"));
        using var killer = await Test.ConnectAsync();
        await Eventually.IsTrueAsync(
            "the script to be killed on its new node", async () => await killer.ExecuteAsync("SCRIPT KILL") == "+OK");
        Assert.StartsWith("-ERR Script killed by user", await client.ReadReplyAsync());
    }

    [Fact]
    public async Task Readers_use_the_leader_only_until_the_followers_return()
    {
        using var first = await Test.ConnectAsync();
        using var second = await Test.ConnectAsync();
        await WaitForNodesAsync([first, second], "follower1", "follower2");

        await Cluster.PauseReplicationAsync("follower1");
        await Cluster.PauseReplicationAsync("follower2");
        await WaitForNodesAsync([first, second], "leader", "leader");
        await Cluster.PostAdminAsync("/admin/replication/follower1/resume");
        await WaitForNodesAsync([first, second], "follower1", "follower1");
        await Cluster.ResumeReplicationAsync("follower2");
        await WaitForNodesAsync([first, second], "follower1", "follower2");
        await Cluster.TransferLeadershipAsync(Cluster["follower1"]);
        await WaitForNodesAsync([first, second], "follower2", "leader");
    }

    [Fact]
    public async Task A_client_stays_beside_the_one_that_gets_its_invalidations()
    {
        using var target = await Test.ConnectAsync();
        using var client = await Test.ConnectAsync();
        var id = (await target.ExecuteAsync("CLIENT ID"))[1..];
        await target.ExecuteAsync("SUBSCRIBE __redis__:invalidate");
        Assert.Equal("+OK", await client.ExecuteAsync($"CLIENT TRACKING ON REDIRECT {id}"));
        await CheckInvalidationAsync("before");

        await Cluster.StopNodeAsync(await Test.FindNodeAsync(client));
        var message = await target.ReadReplyAsync();
        while (message == "*3 $7 message $20 __redis__:invalidate *1 $6 before")
        {
            message = await target.ReadReplyAsync(); // The check may have written that key more than once.
        }

        Assert.Equal("*3 $7 message $20 __redis__:invalidate $-1", message);
        await CheckInvalidationAsync("after");

        // Each connection's move invalidates all keys, and that message can stand for the first write too.
        Task CheckInvalidationAsync(string key) => Eventually.IsTrueAsync($"{key} to be invalidated", async () =>
        {
            Assert.StartsWith("$", await client.ExecuteAsync($"GET {key}"));
            await Test.Proxy.ExecuteAsync($"SET {key} 1");
            return (await target.ReadReplyAsync())!.Contains(key);
        });
    }

    [Theory]
    [InlineData("leader")]
    [InlineData("follower1")]
    public async Task Without_a_quorum_a_read_fails_and_a_blocked_one_ends(string survivor)
    {
        // Two of four nodes can commit, but the leader cannot hand over before it stops.
        await Cluster.AddNodeAsync("follower3");
        await Cluster.StopNodeAsync("follower2");
        await Cluster.StopNodeAsync("follower3");
        await using var proxy = await Cluster.StartProxyAsync(new() { ["LEADER_TIMEOUT_MS"] = "4000" });
        using var client = await RedisClient.ConnectAsync(proxy.ReaderPort);
        using var blocked = await RedisClient.ConnectAsync(proxy.ReaderPort);
        await WaitForNodesAsync([client, blocked], "follower1", "follower1");
        await blocked.SendPipelineAsync("XREAD BLOCK 0 STREAMS events $");
        await Test.WaitUntilBlockedAsync("follower1");

        await Cluster.StopNodeAsync(survivor == "leader" ? "follower1" : "leader");

        Assert.Null(await blocked.ReadReplyAsync());
        Assert.StartsWith("-TRYAGAIN", await client.ExecuteAsync("GET k"));
    }

    [Fact]
    public async Task A_client_is_not_rebalanced_while_its_message_is_on_the_way()
    {
        await Cluster.PauseReplicationAsync("follower1");
        await Cluster.PauseReplicationAsync("follower2");
        using var subscriber = await Test.Proxy.ConnectRedisAsync();
        await subscriber.ExecuteAsync("SUBSCRIBE news");
        using var client = await Test.ConnectAsync();
        await WaitForNodesAsync([client], "leader");
        await Cluster.Leader.ExecuteAsync("CLIENT PAUSE 2500 WRITE");
        await client.SendPipelineAsync("PUBLISH news first");
        var receiving = subscriber.ReadReplyAsync();
        await Test.WaitUntilBlockedAsync("leader", receiving);
        await Cluster.PostAdminAsync("/admin/replication/follower1/resume");
        await Eventually.IsTrueAsync(
            "the client to be assigned to the follower",
            () => Task.FromResult(Test.Proxy.Tracker.Readers.CountClients().Contains(("follower1", 1))));

        // The proxy would move the client before this request.
        await client.SendPipelineAsync("PUBLISH news second");

        Assert.EndsWith("first", await receiving);
        Assert.EndsWith("second", await subscriber.ReadReplyAsync());
    }

    [Fact]
    public async Task A_client_can_connect_under_any_lag_that_the_timeouts_allow()
    {
        await using var test = new ReaderScenario();
        test.Cluster.Settings["WRITE_TIMEOUT_MS"] = "30000";
        test.Cluster.Settings["LEADER_TIMEOUT_MS"] = "30000";
        await test.InitializeAsync();
        await test.Cluster.SetLagAsync(7000, 7000);
        await test.Cluster.WaitForConvergenceAsync();
        using var writer = await test.Proxy.ConnectRedisAsync();
        await CommitAsync();
        using var client = await RedisClient.ConnectAsync(test.Proxy.ReaderPort);

        // Every attempt to attach the client finds a recent write to wait for.
        var pinging = client.ExecuteAsync("PING");
        while (!pinging.IsCompleted)
        {
            await CommitAsync();
        }

        Assert.Equal("+PONG", await pinging);

        async Task CommitAsync()
        {
            var lastIndex = await test.Cluster.GetLastIndexAsync();
            await writer.SendPipelineAsync("INCR n");
            await test.Cluster.Leader.WaitForStatusAsync(
                "to commit the write", status => status.GetInt64("commit_index") > lastIndex);
        }
    }

    private Task WaitForNodesAsync(RedisClient[] clients, params string[] nodes) =>
        Eventually.IsTrueAsync($"the clients to be on {string.Join(", ", nodes)}", async () =>
        {
            foreach (var client in clients)
            {
                Assert.Equal("$-1", await client.ExecuteAsync("GET missing"));
            }

            return (await Task.WhenAll(clients.Select(Test.FindNodeAsync))).Order().SequenceEqual(nodes);
        });
}
