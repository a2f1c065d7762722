namespace KvStore.Tests.Redis;

/// <summary>Tests eviction at the quota on RocksDB, which frees space only when it compacts.</summary>
[Trait(Speed.Trait, Speed.Slow)]
public sealed class QuotaEvictionTests
{
    private const int QuotaMb = 24;
    private const int ValueBytes = 8 << 10;
    private const int KeysPerMb = (1 << 20) / ValueBytes;

    private readonly Random _random = new(1);

    [Fact]
    public async Task A_cache_without_a_limit_yields_to_its_own_writes_and_to_another_database()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster
        {
            Size = 2,
            Settings = { ["QUOTA_MB"] = $"{QuotaMb}", ["MAXMEMORY_POLICY_DB1"] = "allkeys-lru" },
        });
        using var cache = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var jobs = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await cache.ExecuteAsync("SELECT 1");

        await WriteAsync(cache, megabytes: 2 * QuotaMb);
        await WriteAsync(jobs, megabytes: QuotaMb / 3);

        Assert.Equal($":{QuotaMb / 3 * KeysPerMb}", await jobs.ExecuteAsync("DBSIZE"));
        cache.RenewDeadline();
        Assert.NotEqual(":0", await cache.ExecuteAsync("DBSIZE"));
    }

    // The values hardly compress.
    private async Task WriteAsync(RedisClient client, int megabytes)
    {
        for (var i = 0; i < megabytes; i++)
        {
            client.RenewDeadline();
            var commands = Enumerable.Range(i * KeysPerMb, KeysPerMb).Select(key => $"SET key{key} {CreateValue()}");
            Assert.All(await client.ExecutePipelineAsync([.. commands]), reply => Assert.Equal("+OK", reply));
        }
    }

    private string CreateValue() =>
        _random.GetString("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789", ValueBytes);
}
