namespace KvStore.Tests.Redis;

/// <summary>What the connection commands do to a client in each of its states, as observed on Redis 8.10.</summary>
public sealed class ClientStateTests(ProxiedCluster cluster) : IClassFixture<ProxiedCluster>
{
    public static MatrixTheoryData<bool, string> BlockingCommands => new(
        [false, true],
        ["BLPOP none 0", "BLMOVEM none m LEFT LEFT 0", "XREAD BLOCK 0 STREAMS none $", "WAIT 9 0", "WAITAOF 0 9 0"]);

    [Theory]
    [MemberData(nameof(BlockingCommands))]
    public async Task A_blocked_client_that_is_killed_gets_no_reply(bool isProxied, string command)
    {
        using var victim = await cluster.GetServer(isProxied).ConnectRedisAsync();
        var id = await BlockAsync(victim, command);

        Assert.Equal(":1", await cluster.GetServer(isProxied).ExecuteAsync($"CLIENT KILL ID {id}"));

        Assert.Null(await victim.ReadReplyAsync());
    }

    [Theory]
    [InlineData("CLIENT ID", "flags=N", "cmd=client|id", "redir=-1")]
    [InlineData("MONITOR", "flags=O")]
    [InlineData("SUBSCRIBE c", "flags=P")]
    [InlineData("CLIENT NO-TOUCH ON", "flags=T")]
    [InlineData("CLIENT TRACKING ON", "flags=t", "redir=0")]
    [InlineData("CLIENT TRACKING ON BCAST", "flags=tB")]
    public async Task The_list_of_clients_shows_the_state(string command, params string[] fields)
    {
        using var client = await cluster.Nodes.Leader.ConnectRedisAsync();
        var id = (await client.ExecutePipelineAsync("CLIENT ID", command))[0][1..];

        var line = await cluster.Nodes.Leader.ExecuteAsync($"CLIENT LIST ID {id}");

        Assert.Empty(fields.Except(line.Split(' ')));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_monitor_is_a_normal_client_that_cannot_use_keys(bool isProxied)
    {
        var server = cluster.GetServer(isProxied);
        using var monitor = await server.ConnectRedisAsync();
        var id = (await monitor.ExecutePipelineAsync("CLIENT ID", "MONITOR"))[0][1..];

        Assert.Contains("can't interact with the keyspace", await monitor.ExecuteAsync("GET k"));
        Assert.Equal("+PONG", await monitor.ExecuteAsync("PING"));
        Assert.Equal(":0", await server.ExecuteAsync($"CLIENT KILL TYPE pubsub ID {id}"));
        Assert.Equal(":1", await server.ExecuteAsync($"CLIENT KILL TYPE normal ID {id}"));
    }

    [Fact]
    public async Task A_pause_does_not_hold_back_a_subscribers_error()
    {
        using var subscriber = await cluster.Nodes.Leader.ConnectRedisAsync();
        await subscriber.ExecuteAsync("SUBSCRIBE c");
        await cluster.Nodes.Leader.ExecuteAsync("CLIENT PAUSE 3600000 WRITE");
        try
        {
            Assert.StartsWith("-ERR Can't execute 'set'", await subscriber.ExecuteAsync("SET k v"));
        }
        finally
        {
            await cluster.Nodes.Leader.ExecuteAsync("CLIENT UNPAUSE");
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_client_that_waits_for_several_elements_leaves_fewer_to_others(bool isProxied)
    {
        var server = cluster.GetServer(isProxied);
        using var mover = await server.ConnectRedisAsync();
        using var popper = await server.ConnectRedisAsync();
        Assert.Equal("-ERR timeout is negative", await mover.ExecuteAsync("BLMOVEM jobs taken LEFT RIGHT -1"));
        await BlockAsync(mover, "BLMOVEM jobs taken LEFT RIGHT 0 EXACTLY 3 BULK");
        await BlockAsync(popper, "BLPOP jobs 0");

        await server.ExecuteAsync("RPUSH jobs a b");
        Assert.Equal("*2 $4 jobs $1 a", await popper.ReadReplyAsync());
        await server.ExecuteAsync("RPUSH jobs c d");

        Assert.Equal("*3 $1 b $1 c $1 d", await mover.ReadReplyAsync());
        Assert.Equal(":1", await server.ExecuteAsync("DEL jobs taken"));
    }

    [Fact]
    public async Task A_follower_redirects_the_writes_of_a_client_that_can_follow()
    {
        using var redis = await cluster.Nodes.Followers[0].ConnectRedisAsync();
        Assert.StartsWith("-READONLY", await redis.ExecuteAsync("SET k v"));

        Assert.Equal("+OK", await redis.ExecuteAsync("CLIENT CAPA redirect"));

        var leaderPort = cluster.Nodes.GetRedisPort("leader");
        Assert.Equal($"-REDIRECT 127.0.0.1:{leaderPort}", await redis.ExecuteAsync("SET k v"));
        Assert.Equal("$-1", await redis.ExecuteAsync("GET k"));
    }

    // The replies are those of a replica of Valkey 9.1.
    [Fact]
    public async Task A_follower_redirects_scripts_that_declare_writes_and_the_writes_of_a_transaction()
    {
        const string Library = "#!lua name=redirected\nredis.register_function('writer', function() return 1 end) "
            + "redis.register_function{function_name='reader', callback=function() return 1 end, flags={'no-writes'}}";
        Assert.Equal("$10 redirected", await cluster.Nodes.Leader.ExecuteAsync($"FUNCTION LOAD \"{Library}\""));
        using var redis = await cluster.Nodes.Followers[0].ConnectRedisAsync();
        await Eventually.IsTrueAsync("the library", async () => await redis.ExecuteAsync("FCALL writer 0") == ":1");
        var redirect = $"-REDIRECT 127.0.0.1:{cluster.Nodes.GetRedisPort("leader")}";

        Assert.Equal("+OK", await redis.ExecuteAsync("CLIENT CAPA redirect"));

        Assert.Equal(redirect, await redis.ExecuteAsync("FCALL writer 0"));
        Assert.Equal(redirect, await redis.ExecuteAsync("EVAL \"#!lua\nreturn redis.call('set','k',1)\" 0"));
        Assert.Equal(":1", await redis.ExecuteAsync("FCALL reader 0"));
        Assert.Equal(":1", await redis.ExecuteAsync("EVAL \"#!lua flags=no-writes\nreturn 1\" 0"));
        Assert.Equal(":1", await redis.ExecuteAsync("EVAL \"return 1\" 0"));
        Assert.StartsWith("-READONLY", await redis.ExecuteAsync("EVAL \"return redis.call('set','k',1)\" 0"));
        Assert.Equal(
            ["+OK", redirect, "-EXECABORT Transaction discarded because of previous errors."],
            await redis.ExecutePipelineAsync("MULTI", "SET k v", "EXEC"));
    }

    // Returns the client's ID.
    private async Task<string> BlockAsync(RedisClient client, string command)
    {
        var id = (await client.ExecuteAsync("CLIENT ID"))[1..];
        await client.SendPipelineAsync(command);
        await Eventually.IsTrueAsync("the client to block", async () =>
            (await cluster.Nodes.Leader.ExecuteAsync($"CLIENT LIST ID {id}")).Split(' ').Contains("flags=b"));
        return id;
    }
}
