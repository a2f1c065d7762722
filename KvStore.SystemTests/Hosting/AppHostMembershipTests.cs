using System.Net.Http.Json;
using KvStore.SystemTests.Namespaces;
using KvStore.Tests.Api;
using KvStore.Tests.Integration;
using KvStore.Tests.Storage;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Hosting;

/// <summary>Changes the members of a cluster under the AppHost, which gets other ports each time it starts.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class AppHostMembershipTests(ITestOutputHelper output) : IDisposable
{
    private readonly TemporaryFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task The_data_survives_when_the_number_of_followers_changes_between_runs()
    {
        await using (var run = await StartAsync(followers: 0))
        {
            await run.WaitForVotersAsync(writeQuorum: 0, "leader");
            (await run.Primary.PutKeyAsync("city", "Orhei")).AssertOk();
        }

        await using (var run = await StartAsync(followers: 2))
        {
            await run.WaitForVotersAsync(writeQuorum: 2, "leader", "follower1", "follower2");
            (await run.Primary.PutKeyAsync("river", "Răut")).AssertOk();
        }

        // The leader alone is no majority of the stored cluster, and both other members were added at other ports.
        await using (var run = await StartAsync(followers: 0))
        {
            await run.WaitForVotersAsync(writeQuorum: 0, "leader");
            await run.WaitForAsync("follower1", node => node.IsHidden);
            Assert.Equal("Orhei", await run.Primary.GetValueAsync("city"));
            Assert.Equal("Răut", await run.Primary.GetValueAsync("river"));
        }

        var directories = Directory.GetDirectories(Path.Combine(_folder.Path, "data")).Select(Path.GetFileName).Order();
        Assert.Equal(["follower1.removed", "follower2.removed", "leader"], directories.Select(n => n!.Split('-')[0]));
    }

    [Fact]
    public async Task A_surplus_node_is_removed_even_if_its_directory_was_deleted()
    {
        await using (var run = await StartAsync(followers: 2))
        {
            (await run.Primary.PutKeyAsync("city", "Orhei")).AssertOk();
        }

        Directory.Delete(Path.Combine(_folder.Path, "data", "follower2"), recursive: true);

        await using (var run = await StartAsync(followers: 1))
        {
            await run.WaitForVotersAsync(writeQuorum: 1, "leader", "follower1");
            Assert.Equal("Orhei", await run.Primary.GetValueAsync("city"));
        }
    }

    [Fact]
    public async Task A_removed_node_is_shown_as_removed_until_it_is_added_back()
    {
        await using (var run = await StartAsync(followers: 2))
        {
            var quorum = await run.Primary.RequestAsync(
                HttpMethod.Post, "/config/quorum", JsonContent.Create(new { quorum = 1 }), secret: Cluster.Secret);
            quorum.AssertOk();
            await run.ExecuteAsync("leader", "remove-member");
            await run.WaitForSummaryAsync("2 of 2 nodes up");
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
            await run.WaitForVotersAsync(writeQuorum: 1, "leader", "follower1", "follower2");
        }

        static ResourceCommandState GetState(CustomResourceSnapshot node, string command) =>
            node.Commands.Single(candidate => candidate.Name == command).State;
    }

    [Fact]
    public async Task A_node_that_is_started_by_hand_joins_and_can_lead()
    {
        var guest = new ProcessNode("guest", Path.Combine(_folder.Path, "guest"));
        try
        {
            await using (var run = await StartAsync(followers: 0))
            {
                guest.Process = StartWithJoin(guest, run.Primary.BaseAddress!);
                await run.WaitForVotersAsync(writeQuorum: 1, "leader", "guest");
                await run.WaitForSummaryAsync("2 of 2 nodes up");
                await run.ExecuteAsync("kvstore", "hand-over", node: "guest");
                await run.WaitForSummaryAsync("Leader: guest");
                await run.ExecuteAsync("kvstore", "backup");
                (await run.Primary.PutKeyAsync("city", "Orhei")).AssertOk();
            }

            await using (var run = await StartAsync(followers: 0))
            {
                await run.WaitForSummaryAsync("Leader: guest");
                await run.ExecuteAsync("kvstore", "remove-member", node: "guest");
                await run.WaitForVotersAsync(writeQuorum: 0, "leader");
                Assert.Equal("Orhei", await run.Primary.GetValueAsync("city"));
            }
        }
        finally
        {
            await guest.KillAsync();
        }
    }

    private Task<AppHostRun> StartAsync(int followers) => AppHostRun.StartAsync(_folder.Path, followers, output);

    private Process StartWithJoin(ProcessNode node, Uri member) => Process.Start(
        new ProcessStartInfo("dotnet", [Path.Combine(NamespaceNode.ThisBuild, "KvStore.Node.dll")])
        {
            Environment =
            {
                ["NODE_ID"] = node.Id,
                ["JOIN"] = $"{member}",
                ["CLUSTER_SECRET"] = Cluster.Secret,
                ["DATA_DIR"] = node.DataDirectory,
                ["BACKUP_URL"] = Path.Combine(_folder.Path, "backups"),
                ["ASPNETCORE_URLS"] = node.Url,
                ["REDIS_PORT"] = $"{node.RedisPort}",
                ["MAX_DELAY_MS"] = "0",
            },
        })!;
}
