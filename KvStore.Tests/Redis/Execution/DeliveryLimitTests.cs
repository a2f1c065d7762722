namespace KvStore.Tests.Redis;

/// <summary>The messages of a transaction are delivered on a socket thread, so their matching is limited.</summary>
public sealed class DeliveryLimitTests(TwoNodeCluster cluster) : IClassFixture<TwoNodeCluster>
{
    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task A_transaction_whose_messages_take_too_long_to_match_changes_nothing()
    {
        using var subscriber = await cluster.Nodes.Leader.ConnectRedisAsync();
        using var client = await cluster.Nodes.Leader.ConnectRedisAsync();
        await subscriber.ExecuteAsync($"PSUBSCRIBE *{new string('a', 500)}b*");
        await client.ExecuteAsync("MULTI");
        await client.ExecuteAsync("SET written 1");
        for (var i = 0; i < 1_500; i++)
        {
            await client.ExecuteAsync($"PUBLISH {new string('a', 1_000)} message");
        }

        Assert.StartsWith("-ERR Matching the messages", await client.ExecuteAsync("EXEC"), StringComparison.Ordinal);
        Assert.Equal(":0", await client.ExecuteAsync("EXISTS written"));
    }
}
