namespace KvStore.Tests.Cli;

/// <summary><c>kvstore bigkeys</c> and <c>INFO keysizes</c>, which read the sizes of all keys.</summary>
public sealed class BigKeysCommandTests : IAsyncLifetime
{
    private readonly TestCluster _cluster = new() { Size = 1 };

    public ValueTask InitializeAsync() => _cluster.InitializeAsync();

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task The_largest_keys_of_all_databases_are_listed_with_the_totals()
    {
        using var redis = await RedisClient.ConnectAsync(_cluster.GetRedisPort("leader"));
        await redis.ExecutePipelineAsync(
            "EVAL \"for i = 1, 45000 do redis.call('SET', 'key' .. i, 'v') end\" 0",
            "SETRANGE a\u0001 3000000 x",
            "SETRANGE gone 5000000 x",
            "PEXPIRE gone 1",
            "SELECT 5",
            "EVAL \"for i = 1, 1000 do redis.call('HSET', 'cart', i, i) end\" 0");
        await redis.ExecuteAsync("SELECT 0");
        await Eventually.IsTrueAsync("the expiry", async () => await redis.ExecuteAsync("EXISTS gone") == ":0");

        var table = (await RunAsync("--count", "2")).AssertSuccess().Output;

        Assert.Matches(@"KEY\s+0 +string +2.9 MiB +- +'a\\x01'\s+5 +hash +\S+ KiB +1,000 +'cart'\s+DATABASE", table);
        Assert.Matches(@"KEYS\s+0 +string +\S+ MiB +45,001\s+5 +hash +\S+ KiB +1\s+$", table);
        Assert.Contains("There are no keys.", (await RunAsync("--db", "1")).AssertSuccess().Output);
    }

    [Fact]
    public async Task INFO_keysizes_matches_Redis_and_is_left_out_unless_it_is_named()
    {
        using var redis = await RedisClient.ConnectAsync(_cluster.GetRedisPort("leader"));

        var replies = await redis.ExecutePipelineAsync(
            "SET a \"\"", "SET b x", "SET c xyz", "SETRANGE d 1023 x", "SETRANGE e 3000000 x", "RPUSH l 1 2 3 4 5",
            "SADD s 1", "ZADD z 1 a 2 b", "HSET h a 1 b 2 c 3", "XADD x * a b", "PFADD p a", "SELECT 3", "SET k value",
            "INFO keysizes");

        string[] fromRedis =
        [
            "# Keysizes",
            "db0_distrib_strings_sizes:0=1,1=1,2=1,16=1,1K=1,2M=1",
            "db0_distrib_lists_items:4=1",
            "db0_distrib_sets_items:1=1",
            "db0_distrib_zsets_items:2=1",
            "db0_distrib_hashes_items:2=1",
            "db3_distrib_strings_sizes:4=1",
        ];
        Assert.Contains($" {string.Join("\r\n", fromRedis)}", replies[^1]);
        Assert.DoesNotContain("distrib", await redis.ExecuteAsync("INFO everything"));
        var refused = await redis.ExecutePipelineAsync("MULTI", "SET k other", "INFO keysizes", "EXEC", "GET k");
        Assert.Contains("cannot be read in a transaction", refused[^2]);
        Assert.Equal("$5 value", refused[^1]);
    }

    private Task<CliResult> RunAsync(params string[] arguments) =>
        KvStoreCli.RunAsync(["bigkeys", .. arguments, "--node", _cluster.GetUrl("leader")]);
}
