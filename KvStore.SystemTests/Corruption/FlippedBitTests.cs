using System.Net;
using System.Text.Json;
using KvStore.Storage;
using KvStore.Tests.Storage;

namespace KvStore.SystemTests.Corruption;

/// <summary>Bits flip in the files of six node processes, which repair them without an operator if they can.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class FlippedBitTests(ITestOutputHelper output)
{
    [Fact]
    public async Task A_leader_with_a_flipped_bit_answers_with_an_error_steps_down_and_rebuilds()
    {
        await using var cluster = await StartAsync(keyCount: 900);
        var leader = cluster.Nodes[0];
        var storeId = await GetStoreIdAsync(leader);
        await leader.KillAsync();
        BitRot.FlipInState(leader.DataDirectory);
        cluster.Start(leader);
        await leader.WaitForStatusAsync("to lead", status => status.GetString("role") == "leader" || IsDamaged(status));

        await ReadUntilErrorAsync(cluster, leader);

        await AssertRebuiltAsync(cluster, leader, storeId);
    }

    [Theory]
    [InlineData("*.log")]
    [InlineData("MANIFEST-*")]
    [InlineData("CURRENT")]
    [InlineData("a missing SST file")]
    public async Task A_store_that_cannot_be_opened_is_rebuilt(string file)
    {
        // Enough for an SST file, or so little that the write-ahead log has never been switched.
        await using var cluster = await StartAsync(keyCount: file == "*.log" ? 10 : 120);
        var leader = cluster.Nodes[0];
        var storeId = await GetStoreIdAsync(leader);
        await leader.KillAsync();
        if (file.Contains("missing", StringComparison.Ordinal))
        {
            File.Delete(BitRot.GetLargestFirst(leader.DataDirectory, "*.sst").First());
        }
        else
        {
            BitRot.FlipInFile(leader.DataDirectory, file);
        }

        cluster.Start(leader);

        await AssertRebuiltAsync(cluster, leader, storeId);
    }

    [Fact]
    public async Task Three_damaged_stores_are_kept_until_the_operator_replaces_one()
    {
        await using var cluster = await StartAsync(keyCount: 120);
        var damaged = cluster.Nodes.Take(3).ToList();
        var bystander = cluster.Nodes[5];

        // With two healthy voters down, no store is rebuilt before the damage of all three is known.
        await cluster.Nodes[4].KillAsync();
        await bystander.KillAsync();
        foreach (var node in damaged)
        {
            await node.KillAsync();
            BitRot.FlipInState(node.DataDirectory);
            cluster.Start(node);
            await node.GetStatusAsync();
            await ReadUntilErrorAsync(cluster, node);
        }

        await cluster.Nodes[3].WaitForStatusAsync(
            "to lead three damaged followers",
            status => status.GetString("role") == "leader"
                && status.GetArray("followers").Count(follower => follower.GetString("state") == "damaged") == 3);
        cluster.Start(cluster.Nodes[4], bystander);
        await cluster.Nodes[3].WaitForStatusAsync(
            "to lead two healthy followers",
            status => status.GetArray("followers").Count(follower => follower.GetString("state") == "healthy") == 2);
        await cluster.WriteAsync(keyCount: 20);
        foreach (var node in damaged)
        {
            (await node.Client.FetchAsync("/health")).AssertJson(HttpStatusCode.ServiceUnavailable);
            Assert.False(Directory.Exists(GetSetAsidePath(node)));
        }

        await damaged[1].KillAsync();
        damaged[1].DeleteData();
        await cluster.StartAsync();
        foreach (var node in damaged)
        {
            await cluster.AssertHasAllValuesAsync(node);
        }
    }

    private static bool IsDamaged(JsonElement status) =>
        $"{status}".Contains("corruption", StringComparison.Ordinal);

    private static string GetSetAsidePath(ProcessNode node) =>
        Path.Combine(node.DataDirectory, DataDirectory.SetAsideName);

    private static async Task<string> GetStoreIdAsync(ProcessNode node) =>
        (await node.Client.GetJsonAsync("/replication")).GetString("store_id");

    // No reply may be a wrong value or a missing key.
    private static async Task ReadUntilErrorAsync(ProcessCluster cluster, ProcessNode node)
    {
        foreach (var (key, value) in cluster.Written)
        {
            // A compaction can meet the damage first, and the listeners close while the node reopens its store.
            var reply = await Eventually.WaitForAsync(
                () => node.ExecuteAsync($"GET {key}"), reply => reply != RedisClient.Closed, reply => reply, "a reply");
            if (reply.Contains("is damaged", StringComparison.Ordinal)
                || reply.StartsWith("-LOADING", StringComparison.Ordinal))
            {
                return;
            }

            Assert.True(reply.EndsWith(value, StringComparison.Ordinal) || reply[0] == '-', $"{key}: {reply}");
        }

        Assert.True(Directory.Exists(GetSetAsidePath(node)), $"{node.Id} has not met the flipped bit.");
    }

    private static async Task AssertRebuiltAsync(ProcessCluster cluster, ProcessNode node, string oldStoreId)
    {
        await Eventually.IsTrueAsync("the rebuild", () => Task.FromResult(Directory.Exists(GetSetAsidePath(node))));
        await cluster.WriteAsync(keyCount: 5);
        await cluster.WaitUntilHealthyAsync();
        Assert.NotEqual(oldStoreId, await GetStoreIdAsync(node));
        await cluster.AssertHasAllValuesAsync(node);
    }

    private async Task<ProcessCluster> StartAsync(int keyCount)
    {
        var cluster = new ProcessCluster(output);
        try
        {
            await cluster.StartAsync();
            await cluster.WriteAsync(keyCount);
            await cluster.WaitUntilHealthyAsync();
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }
}
