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
}
