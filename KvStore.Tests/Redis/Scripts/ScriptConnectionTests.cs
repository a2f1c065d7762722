using StackExchange.Redis;

namespace KvStore.Tests.Redis;

/// <summary>Scripts and functions over real connections to a cluster.</summary>
[Collection(FlushableCluster.Name)]
public sealed class ScriptConnectionTests(FlushableCluster cluster)
{
    [Fact]
    public async Task Commands_pipelined_after_a_slow_script_run_in_order()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        const string SlowScript = "for i = 1, 2000000 do local x = i end return redis.call('append', KEYS[1], 2)";

        await SendPipelineAsync(client, "SET order 1", $"EVAL \"{SlowScript}\" 1 order", "APPEND order 3", "GET order");

        await AssertRepliesAsync(client, "+OK", ":2", ":3", "$3 123");
    }

    [Fact]
    public async Task An_infinite_loop_does_not_block_other_clients()
    {
        using var looping = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var other = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        var id = (await looping.ExecuteAsync("CLIENT ID"))[1..];
        await looping.SendAsync(RedisClient.Encode("EVAL \"while true do end\" 0"));

        for (var i = 0; i < 10; i++)
        {
            Assert.Equal("+OK", await other.ExecuteAsync("SET city Orhei"));
            Assert.Equal("$5 Orhei", await other.ExecuteAsync("EVAL \"return redis.call('get', KEYS[1])\" 1 city"));
        }

        Assert.Equal(":1", await other.ExecuteAsync($"CLIENT KILL ID {id}"));
        Assert.StartsWith("-ERR The client was killed", await looping.ReadReplyAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Scripts_are_replicated_and_a_follower_runs_them_read_only()
    {
        using var leader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var follower = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));
        await leader.ExecuteAsync("SET city Soroca");
        var sha1 = (await leader.ExecuteAsync("SCRIPT LOAD \"return redis.call('get', KEYS[1])\"")).Split(' ')[1];
        Assert.Equal(":5", await leader.ExecuteAsync("WAIT 5 60000"));

        Assert.Equal("*1 :1", await follower.ExecuteAsync($"SCRIPT EXISTS {sha1}"));
        Assert.Equal("$6 Soroca", await follower.ExecuteAsync($"EVALSHA_RO {sha1} 1 city"));
        Assert.Equal(
            ":2000000",
            await follower.ExecuteAsync("EVAL_RO \"local n = 0 for i = 1, 2000000 do n = n + 1 end return n\" 0"));
        Assert.Equal("$6 Soroca", await follower.ExecuteAsync($"EVALSHA {sha1} 1 city"));
    }

    [Fact]
    public async Task A_follower_loads_and_runs_scripts_until_they_write()
    {
        using var follower = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));
        const string Script = "if ARGV[1] then redis.pcall('del', 'k') end return 'on a follower'";
        const string Evaluated = "return 'evaluated on a follower'";
        var evaluatedSha1 = Scripting.RedisLibrary.ComputeSha1(Encoding.ASCII.GetBytes(Evaluated));

        var sha1 = (await follower.ExecuteAsync($"SCRIPT LOAD \"{Script}\"")).Split(' ')[1];

        Assert.Equal("*1 :1", await follower.ExecuteAsync($"SCRIPT EXISTS {sha1}"));
        Assert.Equal("$13 on a follower", await follower.ExecuteAsync($"EVALSHA {sha1} 0"));
        Assert.StartsWith("-READONLY", await follower.ExecuteAsync($"EVALSHA {sha1} 0 w"), StringComparison.Ordinal);
        Assert.Equal(
            await follower.ExecuteAsync($"EVAL \"{Evaluated}\" 0"),
            await follower.ExecuteAsync($"EVALSHA {evaluatedSha1} 0"));
        await SendPipelineAsync(follower, "MULTI", $"EVALSHA {sha1} 0", "EXEC", "MULTI", $"EVALSHA {sha1} 0 w", "EXEC");
        await AssertRepliesAsync(follower, "+OK", "+QUEUED", "*1 $13 on a follower", "+OK", "+QUEUED");
        Assert.StartsWith("-READONLY", await follower.ReadReplyAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task PUBLISH_in_a_script_returns_the_number_of_subscriptions()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var subscriber = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await subscriber.ExecuteAsync("SUBSCRIBE counted");
        await subscriber.ExecuteAsync("PSUBSCRIBE count*");

        Assert.Equal(":2", await client.ExecuteAsync("EVAL \"return redis.call('publish', 'counted', 'm')\" 0"));
    }

    [Fact]
    public async Task Functions_are_replicated_and_a_follower_runs_them_read_only()
    {
        using var leader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var follower = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));
        await leader.ExecuteAsync("SET city Soroca");
        await leader.ExecuteAsync("FUNCTION FLUSH"); // FLUSHALL does not remove the libraries of other tests.
        const string Library = "#!lua name=towns\nredis.register_function{function_name='town', flags={'no-writes'}, "
            + "callback=function(keys) return redis.call('get', keys[1]) end}";
        Assert.Equal("$5 towns", await leader.ExecuteAsync($"FUNCTION LOAD REPLACE \"{Library}\""));
        Assert.Equal(":5", await leader.ExecuteAsync("WAIT 5 60000"));

        Assert.Equal("$6 Soroca", await follower.ExecuteAsync("FCALL_RO town 1 city"));
        Assert.Equal("$6 Soroca", await follower.ExecuteAsync("FCALL town 1 city"));
        Assert.StartsWith(
            "*1 *6 $12 library_name $5 towns", await follower.ExecuteAsync("FUNCTION LIST"), StringComparison.Ordinal);
        Assert.StartsWith("-READONLY", await follower.ExecuteAsync("FUNCTION FLUSH"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_script_can_run_inside_MULTI()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("DEL sum");

        await SendPipelineAsync(
            client, "MULTI", "INCR sum", "EVAL \"return redis.call('incrby', KEYS[1], ARGV[1])\" 1 sum 5", "EXEC");

        await AssertRepliesAsync(client, "+OK", "+QUEUED", "+QUEUED", "*2 :1 :6");
    }

    [Fact]
    public async Task Messages_published_by_a_script_are_delivered_after_its_writes()
    {
        using var writer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var reader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var subscriber = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await subscriber.ExecuteAsync("SUBSCRIBE news");
        const string Eval =
            "EVAL \"redis.call('publish', 'news', ARGV[1]) return redis.call('set', KEYS[1], ARGV[1])\" 1 news";

        await SendPipelineAsync(writer, $"{Eval} 1", "MULTI", $"{Eval} 2", "EXEC");

        await AssertRepliesAsync(subscriber, "*3 $7 message $4 news $1 1", "*3 $7 message $4 news $1 2");
        Assert.Equal("$1 2", await reader.ExecuteAsync("GET news"));
    }

    [Fact]
    public async Task StackExchange_Redis_reloads_a_script_after_SCRIPT_FLUSH()
    {
        var options = new ConfigurationOptions
        {
            EndPoints = { { "127.0.0.1", cluster.GetRedisPort("leader") } },
            ConnectTimeout = 60_000,
            SyncTimeout = 60_000,
        };
        using var connection = await ConnectionMultiplexer.ConnectAsync(options);
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        var database = connection.GetDatabase();
        var script = LuaScript.Prepare("return redis.call('set', @key, @value)");

        for (var i = 0; i < 3; i++)
        {
            Assert.Equal(
                "OK",
                (string?)await database.ScriptEvaluateAsync(script, new { key = (RedisKey)"city", value = $"{i}" }));
            Assert.Equal($"{i}", (string?)await database.StringGetAsync("city"));
            Assert.Equal("+OK", await client.ExecuteAsync("SCRIPT FLUSH"));
        }
    }

    private static Task SendPipelineAsync(RedisClient client, params string[] commands) =>
        client.SendAsync(commands.SelectMany(RedisClient.Encode).ToArray());

    private static async Task AssertRepliesAsync(RedisClient client, params string[] expectedReplies)
    {
        foreach (var expected in expectedReplies)
        {
            Assert.Equal(expected, await client.ReadReplyAsync());
        }
    }
}
