using System.Net;
using KvStore.Node.Replication;
using KvStore.Tests.Proxy;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Api;

/// <summary>Fills a cluster up to <c>QUOTA_MB</c> through the primary endpoint, and empties it again.</summary>
public sealed class QuotaTests
{
    private const int QuotaMb = 8;
    private const string OutOfSpace = "-OOM command not allowed";

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task A_full_cluster_refuses_growth_on_every_path_until_data_is_deleted()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 3, Settings = { ["QUOTA_MB"] = $"{QuotaMb}", ["ALLOW_FLUSH"] = "true" } });
        await using var proxy = await cluster.StartProxyAsync();
        using var redis = await RedisClient.ConnectAsync(proxy.RedisPort);
        var random = new Random(1);
        Assert.Equal(":2", await redis.ExecuteAsync("RPUSH queue a b"));
        (await proxy.Client.PutKeyAsync("stored", "value", idempotencyKey: "first")).AssertOk();

        // A write that could never fit is refused although the cluster is empty.
        AssertOutOfSpace(await redis.ExecuteAsync($"SET large {RandomValue.Create(random, (QuotaMb + 1) << 20)}"));

        await QuotaFiller.ExceedAsync(redis, QuotaMb);
        await cluster.RestorePreferredLeaderAsync(); // It yields if it is full well before the others.
        var rejectionCount = cluster.Leader.Services.GetRequiredService<DiskQuota>().RejectionCount;
        var lastIndex = await cluster.GetLastIndexAsync();
        AssertOutOfSpace(await redis.ExecuteAsync("SET new 1"));
        var more = new string('x', 1_000);
        AssertOutOfSpace(
            await redis.ExecuteAsync($"EVAL \"redis.call('DEL', 'stored') redis.call('SET', 'a', '{more}')\" 0"));
        AssertOutOfSpace(await ExecuteTransactionAsync(redis, "DEL stored", $"SET new {more}"));
        AssertOutOfSpace(await proxy.Client.PutKeyAsync("new", "value"));
        object[] writes = [new { key = "stored", delete = true }, new { key = "new", value = more }];
        AssertOutOfSpace(await proxy.Client.PostAsync("/batch", new { writes }));
        (await proxy.Client.PutKeyAsync("stored", "value", idempotencyKey: "first")).AssertOk();
        Assert.Equal(lastIndex, await cluster.GetLastIndexAsync());
        await WaitForInfoAsync(redis, $"quota_rejections:{rejectionCount + 5}");

        Assert.Equal("$5 value", await redis.ExecuteAsync("GET stored"));
        Assert.Equal("*2 $1 a :1", await ExecuteTransactionAsync(redis, "LPOP queue", "EXPIRE queue 100"));
        Assert.Equal("+OK", await redis.ExecuteAsync("ACL SETUSER operator on >secret +@all"));
        (await proxy.Client.DeleteKeyAsync("stored")).AssertOk();

        Assert.Equal("+OK", await redis.ExecuteAsync("FLUSHALL"));
        await WaitForInfoAsync(redis, "quota_exceeded:0");
        await Eventually.IsTrueAsync("a write to succeed", async () => await redis.ExecuteAsync("SET new 1") == "+OK");
        var metrics = (await cluster.Client.FetchAsync("/metrics")).Text;
        Assert.Matches($@"\nkvstore_quota_limit_bytes\S* {QuotaMb << 20}\b", metrics);
        Assert.Matches(@"\nkvstore_disk_available_bytes\S* [1-9]", metrics);
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task Workers_may_exceed_the_quota_but_only_by_its_overdraft()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 2, Settings = { ["QUOTA_MB"] = $"{QuotaMb}" } });
        using var redis = await cluster.Leader.ConnectRedisAsync();
        var random = new Random(1);
        await redis.ExecuteAsync("RPUSH queue a b");
        await Eventually.IsTrueAsync("the quota", async () =>
            await redis.ExecuteAsync($"SET {random.Next()} {RandomValue.Create(random, 100_000)}") != "+OK"
            && (await redis.ExecuteAsync("INFO disk")).Contains("quota_exceeded:1", StringComparison.Ordinal));

        Assert.Equal("+OK", await redis.ExecuteAsync("EVAL \"return redis.call('SET', 'lock', 1, 'PX', 9000)\" 0"));
        const string Work = "\"redis.call('RPOPLPUSH', 'queue', 'queue') return redis.call('SET', KEYS[1], ARGV[1])\"";
        var accepted = 0;
        string reply;
        while ((reply = await redis.ExecuteAsync($"EVAL {Work} 1 {accepted} {RandomValue.Create(random, 100_000)}"))
            == "+OK" && accepted < 100)
        {
            accepted++;
        }

        AssertOutOfSpace(reply);
        Assert.InRange(accepted, 5, 99);
    }

    private static async Task<string> ExecuteTransactionAsync(RedisClient redis, params string[] commands)
    {
        await redis.ExecuteAsync("MULTI");
        foreach (var command in commands)
        {
            Assert.Equal("+QUEUED", await redis.ExecuteAsync(command));
        }

        return await redis.ExecuteAsync("EXEC");
    }

    private static Task<string> WaitForInfoAsync(RedisClient redis, string line) => Eventually.WaitForAsync(
        () => redis.ExecuteAsync("INFO disk"),
        info => info.Contains(line, StringComparison.Ordinal),
        info => info,
        line);

    private static void AssertOutOfSpace(string reply) =>
        Assert.StartsWith(OutOfSpace, reply, StringComparison.Ordinal);

    private static void AssertOutOfSpace(ApiResponse response) =>
        Assert.Equal("rejected", response.AssertProblem(HttpStatusCode.InsufficientStorage).GetString("outcome"));
}
