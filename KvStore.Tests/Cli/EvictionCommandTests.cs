using System.Net;

namespace KvStore.Tests.Cli;

/// <summary><c>kvstore eviction</c>, and the endpoints behind it.</summary>
public sealed class EvictionCommandTests : IAsyncLifetime
{
    private readonly TestCluster _cluster = new() { Size = 2 };

    public ValueTask InitializeAsync() => _cluster.InitializeAsync();

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task A_limit_appears_in_the_table_the_metrics_and_the_data_of_the_page()
    {
        (await RunAsync("set --db 3 --maxmemory 2mb --policy volatile-ttl")).AssertSuccess();
        (await _cluster.Client.PostAsync("/keys?db=3", new { key = "k", value = "v" })).AssertOk();

        var table = (await RunAsync("show")).AssertSuccess().Output;

        Assert.Matches(@"\n0 +0 +0 B +none +noeviction\s+3 +1 +55 B +2.0 MiB +volatile-ttl\s", table);
        var metrics = await _cluster.Client.GetStringAsync("/metrics", TestRun.Token);
        Assert.Matches(@"\nkvstore_database_size_bytes\{.*database=""3"".*policy=""volatile-ttl"".*\} 55\b", metrics);
        Assert.Matches(@"\nkvstore_database_limit_bytes\{.*database=""3"".*\} 2097152\b", metrics);
        Assert.Matches(@"\nkvstore_evicted_keys_total(\{.*\})? 0\b", metrics);
        var page = (await _cluster.Client.FetchAsync("/admin/data?db=3")).Json;
        Assert.Equal("volatile-ttl", page.GetProperty("database").GetString("policy"));
        Assert.Matches(@"\n0 .* 1.0 GiB", (await RunAsync("set --shared --maxmemory 1gb")).AssertSuccess().Output);
    }

    [Fact]
    public async Task The_endpoint_refuses_invalid_values_and_callers_who_may_not_use_CONFIG_SET()
    {
        object[] bodies =
        [
            new { database = 16, maxmemory = "1mb" }, new { database = 1 }, new { shared = true, maxmemory = 5 },
            new { shared = true, maxmemory = "1mb", maxmemory_policy = "lru" }, new { db = 1, maxmemory = "1mb" },
            new { database = 1, shared = true, maxmemory = "1mb" },
        ];
        foreach (var body in bodies)
        {
            var response = await _cluster.Client.PostAsync("/config/eviction", body);
            Assert.Equal(HttpStatusCode.UnprocessableEntity, response.Status);
        }

        using var redis = await RedisClient.ConnectAsync(_cluster.GetRedisPort("leader"));
        await redis.ExecuteAsync("ACL SETUSER default -config|set");
        var denied = await _cluster.Client.PostAsync("/config/eviction", new { shared = true, maxmemory = "1mb" });

        Assert.Equal(HttpStatusCode.Forbidden, denied.Status);
        Assert.EndsWith(" 0", await redis.ExecuteAsync("CONFIG GET maxmemory"));
    }

    private Task<CliResult> RunAsync(string arguments) =>
        KvStoreCli.RunAsync(["eviction", .. arguments.Split(' '), "--node", _cluster.FollowerUrls[0]]);
}
