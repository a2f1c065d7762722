using System.Text.RegularExpressions;

namespace KvStore.Tests.Redis;

/// <summary>A command counts once in <c>ACL LOG</c> and in <c>INFO</c>, however often its handler runs.</summary>
public sealed partial class ReexecutionTests(TwoNodeCluster cluster) : IClassFixture<TwoNodeCluster>
{
    private const string Denied = "redis.pcall('strlen', 'k') ";

    // Too much work for a shared thread, so that the command starts over on another one.
    private const string ManyReads = "for i = 1, 8000 do redis.call('get', 'k') end return 1";

    private TestNode Leader => cluster.Nodes.Leader;

    [Theory]
    [InlineData("leader", $"EVAL \"{Denied}{ManyReads}\" 0", ":1", 1)]
    [InlineData("leader", $"EVAL \"{Denied}{Denied}{ManyReads}\" 0", ":1", 2)]
    [InlineData("leader", $"MULTI;EVAL \"{Denied}{ManyReads}\" 0;EXEC", "*1 :1", 1)]
    [InlineData("follower1", $"EVAL_RO \"{Denied}{ManyReads}\" 0", ":1", 1)]
    public async Task Each_denial_in_a_long_script_is_logged_once(
        string nodeId, string commands, string expectedReply, int denialCount)
    {
        var node = cluster.Nodes[nodeId];
        using var client = await ConnectAsNewUserAsync(node, "+@all -strlen");

        var replies = await client.ExecutePipelineAsync(commands.Split(';'));

        Assert.Equal(expectedReply, replies[^1]);
        await AssertLoggedDenialsAsync(node, denialCount);
    }

    [Fact]
    public async Task A_denial_in_a_long_transaction_is_logged_once()
    {
        using var client = await ConnectAsNewUserAsync(Leader, "+@all");
        var user = (await client.ExecuteAsync("ACL WHOAMI")).Split(' ')[1];
        await client.ExecutePipelineAsync("MULTI", "STRLEN k", $"EVAL \"{ManyReads}\" 0");
        Assert.Equal("+OK", await Leader.ExecuteAsync($"ACL SETUSER {user} -strlen"));

        Assert.Matches("^\\*2 -NOPERM .* :1$", await client.ExecuteAsync("EXEC"));

        await AssertLoggedDenialsAsync(Leader, count: 1);
    }

    [Theory]
    [InlineData("MGET a b", "*2 $1 1 $1 2")]
    [InlineData("MULTI;GET a;GET b;EXEC", "*2 $1 1 $1 2")]
    public async Task A_read_that_conflicts_with_a_write_counts_its_hits_once(string commands, string expectedReply)
    {
        using var client = await Leader.ConnectRedisAsync();
        await client.ExecutePipelineAsync("MSET a 1 b 1");
        await client.ExecutePipelineAsync("MGET a b"); // Brings both keys into the cache.
        var hitsBefore = await GetKeyspaceHitsAsync(client);
        var delayBegun = Leader.DelayNextFsync(TimeSpan.FromMilliseconds(300));
        var delayedWrite = Leader.ExecuteAsync("SET unrelated v");
        await delayBegun;

        // The write is still queued when the read first executes.
        var replies = await client.ExecutePipelineAsync(["SET b 2", .. commands.Split(';')]);

        Assert.Equal(expectedReply, replies[^1]);
        Assert.Equal(2, await GetKeyspaceHitsAsync(client) - hitsBefore);
        await delayedWrite;
    }

    // ACL LOG groups equal denials into one entry.
    private static async Task AssertLoggedDenialsAsync(TestNode node, int count) => Assert.StartsWith(
        $"*1 *20 $5 count :{count} ", await node.ExecuteAsync("ACL LOG"), StringComparison.Ordinal);

    private static async Task<long> GetKeyspaceHitsAsync(RedisClient client)
    {
        var hits = KeyspaceHits().Match(await client.ExecuteAsync("INFO stats")).Groups[1].Value;
        return long.Parse(hits, CultureInfo.InvariantCulture);
    }

    [GeneratedRegex(@"keyspace_hits:(\d+)")]
    private static partial Regex KeyspaceHits();

    // Leaves the node's ACL log empty.
    private async Task<RedisClient> ConnectAsNewUserAsync(TestNode node, string rules)
    {
        var user = $"{Guid.NewGuid():N}";
        Assert.Equal("+OK", await Leader.ExecuteAsync($"ACL SETUSER {user} on >secret ~* {rules}"));
        var client = await node.ConnectRedisAsync();
        await Eventually.IsTrueAsync(
            $"{node} to know the user", async () => await client.ExecuteAsync($"AUTH {user} secret") == "+OK");
        Assert.Equal("+OK", await node.ExecuteAsync("ACL LOG RESET"));
        return client;
    }
}
