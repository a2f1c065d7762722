using StackExchange.Redis;

namespace KvStore.Tests.Redis;

/// <summary>Scripts on a cluster.</summary>
[Collection(FlushedCluster.Name)]
public sealed class ScriptConnectionTests(FlushedCluster cluster)
{
    [Fact]
    public async Task What_is_sent_behind_a_long_script_waits_for_it()
    {
        using var client = await RedisClient.ConnectAsync(cluster.PortOf("leader"));
        const string Long = "for i = 1, 2000000 do local x = i end return redis.call('append', KEYS[1], 2)";

        await client.SendAsync(
            ((string[])["SET order 1", $"EVAL \"{Long}\" 1 order", "APPEND order 3", "GET order"])
            .SelectMany(RedisClient.Encode).ToArray());

        Assert.Equal(("+OK", ":2", ":3", "$3 123"),
            (await client.ReadAsync(), await client.ReadAsync(), await client.ReadAsync(), await client.ReadAsync()));
    }

    [Fact]
    public async Task Endless_scripts_hold_up_nobody_else()
    {
        using var endless = await RedisClient.ConnectAsync(cluster.PortOf("leader"));
        using var other = await RedisClient.ConnectAsync(cluster.PortOf("leader"));
        await endless.SendAsync(RedisClient.Encode("EVAL \"while true do end\" 0"));

        for (var i = 0; i < 10; i++)
        {
            Assert.Equal("+OK", await other.AskAsync("SET city Orhei"));
            Assert.Equal("$5 Orhei", await other.AskAsync("EVAL \"return redis.call('get', KEYS[1])\" 1 city"));
        }

        Assert.StartsWith("-ERR the script takes longer", await endless.ReadAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_follower_knows_the_scripts_and_runs_those_that_only_read()
    {
        using var leader = await RedisClient.ConnectAsync(cluster.PortOf("leader"));
        using var follower = await RedisClient.ConnectAsync(cluster.PortOf("follower1"));
        await leader.AskAsync("SET city Soroca");
        var name = (await leader.AskAsync("SCRIPT LOAD \"return redis.call('get', KEYS[1])\"")).Split(' ')[1];
        Assert.Equal(":5", await leader.AskAsync("WAIT 5 60000"));

        Assert.Equal("*1 :1", await follower.AskAsync($"SCRIPT EXISTS {name}"));
        Assert.Equal("$6 Soroca", await follower.AskAsync($"EVALSHA_RO {name} 1 city"));
        Assert.Equal(":2000000", await follower.AskAsync("EVAL_RO \"local n = 0 for i = 1, 2000000 do n = n + 1 end return n\" 0"));
        Assert.StartsWith("-READONLY", await follower.AskAsync($"EVALSHA {name} 1 city"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_follower_knows_the_functions_and_runs_those_that_only_read()
    {
        using var leader = await RedisClient.ConnectAsync(cluster.PortOf("leader"));
        using var follower = await RedisClient.ConnectAsync(cluster.PortOf("follower1"));
        await leader.AskAsync("SET city Soroca");
        await leader.AskAsync("FUNCTION FLUSH"); // FLUSHALL leaves those of other tests.
        Assert.Equal("$5 towns", await leader.AskAsync(
            "FUNCTION LOAD REPLACE \"#!lua name=towns\nredis.register_function{function_name='town', flags={'no-writes'}, "
            + "callback=function(keys) return redis.call('get', keys[1]) end}\""));
        Assert.Equal(":5", await leader.AskAsync("WAIT 5 60000"));

        Assert.Equal("$6 Soroca", await follower.AskAsync("FCALL_RO town 1 city"));
        Assert.StartsWith("*1 *6 $12 library_name $5 towns", await follower.AskAsync("FUNCTION LIST"), StringComparison.Ordinal);
        Assert.StartsWith("-READONLY", await follower.AskAsync("FUNCTION FLUSH"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_transaction_holds_scripts()
    {
        using var client = await RedisClient.ConnectAsync(cluster.PortOf("leader"));
        await client.AskAsync("DEL sum");

        await client.SendAsync(
            ((string[])["MULTI", "INCR sum", "EVAL \"return redis.call('incrby', KEYS[1], ARGV[1])\" 1 sum 5", "EXEC"])
            .SelectMany(RedisClient.Encode).ToArray());

        Assert.Equal(("+OK", "+QUEUED", "+QUEUED", "*2 :1 :6"),
            (await client.ReadAsync(), await client.ReadAsync(), await client.ReadAsync(), await client.ReadAsync()));
    }

    [Fact]
    public async Task What_a_script_publishes_comes_once_its_writes_are_done()
    {
        using var writer = await RedisClient.ConnectAsync(cluster.PortOf("leader"));
        using var reader = await RedisClient.ConnectAsync(cluster.PortOf("leader"));
        using var subscriber = await RedisClient.ConnectAsync(cluster.PortOf("leader"));
        await subscriber.AskAsync("SUBSCRIBE said");
        const string Script = "EVAL \"redis.call('publish', 'said', ARGV[1]) return redis.call('set', KEYS[1], ARGV[1])\" 1 said";

        await writer.SendAsync(
            ((string[])[$"{Script} 1", "MULTI", $"{Script} 2", "EXEC"]).SelectMany(RedisClient.Encode).ToArray());

        Assert.Equal("*3 $7 message $4 said $1 1", await subscriber.ReadAsync());
        Assert.Equal("*3 $7 message $4 said $1 2", await subscriber.ReadAsync());
        Assert.Equal("$1 2", await reader.AskAsync("GET said"));
    }

    [Fact]
    public async Task The_client_of_NET_loads_scripts_again_when_they_were_flushed()
    {
        using var connection = await ConnectionMultiplexer.ConnectAsync($"127.0.0.1:{cluster.PortOf("leader")}");
        using var client = await RedisClient.ConnectAsync(cluster.PortOf("leader"));
        var database = connection.GetDatabase();
        var script = LuaScript.Prepare("return redis.call('set', @key, @value)");

        for (var i = 0; i < 3; i++)
        {
            Assert.Equal("OK", (string?)await database.ScriptEvaluateAsync(script, new { key = (RedisKey)"city", value = $"{i}" }));
            Assert.Equal($"{i}", (string?)await database.StringGetAsync("city"));
            Assert.Equal("+OK", await client.AskAsync("SCRIPT FLUSH"));
        }
    }
}
