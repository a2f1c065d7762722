using System.Net;

namespace KvStore.Tests.Redis;

/// <summary>Tests limits and eviction as clients see them. The errors' first sentences are Redis 8.8's.</summary>
public sealed class EvictionTests : IAsyncLifetime
{
    private const string OutOfMemory = "-OOM command not allowed when used memory > 'maxmemory'.";

    private static readonly string Value = new('v', 1_000);

    private readonly TestCluster _cluster = new()
    {
        Size = 3,
        Settings = { ["MAXMEMORY_DB1"] = "20kb", ["MAXMEMORY_POLICY_DB1"] = "allkeys-lru", ["ALLOW_FLUSH"] = "true" },
    };

    private RedisClient _client = null!;

    public async ValueTask InitializeAsync()
    {
        await _cluster.InitializeAsync();
        _client = await ConnectAsync("leader");
    }

    public ValueTask DisposeAsync()
    {
        _client.Dispose();
        return _cluster.DisposeAsync();
    }

    [Fact]
    public async Task Only_the_database_with_a_policy_evicts_also_after_a_failover()
    {
        await FillAsync(_client, "job", count: 50);
        await ExecuteEachAsync("CONFIG SET maxmemory-db2 10kb maxmemory-policy-db2 allkeys-lfu");
        Assert.Contains("maxmemory_policy:noeviction", await _client.ExecuteAsync("INFO memory"));
        await _cluster.StopNodeAsync("leader");
        using var client = await ConnectAsync((await _cluster.WaitForLeaderAsync()).Id);
        await Eventually.IsTrueAsync("a write", async () => await client.ExecuteAsync("SET job0 done") == "+OK");

        await client.ExecuteAsync("SELECT 2");
        await FillAsync(client, "page", count: 50);

        await Eventually.IsTrueAsync("eviction", async () => await client.ExecuteAsync("DBSIZE") == ":9");
        var info = await client.ExecuteAsync("INFO");
        Assert.Matches(@"(?s)used_memory:9\d{3}\b.*maxmemory:10240\b.*policy:allkeys-lfu.*evicted_keys:41\b", info);
        Assert.Matches(@"size_db2:bytes=9\d{3},maxmemory=10240,policy=allkeys-lfu,shared=0(?s:.*)db0:keys=50,", info);
    }

    [Fact]
    public async Task Redis_s_parameters_apply_to_the_sum_of_the_databases_without_a_setting()
    {
        await _client.ExecuteAsync("CONFIG SET maxmemory 15KB maxmemory-policy ALLKEYS-LRU");
        await FillAsync(_client, "old", count: 10);
        await _client.ExecuteAsync("SELECT 5");
        await FillAsync(_client, "new", count: 10);

        await Eventually.IsTrueAsync("eviction", async () =>
            (await _client.ExecuteAsync("INFO keyspace")).Contains("db0:keys=4,", StringComparison.Ordinal));
        Assert.Equal(":10", await _client.ExecuteAsync("DBSIZE"));
        Assert.Equal(
            "*4 $9 maxmemory $5 15360 $13 maxmemory-db1 $5 20480",
            await _client.ExecuteAsync("CONFIG GET maxmemory maxmemory-db*"));
    }

    [Fact]
    public async Task An_eviction_is_an_event_an_invalidation_and_the_end_of_a_WATCH()
    {
        using var subscriber = await ConnectAsync("follower1");
        using var watcher = await ConnectAsync("leader");
        await subscriber.ExecuteAsync("PSUBSCRIBE __keyevent@*");
        await _client.ExecutePipelineAsync("CONFIG SET notify-keyspace-events Ee", "SELECT 1", "HSET victim f v");
        await watcher.ExecutePipelineAsync(
            "HELLO 3", "SELECT 1", "CLIENT TRACKING ON", "EXISTS victim", "WATCH victim");

        await FillAsync(_client, "page", count: 30);

        Assert.Equal("evicted victim@1", await KeyspaceEventTables.ReadMessageAsync(subscriber));
        Assert.Equal(">2 $10 invalidate *1 $6 victim", await watcher.ReadReplyAsync());
        Assert.Equal("_", (await watcher.ExecutePipelineAsync("MULTI", "SET a 1", "EXEC"))[^1]);
    }

    [Fact]
    public async Task A_key_that_is_larger_than_the_limit_is_refused_and_evicts_nothing()
    {
        await _client.ExecuteAsync("SELECT 1");
        await FillAsync(_client, "page", count: 10);
        var large = new string('v', 30_000);

        Assert.StartsWith($"{OutOfMemory} A key of", await _client.ExecuteAsync($"SET large {large}"));
        Assert.Contains("maxmemory-db1, which is 20480 bytes", await _client.ExecuteAsync($"RPUSH list {large}"));
        var moved = await _client.ExecutePipelineAsync("SELECT 0", $"SET large {large}", "MOVE large 1", "SELECT 1");

        Assert.StartsWith(OutOfMemory, moved[2]);
        Assert.Equal(":10", await _client.ExecuteAsync("DBSIZE"));
        var response = await _cluster.Client.PostAsync("/keys?db=1", new { key = "large", value = large });
        Assert.Equal(HttpStatusCode.InsufficientStorage, response.Status);
    }

    [Theory]
    [InlineData("noeviction")]
    [InlineData("volatile-lru")]
    [InlineData("volatile-ttl")]
    public async Task Without_a_candidate_a_write_gets_OOM_and_field_TTLs_make_none(string policy)
    {
        await _client.ExecutePipelineAsync("HSET hash f v", "HEXPIRE hash 1000 FIELDS 1 f");
        await FillAsync(_client, "job", count: 5);
        await _client.ExecuteAsync($"CONFIG SET maxmemory 4kb maxmemory-policy {policy}");

        Assert.StartsWith($"{OutOfMemory} No key can be evicted", await _client.ExecuteAsync("SET a 1 EX 100"));

        Assert.Equal([":6", ":2", "+OK"], await _client.ExecutePipelineAsync("DBSIZE", "DEL job0 job1", "SET a 1"));
    }

