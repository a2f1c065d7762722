using StackExchange.Redis;

namespace KvStore.Tests.Redis;

/// <summary>Scripts on a cluster.</summary>
[Collection(FlushableCluster.Name)]
public sealed class ScriptConnectionTests(FlushableCluster cluster)
{
    [Fact]
    public async Task Commands_pipelined_after_a_slow_script_run_in_order()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        const string Long = "for i = 1, 2000000 do local x = i end return redis.call('append', KEYS[1], 2)";

        await client.SendAsync(
            ((string[])["SET order 1", $"EVAL \"{Long}\" 1 order", "APPEND order 3", "GET order"])
            .SelectMany(RedisClient.Encode).ToArray());

        Assert.Equal(("+OK", ":2", ":3", "$3 123"),
            (await client.ReadReplyAsync(),
                await client.ReadReplyAsync(),
                await client.ReadReplyAsync(),
                await client.ReadReplyAsync()));
    }

    [Fact]
    public async Task An_infinite_loop_does_not_block_other_clients()
    {
        using var endless = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var other = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await endless.SendAsync(RedisClient.Encode("EVAL \"while true do end\" 0"));

        for (var i = 0; i < 10; i++)
        {
            Assert.Equal("+OK", await other.ExecuteAsync("SET city Orhei"));
            Assert.Equal("$5 Orhei", await other.ExecuteAsync("EVAL \"return redis.call('get', KEYS[1])\" 1 city"));
        }

        Assert.StartsWith("-ERR the script takes longer", await endless.ReadReplyAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Scripts_are_replicated_and_a_follower_runs_them_read_only()
    {
        using var leader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var follower = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));
        await leader.ExecuteAsync("SET city Soroca");
        var name = (await leader.ExecuteAsync("SCRIPT LOAD \"return redis.call('get', KEYS[1])\"")).Split(' ')[1];
        Assert.Equal(":5", await leader.ExecuteAsync("WAIT 5 60000"));

        Assert.Equal("*1 :1", await follower.ExecuteAsync($"SCRIPT EXISTS {name}"));
        Assert.Equal("$6 Soroca", await follower.ExecuteAsync($"EVALSHA_RO {name} 1 city"));
        Assert.Equal(
            ":2000000",
            await follower.ExecuteAsync("EVAL_RO \"local n = 0 for i = 1, 2000000 do n = n + 1 end return n\" 0"));
        Assert.StartsWith("-READONLY", await follower.ExecuteAsync($"EVALSHA {name} 1 city"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Functions_are_replicated_and_a_follower_runs_them_read_only()
    {
        using var leader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var follower = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));
        await leader.ExecuteAsync("SET city Soroca");
        await leader.ExecuteAsync("FUNCTION FLUSH"); // FLUSHALL leaves those of other tests.
        Assert.Equal("$5 towns", await leader.ExecuteAsync(
            "FUNCTION LOAD REPLACE \"#!lua name=towns\nredis.register_function{function_name='town', flags={'no-writes'}, "
            + "callback=function(keys) return redis.call('get', keys[1]) end}\""));
        Assert.Equal(":5", await leader.ExecuteAsync("WAIT 5 60000"));

        Assert.Equal("$6 Soroca", await follower.ExecuteAsync("FCALL_RO town 1 city"));
        Assert.StartsWith(
            "*1 *6 $12 library_name $5 towns", await follower.ExecuteAsync("FUNCTION LIST"), StringComparison.Ordinal);
        Assert.StartsWith("-READONLY", await follower.ExecuteAsync("FUNCTION FLUSH"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_script_can_run_inside_MULTI()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("DEL sum");

        await client.SendAsync(
            ((string[])["MULTI", "INCR sum", "EVAL \"return redis.call('incrby', KEYS[1], ARGV[1])\" 1 sum 5", "EXEC"])
            .SelectMany(RedisClient.Encode).ToArray());

        Assert.Equal(("+OK", "+QUEUED", "+QUEUED", "*2 :1 :6"),
            (await client.ReadReplyAsync(),
                await client.ReadReplyAsync(),
                await client.ReadReplyAsync(),
                await client.ReadReplyAsync()));
    }

    [Fact]
    public async Task Messages_published_by_a_script_are_delivered_after_its_writes()
    {
        using var writer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var reader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var subscriber = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await subscriber.ExecuteAsync("SUBSCRIBE said");
        const string Script =
            "EVAL \"redis.call('publish', 'said', ARGV[1]) return redis.call('set', KEYS[1], ARGV[1])\" 1 said";

        await writer.SendAsync(
            ((string[])[$"{Script} 1", "MULTI", $"{Script} 2", "EXEC"]).SelectMany(RedisClient.Encode).ToArray());

        Assert.Equal("*3 $7 message $4 said $1 1", await subscriber.ReadReplyAsync());
        Assert.Equal("*3 $7 message $4 said $1 2", await subscriber.ReadReplyAsync());
        Assert.Equal("$1 2", await reader.ExecuteAsync("GET said"));
    }

    [Fact]
    public async Task StackExchange_Redis_reloads_a_script_after_SCRIPT_FLUSH()
    {
        using var connection = await ConnectionMultiplexer.ConnectAsync($"127.0.0.1:{cluster.GetRedisPort("leader")}");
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
}
