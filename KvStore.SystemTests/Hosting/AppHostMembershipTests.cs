using System.Text.Json;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace KvStore.SystemTests.Hosting;

/// <summary>Changes the members of a cluster under the AppHost, which gets other ports each time it starts.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class AppHostMembershipTests(ITestOutputHelper output) : IDisposable
{
    private readonly TemporaryFolder _folder = new();
    private readonly ClusterLog _log = new();

    private string BackupPath => Path.Combine(_folder.Path, "backups");

    public void Dispose()
    {
        _log.MoveTo(output);
        _folder.Dispose();
    }

    [Fact]
    public async Task The_data_survives_when_the_number_of_followers_changes_between_runs()
    {
        await using (var run = await StartAsync(followers: 0))
        {
            await WaitForVotersAsync(run, writeQuorum: 0, "leader");
            (await run.Primary.Client.PutKeyAsync("city", "Orhei")).AssertOk();
        }

        await using (var run = await StartAsync(followers: 2))
        {
            await WaitForVotersAsync(run, writeQuorum: 1, "leader", "follower1", "follower2");
            (await run.Primary.Client.PutKeyAsync("river", "Răut")).AssertOk();
        }

        // The leader alone is no majority of the stored cluster, and both other members were added at other ports.
        await using (var run = await StartAsync(followers: 0))
        {
            await WaitForVotersAsync(run, writeQuorum: 0, "leader");
            await run.WaitForAsync("follower1", node => node.IsHidden);
            Assert.Equal("Orhei", await run.Primary.Client.GetValueAsync("city"));
            Assert.Equal("Răut", await run.Primary.Client.GetValueAsync("river"));
        }

        var directories = Directory.GetDirectories(Path.Combine(_folder.Path, "data")).Select(Path.GetFileName).Order();
        Assert.Equal(["follower1.removed", "follower2.removed", "leader"], directories.Select(n => n!.Split('-')[0]));
    }

    [Fact]
    public async Task Read_replicas_come_and_go_between_runs()
    {
        foreach (var count in new[] { 1, 0, 1 })
        {
            await using var run = await StartAsync(followers: 0, $"--ReadReplicas={count}");
            string[] expected = ["leader voter", .. Enumerable.Repeat("replica1 read-replica", count)];
            await run.Primary.WaitForStatusAsync(
                $"to report {count} read replicas", status => GetMembers(status).SequenceEqual(expected));
            await WaitForSummaryAsync(run, count == 0 ? "up" : "2 of 2 nodes up");
            await Eventually.IsTrueAsync(
                "only a member to have data",
                () => Task.FromResult(Directory.Exists(Path.Combine(_folder.Path, "data", "replica1")) == count > 0));
        }
    }

    [Fact]
    public async Task A_surplus_node_is_removed_even_if_its_directory_was_deleted()
    {
        await using (var run = await StartAsync(followers: 2))
        {
            (await run.Primary.Client.PutKeyAsync("city", "Orhei")).AssertOk();
        }

        Directory.Delete(Path.Combine(_folder.Path, "data", "follower2"), recursive: true);

        await using (var run = await StartAsync(followers: 1))
        {
            await WaitForVotersAsync(run, writeQuorum: 1, "leader", "follower1");
            Assert.Equal("Orhei", await run.Primary.Client.GetValueAsync("city"));
        }
    }

    [Fact]
    public async Task A_removed_node_is_shown_as_removed_until_it_is_added_back()
    {
        await using (var run = await StartAsync(followers: 2))
        {
            (await run.SendAdminAsync(run.Primary, HttpMethod.Post, "/config/quorum", new { quorum = 1 })).AssertOk();
            await run.ExecuteAsync("leader", "remove-member");
            await WaitForSummaryAsync(run, "2 of 2 nodes up");
        }

        // The cluster becomes healthy without the node, and the AppHost does not add it back by itself.
        await using (var run = await StartAsync(followers: 2))
        {
            var removed = await run.WaitForAsync("leader", node => node.State?.Text == "Removed");
            Assert.Equal(ResourceCommandState.Enabled, GetState(removed, "add-member"));
            Assert.Equal(ResourceCommandState.Hidden, GetState(removed, "remove-member"));
            Assert.Equal(ResourceCommandState.Disabled, GetState(removed, "hand-over"));

            await run.ExecuteAsync("leader", "add-member");

            var member = await run.WaitForAsync("leader", node => node.HealthStatus == HealthStatus.Healthy);
            Assert.Equal(ResourceCommandState.Hidden, GetState(member, "add-member"));
            Assert.Equal(ResourceCommandState.Enabled, GetState(member, "remove-member"));
            await WaitForVotersAsync(run, writeQuorum: 1, "leader", "follower1", "follower2");
        }

        static ResourceCommandState GetState(CustomResourceSnapshot node, string command) =>
            node.Commands.Single(candidate => candidate.Name == command).State;
    }

    [Fact]
    public async Task A_node_that_is_started_by_hand_joins_and_can_lead()
    {
        await using var guests = new ProcessCluster(output)
        {
            Size = 0,
            WriteQuorum = null,
            Secret = AppHostCluster.ClusterSecret,
            Settings = { ["BACKUP_URL"] = BackupPath },
        };
        await using (var run = await StartAsync(followers: 0))
        {
            guests.Start(guests.CreateJoiningNode("guest", via: run.Primary));
            await WaitForVotersAsync(run, writeQuorum: 1, "leader", "guest");
            await WaitForSummaryAsync(run, "2 of 2 nodes up");
            await run.ExecuteAsync("kvstore", "hand-over", ("node", "guest"));
            await WaitForSummaryAsync(run, "Leader: guest");
            await run.ExecuteAsync("kvstore", "backup");
            (await run.Primary.Client.PutKeyAsync("city", "Orhei")).AssertOk();
        }

        await using (var run = await StartAsync(followers: 0))
        {
            await WaitForSummaryAsync(run, "Leader: guest");
            await run.ExecuteAsync("kvstore", "remove-member", ("node", "guest"));
            await WaitForVotersAsync(run, writeQuorum: 0, "leader");
            Assert.Equal("Orhei", await run.Primary.Client.GetValueAsync("city"));
        }
    }

    [Fact]
    public async Task Every_shard_keeps_the_configured_write_quorum_when_it_grows()
    {
        await (await StartAsync(followers: 1, "--Shards=2", "--Parameters:write-quorum=1")).DisposeAsync();

        await using var run = await StartAsync(followers: 3, "--Shards=2", "--Parameters:write-quorum=1");

        await using var second = run.CreateEndpoint("shard2-primary");
        await second.WaitForStatusAsync(
            "to report four voters with W = 1",
            status => status.GetInt64("write_quorum") == 1
                && GetMembers(status).Count(member => member.EndsWith(" voter", StringComparison.Ordinal)) == 4);
    }

    [Fact]
    public async Task Another_number_of_shards_moves_the_slots_and_keeps_the_keys()
    {
        // The key is on the second of two shards, and goes to a third.
        int[] counts = [2, 3, 2];
        foreach (var (index, count) in counts.Index())
        {
            await using var run = await StartAsync(followers: 0, $"--Shards={count}");
            await using var last = run.CreateEndpoint($"shard{count}-primary");
            var reply = await Eventually.WaitForAsync(
                () => last.ExecuteAsync("INCR a"), reply => reply[0] == ':', reply => reply, "the key to arrive");
            Assert.Equal($":{index + 1}", reply);
            await Eventually.IsTrueAsync(
                "only the shards in use to have data",
                () => Task.FromResult(Directory.Exists(Path.Combine(_folder.Path, "data", "shard3")) == (count == 3)));
        }
    }

    // Waits until the cluster's row in the dashboard contains a text.
    private static Task<CustomResourceSnapshot> WaitForSummaryAsync(AppHostCluster run, string text) =>
        run.WaitForAsync("kvstore", shown => shown.Properties.Any(
            property => $"{property.Value}".Contains(text, StringComparison.Ordinal)));

    private static Task<JsonElement> WaitForVotersAsync(AppHostCluster run, int writeQuorum, params string[] ids) =>
        run.Primary.WaitForStatusAsync(
            $"to report the voters {string.Join(", ", ids)} with W = {writeQuorum}",
            status => status.GetInt64("write_quorum") == writeQuorum
                && GetMembers(status).SequenceEqual(ids.Select(id => $"{id} voter").Order()));

    private static IEnumerable<string> GetMembers(JsonElement status) =>
        status.GetArray("members").Select(member => $"{member.GetString("id")} {member.GetString("role")}").Order();

    private Task<AppHostCluster> StartAsync(int followers, params string[] arguments) => AppHostCluster.StartAsync(
        Path.Combine(_folder.Path, "data"),
        _log,
        [$"--Followers={followers}", $"--Parameters:backup-url={BackupPath}", .. arguments],
        hasApplication: true);
}
