using System.Net;
using KvStore.Cli.Commands;
using KvStore.Tests.Api;

namespace KvStore.Tests.Cli;

/// <summary>A cluster founded from what another one held.</summary>
public sealed class SnapshotTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kvstore-snapshot-tests-");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task A_new_cluster_begins_with_everything_that_a_running_node_held()
    {
        await using var old = await TestCluster.StartAsync(new TestCluster());
        var version = await FillAsync(old);

        var path = Path.Combine(_folder.FullName, "saved");
        Assert.Equal(0, await SnapshotCommand.RunAsync(["save", "--node", old.Followers[2].Url, path]));

        await FoundAsync(path, version);
    }

    [Fact]
    public async Task And_with_what_the_folder_of_a_stopped_survivor_held()
    {
        var path = Path.Combine(_folder.FullName, "survivor");
        long version;
        await using (var old = await TestCluster.StartAsync(new TestCluster()))
        {
            version = await FillAsync(old);
            // It runs.
            Assert.Equal(
                1, await SnapshotCommand.RunAsync(["save", "--data", old.GetDataDirectory("follower3"), path]));
            await old.StopNodeAsync("follower3");
            Assert.Equal(
                0, await SnapshotCommand.RunAsync(["save", "--data", old.GetDataDirectory("follower3"), path]));
        }

        await FoundAsync(path, version);
    }

    [Fact]
    public async Task A_damaged_or_shortened_file_is_refused_and_leaves_nothing_behind()
    {
        var path = Path.Combine(_folder.FullName, "file");
        var target = Path.Combine(_folder.FullName, "data");
        await File.WriteAllBytesAsync(path, new byte[100]);

        Assert.Equal(1, await SnapshotCommand.RunAsync(["restore", path, "--data", target]));

        Assert.False(Directory.Exists(target));
        Assert.Null(await SnapshotCommand.RunAsync(["restore", path]));
    }

    private static async Task<long> FillAsync(TestCluster cluster)
    {
        for (var i = 0; i < 20; i++)
        {
            (await cluster.Client.PutKeyAsync($"k{i % 10}", $"v{i}")).AssertJson(HttpStatusCode.OK);
        }

        (await cluster.Client.DeleteKeyAsync("k0")).AssertJson(HttpStatusCode.OK);
        var last = (await cluster.Client.PutKeyAsync("named", "v", idempotencyKey: "once"))
            .AssertJson(HttpStatusCode.OK)
            .GetInt64("version");
        await cluster.WaitForConvergenceAsync();
        return last;
    }

    private static async Task FoundAsync(string path, long version)
    {
        var cluster = new TestCluster();
        Assert.Equal(
            0, await SnapshotCommand.RunAsync(["restore", path, "--data", cluster.GetDataDirectory("leader")]));
        await using var running = await TestCluster.StartAsync(cluster);
        await cluster.WaitForConvergenceAsync();
        foreach (var node in cluster.Nodes)
        {
            Assert.Equal("v19", (await node.Client.GetKeyAsync("k9")).AssertJson(HttpStatusCode.OK).GetString("value"));
            (await node.Client.GetKeyAsync("k0")).AssertProblem(HttpStatusCode.NotFound);
        }

        Assert.Equal(version,
            (await cluster.Client.PutKeyAsync("named", "v", idempotencyKey: "once"))
                .AssertJson(HttpStatusCode.OK)
                .GetInt64("version"));
        Assert.True(
            (await cluster.Client.PutKeyAsync("new", "v")).AssertJson(HttpStatusCode.OK).GetInt64("version") > version);
    }
}
