using KvStore.Client;
using KvStore.SystemTests.Libraries;
using KvStore.Tests.Cli;

namespace KvStore.SystemTests.Upgrade;

/// <summary>Runs one shard of a release beside one of this build.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class MixedShardTests(ITestOutputHelper output)
{
    private static string ReleaseWithoutIncarnations => Prerequisites.Releases[FormatVersions.Sharding];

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
    public async Task A_restored_shard_serves_once_the_other_is_upgraded()
    {
        using var folder = new TemporaryFolder();
        await using var shards = new ShardedProcesses(output, count: 2);
        shards.SetBuild(0, ReleaseWithoutIncarnations);
        await shards.StartAsync(..1);
        await shards.StartAsync(1..);
        await shards.Primaries[0].ExecuteAsync("SET a 1");
        await shards.Primaries[0].ExecuteAsync("SET b 1");
        await RebalanceAsync(shards, leaving: []);
        var restored = shards.GetNodes(1);
        var file = Path.Combine(folder.Path, "snapshot");
        await RunToolAsync("snapshot", "save", "--node", (await restored.WaitForLeaderAsync()).Url, file);
        await Task.WhenAll(restored.Nodes.Select(node => node.KillAsync()));
        restored.Nodes.ToList().ForEach(node => node.DeleteData());
        await RunToolAsync("snapshot", "restore", file, "--data", restored.Leader.DataDirectory);
        await restored.StartAndWaitAsync(restored.Nodes);
        await WaitForProblemAsync(shards, 1, "finish any upgrade there");

        await shards.UpgradeAsync(0);

        await WaitForValueAsync(shards, "a");
        await WaitForValueAsync(shards, "b");

        async Task RunToolAsync(params string[] arguments) =>
            (await KvStoreCli.RunAsync(arguments, new() { ["CLUSTER_SECRET"] = restored.Secret })).AssertSuccess();
    }

    [Fact]
    public async Task A_shard_joins_once_a_member_that_cannot_record_incarnations_is_upgraded()
    {
        await using var shards = new ShardedProcesses(output, count: 4);
        var client = shards.CreateClient();
        shards.SetBuild(2, ReleaseWithoutIncarnations);
        await shards.StartAsync(..1);
        await shards.Primaries[0].ExecuteAsync("SET a 1");

        // The second shard gets an incarnation, which the third drops from its map.
        await AddAsync(1);
        await WaitForProblemAsync(shards, 1, text: null);
        await AddAsync(2);
        await WaitForProblemAsync(shards, 2, text: null);
        await AddAsync(3);
        await WaitForProblemAsync(shards, 3, "shard3 has yet to record the same shards as shard4");

        await shards.UpgradeAsync(2);
        await RebalanceAsync(shards, leaving: []);

        await WaitForValueAsync(shards, "a");

        async Task AddAsync(int index)
        {
            await shards.StartAsync(index..(index + 1));
            var info = await client.GetShardAsync(shards.Primaries[index].Address, default);
            await client.AddShardAsync(shards.Primaries[0].Address, info.Address, default);
        }
    }

    private static Task RebalanceAsync(ShardedProcesses shards, string[] leaving)
    {
        var urls = shards.Primaries.ToDictionary(primary => primary.Id, primary => primary.Address);
        var rebalancer = new ShardRebalancer(shards.CreateClient(), urls, leaving);
        return rebalancer.RunAsync(default).WaitAsync(Eventually.Deadline);
    }

    // Without a text, waits until the shard is a member, and has no problem.
    private static async Task WaitForProblemAsync(ShardedProcesses shards, int index, string? text)
    {
        await shards.GetNodes(index).WaitForLeaderAsync();
        string? error = null;
        await Eventually.WaitForAsync(
            TryGetInfoAsync,
            info => text is null
                ? info is { Problem: null } && info.Members.Contains(info.Name)
                : info?.Problem?.Contains(text, StringComparison.Ordinal) == true,
            info => $"{(info is null ? error : info.Problem)}",
            $"the problem '{text}'");

        async Task<ShardInfo?> TryGetInfoAsync()
        {
            try
            {
                return await shards.CreateClient().GetShardAsync(shards.Primaries[index].Address, default);
            }
            catch (NodeException e) when (e.IsTransient)
            {
                error = e.Message;
                return null;
            }
        }
    }

    private static Task WaitForValueAsync(ShardedProcesses shards, string key) => Eventually.IsTrueAsync(
        $"one shard to serve {key}",
        async () => (await Task.WhenAll(shards.Primaries.Select(primary => primary.ExecuteAsync($"GET {key}"))))
            .Count(reply => reply == "$1 1") == 1);
}
