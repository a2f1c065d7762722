using KvStore.Tests.Cli;
using KvStore.Tests.Sharding;

namespace KvStore.SystemTests.Comparison;

/// <summary>Checks the replies that the quick tests expect of shards against a real cluster, and imports one.</summary>
public sealed class RedisClusterTests(RedisCluster redis) : IClassFixture<RedisCluster>
{
    public static TheoryData<string> Replies => [.. ClusterReplies.Lines];

    [Theory]
    [MemberData(nameof(Replies))]
    public Task Redis_Cluster_answers_as_a_shard_does(string line) => ClusterReplies.AssertAsync(line, redis.Addresses);

    [Fact]
    public async Task Three_masters_are_imported_into_two_shards()
    {
        await using TestShard first = new("shard1"), second = new("shard2");
        await TestShard.StartAllAsync(first, second);
        await Task.WhenAll("bca".Select((tag, index) => redis.ExecuteAsync(index, $"HSET {{{tag}}}imported f {tag}")));

        var result = await KvStoreCli.RunAsync("import", redis.Addresses[1], "--to", second.RedisAddress, "--once");

        result.AssertSuccess();
        Assert.Equal("$1 b", await first.Primary.ExecuteAsync("HGET {b}imported f"));
        Assert.Equal("$1 c", await first.Primary.ExecuteAsync("HGET {c}imported f"));
        Assert.Equal("$1 a", await second.Primary.ExecuteAsync("HGET {a}imported f"));
    }

    [Fact]
    public async Task A_master_migrates_a_key_to_a_cluster_without_shards()
    {
        await using var target = await TestCluster.StartAsync(new() { Size = 1 });
        await redis.ExecuteAsync(0, "SET {b}unsharded 1");

        var reply = await redis.ExecuteAsync(0, $"MIGRATE 127.0.0.1 {target.Leader.RedisPort} {{b}}unsharded 0 30000");

        Assert.Equal("+OK", reply);
        Assert.Equal("$1 1", await target.Leader.ExecuteAsync("GET {b}unsharded"));
    }

    [Fact]
    public async Task A_master_migrates_a_key_only_to_the_shard_that_owns_its_slot()
    {
        await using TestShard first = new("shard1"), second = new("shard2");
        await TestShard.StartAllAsync(first, second);
        await redis.ExecuteAsync(0, "SET {b}sharded 1");

        Assert.Contains($"MOVED 3300 {first.RedisAddress}", await MigrateAsync(second));
        Assert.Equal("+OK", await MigrateAsync(first));
        Assert.Equal("$1 1", await first.Primary.ExecuteAsync("GET {b}sharded"));

        Task<string> MigrateAsync(TestShard shard) =>
            redis.ExecuteAsync(0, $"MIGRATE 127.0.0.1 {shard.Primary.RedisPort} {{b}}sharded 0 30000");
    }
}
