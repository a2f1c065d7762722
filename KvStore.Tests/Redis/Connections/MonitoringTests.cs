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

        var info = await GetInfoAsync(client);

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
    public async Task INFO_counts_an_error_with_a_long_code_as_ERR()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("CONFIG RESETSTAT");
        var longestCode = new string('X', 30);

        await client.ExecuteAsync($"EVAL \"return {{err = '{longestCode} failed'}}\" 0");
        await client.ExecuteAsync($"EVAL \"return {{err = '{longestCode}X failed'}}\" 0");

        var info = await GetInfoAsync(client);
        Assert.Equal("count=1", info.GetValueOrDefault($"errorstat_{longestCode}"));
        Assert.Equal("count=1", info.GetValueOrDefault("errorstat_ERR"));
    }

    [Fact]
    public async Task INFO_tells_rejected_calls_from_failed_ones()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("CONFIG RESETSTAT");

        // The failure of INCR is known only after the later commands have started.
        await client.ExecutePipelineAsync("SET text a", "INCR text", "STRLEN", "ECHO a", "SELECT 99", "NOSUCH");

        var info = await GetInfoAsync(client);
        Assert.Matches("^calls=1,.*,rejected_calls=0,failed_calls=1$", info["cmdstat_incr"]);
        Assert.Matches("^calls=1,.*,rejected_calls=0,failed_calls=1$", info["cmdstat_select"]);
        Assert.Matches("^calls=1,.*,rejected_calls=0,failed_calls=0$", info["cmdstat_echo"]);
        Assert.Equal("calls=0,usec=0,usec_per_call=0.00,rejected_calls=1,failed_calls=0", info["cmdstat_strlen"]);
    }

    [Fact]
    public async Task Each_command_has_a_latency_distribution_until_the_statistics_are_reset()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("CONFIG RESETSTAT");
        await client.ExecutePipelineAsync("ECHO a", "ECHO b", "ECHO c");

        Assert.Matches(
            @"^p50=[1-9]\d*\.000,p99=(\d+\.000),p99\.9=\1$",
            (await GetInfoAsync(client))["latency_percentiles_usec_echo"]);
        Assert.Matches(
            @"^\*2 \$4 echo \*4 \$5 calls :3 \$14 histogram_usec \*\d+ (:\d+ :[12] )*:\d+ :3$",
            await client.ExecuteAsync("LATENCY HISTOGRAM ECHO nosuch lolwut"));
        await client.ExecuteAsync("CONFIG RESETSTAT");
        Assert.Equal("*0", await client.ExecuteAsync("LATENCY HISTOGRAM echo"));
    }

    [Fact]
    public async Task INFO_reports_on_tracked_keys()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var broadcast = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await broadcast.ExecuteAsync("CLIENT TRACKING ON BCAST PREFIX x PREFIX y");
        await client.ExecutePipelineAsync("CLIENT TRACKING ON", "MGET t1 t2 t3");

        var info = await GetInfoAsync(client);

        Assert.Equal(
            ("3", "3", "2"),
            (info["tracking_total_keys"], info["tracking_total_items"], info["tracking_total_prefixes"]));
    }

    [Fact]
    public async Task The_metrics_count_keys_commands_and_clients()
    {
        await using var own = await TestCluster.StartAsync(new() { Size = 2 });
        using var client = await RedisClient.ConnectAsync(own.Leader.RedisPort);
        await client.ExecutePipelineAsync("MSET a 1 b 2", "SELECT 1", "SET c 3", "CONFIG RESETSTAT");

        var metrics = await own.Client.GetStringAsync(new Uri("/metrics", UriKind.Relative), TestRun.Token);

        Assert.Matches(@"\nkvstore_keys(\{.*\})? 3\b", metrics);
        Assert.Matches(@"\nkvstore_redis_commands_total(\{.*\})? 4\b", metrics);
        Assert.Matches(@"\nkvstore_redis_clients(\{.*\})? 1\b", metrics);
    }

    [Fact]
    public async Task A_node_counts_the_reads_that_it_has_served_over_Redis_and_HTTP()
    {
        await using var own = await TestCluster.StartAsync(new() { Size = 2 });
        var follower = own.Followers[0].Client;
        using var client = await RedisClient.ConnectAsync(own.Leader.RedisPort);
        await client.ExecutePipelineAsync("SET a 1", "GET a", "MGET a b", "PING", "CONFIG RESETSTAT");
        (await own.Client.GetKeyAsync("b")).AssertKeyNotFound();
        (await follower.FetchAsync("/keys/a?latest=true")).AssertOk();

        var metrics = await own.Client.GetStringAsync(new Uri("/metrics", UriKind.Relative), TestRun.Token);

        Assert.Matches(@"\nkvstore_client_reads_total(\{.*\})? 3\b", metrics);
        Assert.Equal(3, (await own.Client.GetJsonAsync("/replication")).GetInt64("client_reads"));
        Assert.Equal(1, (await follower.GetJsonAsync("/replication")).GetInt64("client_reads"));
    }

    [Fact]
    public async Task The_slow_log_keeps_as_many_entries_as_configured()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 2");
        await client.ExecutePipelineAsync("ECHO a", "ECHO b", "ECHO c");

        var replies = await client.ExecutePipelineAsync(
            "SLOWLOG LEN", "CONFIG GET slowlog-max-len", "CONFIG SET slowlog-log-slower-than -1 slowlog-max-len 128");

        Assert.Equal([":2", "*2 $15 slowlog-max-len $1 2", "+OK"], replies);
        Assert.Matches("^-ERR", await client.ExecuteAsync("CONFIG SET slowlog-max-len -1"));
    }

    [Fact]
    public async Task The_Lua_time_limit_can_be_set_and_ends_no_script()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));

        var replies = await client.ExecutePipelineAsync(
            "CONFIG SET lua-time-limit 1",
            "CONFIG GET lua-time-limit",
            "EVAL \"for i = 1, 1e6 do end return 1\" 0",
            "CONFIG SET lua-time-limit 5000");

        Assert.Equal(["+OK", "*2 $14 lua-time-limit $1 1", ":1", "+OK"], replies);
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
        var metrics = await cluster.Nodes.Client.GetStringAsync(new Uri("/metrics", UriKind.Relative), TestRun.Token);

        Assert.Contains($"cache_budget:{FlushableCluster.CacheMb << 20}\r\n", info, StringComparison.Ordinal);
        Assert.Matches(
            @"(?s)cache_used:[1-9].*cache_used_memtables:[1-9].*cache_hits:[1-9].*cache_misses:\d.*cache_evictions:\d",
            info);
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

    // The loop makes the script start over on another thread.
    [Theory]
    [InlineData("EVAL", "leader", "")]
    [InlineData("EVAL", "leader", "for i = 1, 1000000 do end")]
    [InlineData("EVAL_RO", "leader", "for i = 1, 1000000 do end")]
    [InlineData("EVAL", "follower1", "")]
    public async Task MONITOR_reports_the_commands_of_a_script_once_and_after_it(string name, string node, string loop)
    {
        using var monitor = await RedisClient.ConnectAsync(cluster.GetRedisPort(node));
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort(node));
        var script = $"redis.call('get', 'a') redis.pcall('nosuch') {loop} redis.call('select', 1)";
        await monitor.ExecuteAsync("MONITOR");

        await client.ExecuteAsync($"{name} \"{script}\" 0");
        await client.ExecuteAsync("ECHO \a\b");

        Assert.Collection(
            await monitor.ReadRepliesAsync(4),
            line => Assert.EndsWith($"] \"{name}\" \"{script}\" \"0\"", line, StringComparison.Ordinal),
            line => Assert.EndsWith(" [0 lua] \"get\" \"a\"", line, StringComparison.Ordinal),
            line => Assert.EndsWith(" [1 lua] \"select\" \"1\"", line, StringComparison.Ordinal),
            line => Assert.EndsWith("] \"ECHO\" \"\\a\\b\"", line, StringComparison.Ordinal));
    }

    [Fact]
    public async Task MONITOR_omits_a_command_of_a_script_that_alone_exceeds_the_limit()
    {
        using var monitor = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await monitor.ExecuteAsync("MONITOR");

        await client.ExecuteAsync(
            "EVAL \"local t = {} for i = 1, 900 do t[i] = string.rep(string.char(1), 500) end "
            + "redis.call('exists', unpack(t))\" 0");

        Assert.EndsWith(" [0 lua] …", (await monitor.ReadRepliesAsync(2))[1], StringComparison.Ordinal);
    }

    [Fact]
    public async Task MONITOR_omits_the_end_of_a_script_with_very_many_commands()
    {
        using var monitor = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await monitor.ExecuteAsync("MONITOR");

        await client.ExecuteAsync("EVAL \"for i = 1, 2000 do redis.call('echo', string.rep('x', 1000)) end\" 0");
        await client.ExecuteAsync("PING");

        var lines = new List<string>();
        while (await monitor.ReadReplyAsync() is { } line && !line.EndsWith("\"PING\"", StringComparison.Ordinal))
        {
            lines.Add(line);
        }

        Assert.InRange(lines.Count, 1_000, 1_100);
        Assert.EndsWith(" [0 lua] …", lines[^1], StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("blpop", "BLPOP never 0")]
    [InlineData("wait", "WAIT 99 0")]
    public async Task A_blocking_command_is_reported_once_when_it_starts(string name, string command)
    {
        using var monitor = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var observer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        var unblock = $"CLIENT UNBLOCK {(await client.ExecuteAsync("CLIENT ID"))[1..]}";
        await observer.ExecuteAsync("CONFIG RESETSTAT");
        await monitor.ExecuteAsync("MONITOR");

        await client.SendAsync(RedisClient.Encode(command));

        Assert.Contains($"\"{name}\"", await monitor.ReadReplyAsync(), StringComparison.OrdinalIgnoreCase);
        await Eventually.IsTrueAsync("the client to wait", async () => await observer.ExecuteAsync(unblock) == ":1");
        Assert.StartsWith("calls=1,", (await GetInfoAsync(observer))[$"cmdstat_{name}"], StringComparison.Ordinal);
        await client.ReadReplyAsync();
        Assert.StartsWith("calls=1,", (await GetInfoAsync(client))[$"cmdstat_{name}"], StringComparison.Ordinal);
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

    private static async Task<Dictionary<string, string>> GetInfoAsync(RedisClient client) =>
        (await client.ExecuteAsync("INFO all"))
            .Split("\r\n")
            .Where(line => line.Contains(':', StringComparison.Ordinal))
            .Select(line => line.Split(':', 2))
            .ToDictionary(line => line[0], line => line[1]);
}
