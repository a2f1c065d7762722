using KvStore.Tests.Sharding;

namespace KvStore.Tests.Docs;

/// <summary>The rules with which the guide to users hides the names of other users' keys.</summary>
public sealed class HiddenKeyNamesTests(ThreeShards shards) : IClassFixture<ThreeShards>
{
    [Theory]
    [InlineData("KEYS *")]
    [InlineData("SCAN 0")]
    [InlineData("RANDOMKEY")]
    [InlineData("CLUSTER GETKEYSINSLOT 3432 1")]
    [InlineData("CLIENT TRACKING ON BCAST")]
    [InlineData("MONITOR")]
    [InlineData("SLOWLOG GET")]
    [InlineData("COMMANDLOG GET 1 LARGE-REPLY")]
    [InlineData("ACL LOG")]
    [InlineData("PSUBSCRIBE *")]
    [InlineData("SUBSCRIBE __keyevent@0__:set")]
    [InlineData("PUBSUB CHANNELS")]
    [InlineData("EVAL \"return redis.call('SCAN', 0)\" 0")]
    public async Task A_command_that_reveals_names_is_denied(string command)
    {
        var rules = File.ReadLines(Repository.GetPath("docs", "how-to", "secure.md"))
            .Single(line => line.Contains("-randomkey", StringComparison.Ordinal))
            .Split('`')[1];
        using var redis = await shards.All[0].Nodes.Leader.ConnectRedisAsync();
        Assert.Equal("+OK", await redis.ExecuteAsync($"ACL SETUSER shop reset on >password ~shop:* &* +@all {rules}"));
        Assert.Equal("+OK", await redis.ExecuteAsync("AUTH shop password"));

        Assert.Matches("^-(NOPERM|ERR ACL failure)", await redis.ExecuteAsync(command));
        Assert.StartsWith("*3", await redis.ExecuteAsync("CLUSTER SLOTS"), StringComparison.Ordinal);
    }
}
