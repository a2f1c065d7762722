namespace KvStore.Tests.Redis;

/// <summary>Tests <c>INFO</c>, <c>MONITOR</c> and the slow log.</summary>
[Collection(FlushableCluster.Name)]
public sealed class MonitoringTests(FlushableCluster cluster)
{
    [Fact]
    public async Task INFO_counts_the_commands_that_were_executed()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        foreach (var command in (string[])[
            "FLUSHALL", "CONFIG RESETSTAT", "SET a 1", "SET b 1 EX 1000000", "GET a", "GET a", "GET none", "INCR a x",
            "LPUSH a 1"])
        {
            await client.ExecuteAsync(command);
        }

        var info = (await client.ExecuteAsync("INFO all"))
            .Split("\r\n")
            .Where(line => line.Contains(':', StringComparison.Ordinal))
            .Select(line => line.Split(':', 2)).ToDictionary(line => line[0], line => line[1]);

        Assert.Matches("^keys=2,expires=1,avg_ttl=(1000000000|99[0-9]{7}),subexpiry=0$", info["db0"]);
        Assert.Equal(("2", "1"), (info["keyspace_hits"], info["keyspace_misses"]));
        Assert.StartsWith("calls=3,usec=", info["cmdstat_get"], StringComparison.Ordinal);
        Assert.Equal(
            ("count=1", "count=1", "2"),
            (info["errorstat_ERR"], info["errorstat_WRONGTYPE"], info["total_error_replies"]));
        Assert.True(long.Parse(info["total_net_input_bytes"]) > 100 && long.Parse(info["total_net_output_bytes"]) > 50);
        Assert.Equal("standalone", info["redis_mode"]);
    }

    [Fact]
    public async Task A_script_can_read_INFO()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));

        var info = await client.ExecuteAsync("EVAL \"return redis.call('INFO', 'replication')\" 0");

        Assert.Contains("role:master", info, StringComparison.Ordinal);
    }

    [Fact]
    public async Task INFO_and_the_metrics_report_on_the_cache()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("SET cached 1");
        await client.ExecuteAsync("GET cached");

        var info = await client.ExecuteAsync("INFO cache");
        var metrics = await cluster.Nodes.Client.GetStringAsync(new Uri("/metrics", UriKind.Relative));

        Assert.Contains($"cache_budget:{FlushableCluster.CacheMb << 20}\r\n", info, StringComparison.Ordinal);
        Assert.Matches(@"(?s)cache_used:[1-9].*cache_hits:[1-9].*cache_misses:\d.*cache_evictions:\d", info);
        Assert.All(
            ["budget_bytes", "used_bytes", "hits_total", "misses_total", "evictions_total"],
            name => Assert.Contains($"\nkvstore_cache_{name}", metrics, StringComparison.Ordinal));
    }

    [Fact]
    public void TIME_advances_while_a_script_runs()
    {
        using var store = new CommandHarness();

        Assert.Equal(
            ":1",
            store.Run(
                "EVAL",
                "local start = redis.call('TIME')[2] while redis.call('TIME')[2] == start do end return 1",
                "0"));
    }

    [Fact]
    public async Task MONITOR_reports_other_clients_commands_except_those_with_passwords()
    {
        using var monitor = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        Assert.Equal("+OK", await monitor.ExecuteAsync("MONITOR"));

        await client.ExecuteAsync("AUTH default secret");
        await client.ExecuteAsync("SET a \"two words\"");

        Assert.Matches(
            "^\\+[0-9]+\\.[0-9]{6} \\[0 127\\.0\\.0\\.1:[0-9]+\\] \"SET\" \"a\" \"two words\"$",
            await monitor.ReadReplyAsync());
    }

    [Fact]
    public async Task The_slow_log_records_commands_above_the_threshold()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("CONFIG SET slowlog-log-slower-than 0");
        await client.ExecuteAsync("SLOWLOG RESET");
        await client.ExecuteAsync("GET slow");
        await client.ExecuteAsync("CONFIG SET slowlog-log-slower-than -1");

        Assert.Matches(
            "\\*2 \\$3 GET \\$4 slow \\$[0-9]+ 127\\.0\\.0\\.1:[0-9]+ \\$0", await client.ExecuteAsync("SLOWLOG GET"));
        await client.ExecuteAsync("SLOWLOG RESET");
        await client.ExecuteAsync("GET slow");
        Assert.Equal(":0", await client.ExecuteAsync("SLOWLOG LEN"));
    }
}
