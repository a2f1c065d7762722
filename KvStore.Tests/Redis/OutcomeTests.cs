using System.Net;
using System.Net.Sockets;
using KvStore.Tests.Api;
using KvStore.Tests.Storage;

namespace KvStore.Tests.Redis;

/// <summary>What Redis clients are told when a write is no plain success, and when nodes come and go.</summary>
public sealed class OutcomeTests
{
    [Fact]
    public async Task A_node_alone_reads_refuses_writes_and_wants_its_password()
    {
        using var folder = new TemporaryFolder();
        var port = FreePort.Next();
        await using var node =
            await StartAloneAsync(folder, port, new KeyValuePair<string, string>("REDIS_PASSWORD", "secret"));
        using var client = await RedisClient.ConnectAsync(port);

        Assert.Equal("-NOAUTH Authentication required.", await client.ExecuteAsync("GET a"));
        using (var greedy = await RedisClient.ConnectAsync(port))
        {
            Assert.Equal(
                "-ERR Protocol error: unauthenticated bulk length",
                await greedy.ExecuteAsync($"SET a {new string('x', 20_000)}"));
        }

        Assert.StartsWith(
            "-NOAUTH HELLO must be called", await client.ExecuteAsync("HELLO 3"), StringComparison.Ordinal);
        Assert.StartsWith("-WRONGPASS", await client.ExecuteAsync("AUTH wrong"), StringComparison.Ordinal);
        Assert.StartsWith("%7", await client.ExecuteAsync("HELLO 3 AUTH default secret"), StringComparison.Ordinal);
        Assert.Equal("_", await client.ExecuteAsync("GET a"));
        Assert.StartsWith("-LOADING Nobody leads", await client.ExecuteAsync("SET a 1"), StringComparison.Ordinal);
        Assert.StartsWith(
            "-ERR FLUSHALL deletes every key on every node",
            await client.ExecuteAsync("FLUSHALL"),
            StringComparison.Ordinal);
        Assert.Equal("+RESET", await client.ExecuteAsync("RESET"));
        Assert.Equal("-NOAUTH Authentication required.", await client.ExecuteAsync("GET a"));
        Assert.Equal("+OK", await client.ExecuteAsync("AUTH secret"));
    }