    [Fact]
    public async Task A_script_with_allow_oom_exceeds_the_limit_only_a_little()
    {
        const string Script = "EVAL \"#!lua flags=allow-oom\nreturn redis.call('SET', KEYS[1], ARGV[1])\" 1";
        await _client.ExecuteAsync("CONFIG SET maxmemory 200kb maxmemory-policy noeviction");
        var replies = await _client.ExecutePipelineAsync([.. Enumerable.Range(0, 250).Select(i => $"SET {i} {Value}")]);
        Assert.StartsWith(OutOfMemory, replies[^1]);

        replies = await _client.ExecutePipelineAsync([.. Enumerable.Range(0, 6).Select(i => $"{Script} k{i} {Value}")]);

        Assert.Equal("+OK", replies[0]);
        Assert.StartsWith(OutOfMemory, replies[^1]);
    }

    [Fact]
    public async Task Nothing_is_evicted_in_the_middle_of_a_script()
    {
        await _client.ExecuteAsync("SELECT 1");
        const string Script = "for i = 1, 100 do redis.call('SET', i, ARGV[1]) end return redis.call('DBSIZE')";

        Assert.Equal(":100", await _client.ExecuteAsync($"EVAL \"{Script}\" 0 {Value}"));

        await Eventually.IsTrueAsync("eviction", async () => await _client.ExecuteAsync("DBSIZE") == ":19");
    }

    [Fact]
    public async Task Only_commands_that_use_a_value_count_toward_its_frequency()
    {
        await ExecuteEachAsync("CONFIG SET maxmemory-policy allkeys-lfu", "SET k v");
        await ExecuteEachAsync("EXISTS k", "TYPE k", "TTL k", "MEMORY USAGE k", "CLIENT NO-TOUCH ON", "GET k");
        (await _cluster.Client.FetchAsync("/admin/data/value?key_base64=aw")).AssertOk();
        Assert.Equal(":0", await _client.ExecuteAsync("OBJECT FREQ k"));

        // A transaction has one time, so no minute can begin within it and halve the count.
        var lastIndex = (await _cluster.Client.FetchAsync("/replication")).Json.GetInt64("last_index");
        await ExecuteEachAsync("CLIENT NO-TOUCH OFF");
        var replies = await _client.ExecutePipelineAsync(
            "MULTI", "TOUCH k", "GET k", "MGET k", "STRLEN k", "GETEX k", "OBJECT FREQ k", "EXEC");
        Assert.EndsWith(" :5", replies[^1]);
        Assert.Equal(lastIndex, (await _cluster.Client.FetchAsync("/replication")).Json.GetInt64("last_index"));
    }

    [Fact]
    public async Task An_invalid_value_lists_the_valid_ones_and_changes_nothing()
    {
        using var follower = await ConnectAsync("follower1");
        var before = await _client.ExecuteAsync("CONFIG GET maxmemory*");

        Assert.Equal(
            "-ERR CONFIG SET failed (possibly related to argument 'maxmemory-policy') - argument(s) must be one of the "
            + "following: volatile-lru, volatile-lfu, volatile-random, volatile-ttl, volatile-lrm, allkeys-lru, "
            + "allkeys-lfu, allkeys-random, allkeys-lrm, noeviction",
            await _client.ExecuteAsync("CONFIG SET maxmemory 1mb maxmemory-policy lru"));
        foreach (var size in new[] { "-1", "1.5gb", "gb", "1mib", "\"\"", "99999999999gb", "\"1 mb\"" })
        {
            Assert.Contains("must be a memory value", await _client.ExecuteAsync($"CONFIG SET maxmemory-db1 {size}"));
        }

        Assert.StartsWith("-ERR Unknown option", await _client.ExecuteAsync("CONFIG SET maxmemory-db16 1mb"));
        Assert.StartsWith("-READONLY", await follower.ExecuteAsync("CONFIG SET maxmemory 1mb"));
        Assert.Equal("+OK", await follower.ExecuteAsync("CONFIG SET maxmemory-policy noeviction"));
        Assert.Equal(before, await _client.ExecuteAsync("CONFIG GET maxmemory*"));
    }

    [Fact]
    public async Task A_setting_stays_with_its_database_and_default_returns_to_the_environment()
    {
        await ExecuteEachAsync("CONFIG SET maxmemory-db1 1m", "SET k v", "SWAPDB 0 1", "FLUSHALL");
        Assert.EndsWith(" 1000000", await _client.ExecuteAsync("CONFIG GET maxmemory-db1"));

        await _client.ExecuteAsync("CONFIG SET maxmemory-db1 default");

        Assert.EndsWith(" 20480", await _client.ExecuteAsync("CONFIG GET maxmemory-db1"));
    }

    private static async Task FillAsync(RedisClient client, string prefix, int count)
    {
        for (var i = 0; i < count; i++)
        {
            Assert.Equal("+OK", await client.ExecuteAsync($"SET {prefix}{i} {Value}"));
        }
    }

    private async Task ExecuteEachAsync(params string[] commands)
    {
        foreach (var command in commands)
        {
            Assert.DoesNotMatch("^-", await _client.ExecuteAsync(command));
        }
    }

    private Task<RedisClient> ConnectAsync(string nodeId) => RedisClient.ConnectAsync(_cluster.GetRedisPort(nodeId));
}
