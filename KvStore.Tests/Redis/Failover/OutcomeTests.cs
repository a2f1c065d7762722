using System.Net;
using System.Net.Sockets;

namespace KvStore.Tests.Redis;

/// <summary>Tests the replies that Redis clients get when a write fails or the leader changes.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class OutcomeTests
{
    [Fact]
    public async Task A_node_without_a_quorum_requires_its_password_serves_reads_and_rejects_writes()
    {
        await using var cluster =
            await TestCluster.StartAsync(new() { Size = 2, Settings = { ["REDIS_PASSWORD"] = "secret" } });
        var node = cluster.Followers[0];
        (await node.Client.PostAdminAsync("/admin/cut/600", "secret")).AssertOk();
        await node.WaitForStatusAsync("to lose its leader", status => !status.HasProperty("leader"));
        var port = node.RedisPort;
        using var client = await RedisClient.ConnectAsync(port);

        Assert.Equal("-NOAUTH Authentication required.", await client.ExecuteAsync("GET a"));
        using (var unauthenticated = await RedisClient.ConnectAsync(port))
        {
            Assert.Equal(
                "-ERR Protocol error: unauthenticated bulk length",
                await unauthenticated.ExecuteAsync($"SET a {new string('x', 20_000)}"));
        }

        Assert.StartsWith(
            "-NOAUTH HELLO must be called", await client.ExecuteAsync("HELLO 3"), StringComparison.Ordinal);
        Assert.StartsWith("-WRONGPASS", await client.ExecuteAsync("AUTH wrong"), StringComparison.Ordinal);
        Assert.StartsWith("%7", await client.ExecuteAsync("HELLO 3 AUTH default secret"), StringComparison.Ordinal);
        Assert.Equal("_", await client.ExecuteAsync("GET a"));
        Assert.StartsWith(
            "-LOADING The cluster has no leader", await client.ExecuteAsync("SET a 1"), StringComparison.Ordinal);
        Assert.Equal("+RESET", await client.ExecuteAsync("RESET"));
        Assert.Equal("-NOAUTH Authentication required.", await client.ExecuteAsync("GET a"));
        Assert.Equal("+OK", await client.ExecuteAsync("AUTH secret"));
    }

    [Fact]
    public async Task A_node_fails_to_start_and_names_the_port_if_it_is_in_use()
    {
        using var folder = new TemporaryFolder();
        using var occupant = new TcpListener(IPAddress.Loopback, 0);
        occupant.Start();
        var port = ((IPEndPoint)occupant.LocalEndpoint).Port;

        var exception = await Assert.ThrowsAsync<IOException>(() => StartWithoutQuorumAsync(folder, port));

        Assert.StartsWith(
            $"Cannot listen on REDIS_PORT {port}.", exception.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_write_that_misses_its_quorum_has_an_unknown_outcome()
    {
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Settings = new() { ["WRITE_TIMEOUT_MS"] = "3000" } });
        foreach (var follower in (string[])["follower1", "follower2", "follower3"])
        {
            await cluster.PauseReplicationAsync(follower);
        }

        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));

        Assert.StartsWith("-UNKNOWN 2 of 3 followers have acknowledged the write, which may or may not take effect.",
            await client.ExecuteAsync("INCR n"), StringComparison.Ordinal);
        Assert.Equal(":2", await client.ExecuteAsync("WAIT 3 1"));
    }

    [Fact]
    public async Task A_leader_change_closes_connections_after_in_flight_writes_have_replied()
    {
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Settings = new() { ["MIN_DELAY_MS"] = "500", ["MAX_DELAY_MS"] = "500" } });
        using var leader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var follower = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));
        using var subscriber = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower2"));
        Assert.Equal("*3 $9 subscribe $1 a :1", await subscriber.ExecuteAsync("SUBSCRIBE a"));
        Assert.Equal("+OK", await leader.ExecuteAsync("SET a 1"));
        Assert.StartsWith("-READONLY", await follower.ExecuteAsync("SET a 1"), StringComparison.Ordinal);

        using var blocked = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await blocked.SendAsync(RedisClient.Encode("BLPOP l 0"));
        await Eventually.IsTrueAsync(
            "the client to block",
            async () =>
                (await leader.ExecuteAsync("INFO clients")).Contains("blocked_clients:1", StringComparison.Ordinal));
        var lastIndex = await cluster.GetLastIndexAsync();
        await leader.SendAsync(RedisClient.Encode("INCR a"));
        await Eventually.IsTrueAsync(
            "the write to be in the log", async () => await cluster.GetLastIndexAsync() > lastIndex);
        await cluster.StopNodeAsync("leader");

        Assert.Equal(":2", await leader.ReadReplyAsync());
        Assert.Null(await leader.ReadReplyAsync());
        Assert.Matches("^-(READONLY|LOADING|TRYAGAIN)", await blocked.ReadReplyAsync());
        Assert.Null(await blocked.ReadReplyAsync());
        Assert.Null(await follower.ReadReplyAsync());
        var newLeader = await cluster.WaitForLeaderAsync();
        using var next = await RedisClient.ConnectAsync(cluster.GetRedisPort(newLeader.Id));
        Assert.Equal(":3", await next.ExecuteAsync("INCR a"));
        await next.ExecuteAsync("PUBLISH a 3");

        // A pub/sub-only connection survives the leader change, because any node can serve it.
        Assert.Equal("*3 $7 message $1 a $1 3", await subscriber.ReadReplyAsync());

        await cluster.StartNodeAsync("leader");
        Assert.Null(await next.ReadReplyAsync());
    }

    // If the new leader closed these connections, StackExchange.Redis would know two masters, be connected to neither,
    // and send half of its writes to the dead one.
    [Fact]
    public async Task A_new_leader_keeps_the_connections_that_already_know_its_role()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster());
        var leader = cluster.Leader;
        var informedCount = 0;

        // A client learns the new role before the node closes its connections only if it wins a race, so the test
        // repeats the leadership transfer until some client does.
        for (var round = 0; informedCount == 0; round++)
        {
            var next = cluster.Followers[round % 2];
            await Eventually.IsTrueAsync("the follower to know the leader", async () =>
            {
                var status = (await next.Client.FetchAsync("/replication")).Json;
                return status.HasProperty("leader") && status.GetString("leader") == leader.Id;
            });
            var clients = await Task.WhenAll(
                Enumerable.Range(0, 5).Select(_ => RedisClient.ConnectAsync(cluster.GetRedisPort(next.Id))));
            Assert.All(await Task.WhenAll(clients.Select(client => client.ExecuteAsync("PING"))), AssertPong);
            var idle = clients[0];
            var pollers = clients[1..];
            var polling = Task.WhenAll(
                pollers.Select((client, i) => PollUntilLeaderAsync(client, i % 2 == 0 ? "INFO replication" : "ROLE")));

            (await leader.Client.PostAdminAsync($"/admin/handover/{next.Id}")).AssertJson(HttpStatusCode.OK);

            Assert.Null(await idle.ReadReplyAsync());
            var sawLeaderRole = await polling;
            var replies = await Task.WhenAll(
                pollers.Where((_, i) => sawLeaderRole[i]).Select(client => client.ExecuteAsync("PING")));
            Assert.All(replies, AssertPong);
            Array.ForEach(clients, client => client.Dispose());
            leader = next;
            informedCount = replies.Length;
            Assert.True(informedCount > 0 || round < 20, "No client saw the new role before its connection closed.");
        }

        static void AssertPong(string reply) => Assert.Equal("+PONG", reply);

        static async Task<bool> PollUntilLeaderAsync(RedisClient client, string command)
        {
            string reply;
            do
            {
                reply = await client.ExecuteAsync(command);
            }
            while (reply.Contains("slave_read_only", StringComparison.Ordinal)
                || reply.StartsWith("*5 $5 slave", StringComparison.Ordinal));

            return reply.Contains("master", StringComparison.Ordinal);
        }
    }

    private static Task<TestNode> StartWithoutQuorumAsync(TemporaryFolder folder, int redisPort)
    {
        var url = $"http://127.0.0.1:{FreePort.Next()}";
        return TestNode.StartAsync("leader", url, [new("NODES", $"leader={url},follower1=http://127.0.0.1:1"),
            new("DATA_DIR", folder.Path), new("REDIS_PORT", $"{redisPort}")]);
    }
}