    [Fact]
    public async Task A_port_that_is_taken_is_named_and_the_node_does_not_start()
    {
        using var folder = new TemporaryFolder();
        using var taken = new TcpListener(IPAddress.Loopback, 0);
        taken.Start();
        var port = ((IPEndPoint)taken.LocalEndpoint).Port;

        var refusal = await Assert.ThrowsAsync<IOException>(() => StartAloneAsync(folder, port));

        Assert.StartsWith(
            $"REDIS_PORT is {port}, and the node cannot listen there.", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_write_without_its_quorum_is_unknown()
    {
        var guarded = new SecuredCluster();
        await guarded.InitializeAsync();
        try
        {
            foreach (var follower in (string[])["follower1", "follower2", "follower3"])
            {
                await guarded.PauseAsync(follower);
            }

            using var client = await RedisClient.ConnectAsync(guarded.Cluster.GetRedisPort("leader"));

            Assert.StartsWith("-UNKNOWN 2 of 3 followers have confirmed the write, which may stay or vanish.",
                await client.ExecuteAsync("INCR n"), StringComparison.Ordinal);
            Assert.Equal(":2", await client.ExecuteAsync("WAIT 3 1"));
        }
        finally
        {
            await guarded.DisposeAsync();
        }
    }

    [Fact]
    public async Task Every_node_ends_its_connections_when_another_leads_and_open_writes_are_answered_first()
    {
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Settings = new() { ["MIN_DELAY_MS"] = "500", ["MAX_DELAY_MS"] = "500" } });
        using var leader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var follower = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));
        using var subscriber = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower2"));
        Assert.Equal("*3 $9 subscribe $1 a :1", await subscriber.ExecuteAsync("SUBSCRIBE a"));
        Assert.Equal("+OK", await leader.ExecuteAsync("SET a 1"));
        Assert.StartsWith("-READONLY", await follower.ExecuteAsync("SET a 1"), StringComparison.Ordinal);

        using var waiting = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await waiting.SendAsync(RedisClient.Encode("BLPOP l 0"));
        await Eventually.IsTrueAsync(
            "it waits",
            async () =>
                (await leader.ExecuteAsync("INFO clients")).Contains("blocked_clients:1", StringComparison.Ordinal));
        await leader.SendAsync(RedisClient.Encode("INCR a"));
        await Eventually.IsTrueAsync("the write is under way", async () => await cluster.GetLastIndexAsync() > 2);
        await cluster.StopNodeAsync("leader");

        Assert.Equal(":2", await leader.ReadReplyAsync());
        Assert.Null(await leader.ReadReplyAsync());
        Assert.Matches("^-(READONLY|LOADING|TRYAGAIN)", await waiting.ReadReplyAsync());
        Assert.Null(await waiting.ReadReplyAsync());
        Assert.Null(await follower.ReadReplyAsync());
        var acting = (await cluster.WaitForLeaderAsync())!;
        using var next = await RedisClient.ConnectAsync(cluster.GetRedisPort(acting.Id));
        Assert.Equal(":3", await next.ExecuteAsync("INCR a"));
        await next.ExecuteAsync("PUBLISH a 3");
        // To who only listens, all nodes are equal.
        Assert.Equal("*3 $7 message $1 a $1 3", await subscriber.ReadReplyAsync());

        await cluster.StartNodeAsync("leader");
        Assert.Null(await next.ReadReplyAsync());
    }

    // Else StackExchange.Redis knows two leaders and reaches neither, and hands every other write to the dead one.
    [Fact]
    public async Task A_new_leader_keeps_the_clients_whom_it_has_told_that_it_leads()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster());
        var leader = cluster.Leader;
        var told = 0;

        // Whether somebody is told before the node ends its connections is up to the moment.
        for (var round = 0; told == 0; round++)
        {
            var next = cluster.Followers[round % 2];
            await Eventually.IsTrueAsync("it knows who leads", async () =>
                (await next.Client.FetchAsync("/replication")).Json is var says
                && says.HasProperty("leader")
                && says.GetString("leader") == leader.Id);
            var clients = await Task.WhenAll(
                Enumerable.Range(0, 5).Select(_ => RedisClient.ConnectAsync(cluster.GetRedisPort(next.Id))));
            Assert.All(await Task.WhenAll(clients.Select(client => client.ExecuteAsync("PING"))), Pong);
            var silent = clients[0];
            var curious = clients[1..];
            var learning = Task.WhenAll(
                curious.Select((client, i) => LearnsAsync(client, i % 2 == 0 ? "INFO replication" : "ROLE")));

            (await leader.Client.PostAdminAsync($"/admin/handover/{next.Id}")).AssertJson(HttpStatusCode.OK);

            Assert.Null(await silent.ReadReplyAsync());
            var replies = await Task.WhenAll(
                curious.Zip(await learning).Where(it => it.Second).Select(it => it.First.ExecuteAsync("PING")));
            Assert.All(replies, Pong);
            Array.ForEach(clients, client => client.Dispose());
            leader = next;
            told = replies.Length;
            Assert.True(told > 0 || round < 20, "Nobody is ever told.");
        }

        static void Pong(string reply) => Assert.Equal("+PONG", reply);

        static async Task<bool> LearnsAsync(RedisClient client, string question)
        {
            string reply;
            do
            {
                reply = await client.ExecuteAsync(question);
            }
            while (reply.Contains("slave_read_only", StringComparison.Ordinal)
                || reply.StartsWith("*5 $5 slave", StringComparison.Ordinal));

            return reply.Contains("master", StringComparison.Ordinal);
        }
    }

    private static Task<TestNode> StartAloneAsync(
        TemporaryFolder folder, int redisPort, params IEnumerable<KeyValuePair<string, string>> settings)
    {
        var url = $"http://127.0.0.1:{FreePort.Next()}";
        return TestNode.StartAsync("leader", url, [new("NODES", $"leader={url},follower1=http://127.0.0.1:1"),
            new("DATA_DIR", folder.Path), new("REDIS_PORT", $"{redisPort}"), .. settings]);
    }
}
