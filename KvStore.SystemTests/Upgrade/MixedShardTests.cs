using KvStore.Client;
using KvStore.SystemTests.Libraries;

namespace KvStore.SystemTests.Upgrade;

/// <summary>Runs one shard of a release beside one of this build.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class MixedShardTests(ITestOutputHelper output)
{
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task A_shard_of_the_other_release_joins_exchanges_messages_and_leaves(int oldShard)
    {
        await using var shards = new ShardedProcesses(output, count: 2);
        shards.SetBuild(oldShard, Prerequisites.LastRelease);
        await shards.StartAsync(..1);
        await shards.StartAsync(1..);
        var first = shards.Primaries[0];
        var second = shards.Primaries[1];
        await first.ExecuteAsync("SET a 1");
        await first.ExecuteAsync("ACL SETUSER shop");

        await RebalanceAsync(shards, leaving: []);

        Assert.Equal(":2", await second.ExecuteAsync("INCR a"));
        Assert.Contains("shop", await second.ExecuteAsync("ACL USERS"));
        using var subscriber = await first.ConnectRedisAsync();
        await subscriber.ExecuteAsync("SUBSCRIBE news");
        await second.ExecuteAsync("PUBLISH news hello");
        Assert.EndsWith("hello", await subscriber.ReadReplyAsync());
        await RebalanceAsync(shards, leaving: [second.Id]);
        Assert.Equal(":3", await first.ExecuteAsync("INCR a"));
    }

    [Fact]
    public async Task Documents_stay_served_by_their_shard_if_the_target_could_not_store_them()
    {
        await using var shards = new ShardedProcesses(output, count: 2);
        shards.SetBuild(1, Prerequisites.LastRelease);
        await shards.StartAsync(..1);
        await shards.StartAsync(1..);
        var first = shards.Primaries[0];
        await Eventually.IsTrueAsync("a document", async () => await first.ExecuteAsync("JSON.SET a $ [1]") == "+OK");

        var error = await Assert.ThrowsAnyAsync<NodeException>(() => RebalanceAsync(shards, leaving: []));

        Assert.Contains("The slots have JSON documents", error.Message);
        Assert.Equal(":2", await first.ExecuteAsync("JSON.ARRAPPEND a . 2"));
    }

    private static Task RebalanceAsync(ShardedProcesses shards, string[] leaving)
    {
        var urls = shards.Primaries.ToDictionary(primary => primary.Id, primary => primary.Address);
        var rebalancer = new ShardRebalancer(shards.CreateClient(), urls, leaving);
        return rebalancer.RunAsync(default).WaitAsync(Eventually.Deadline);
    }
}
