using System.Net;
using System.Net.Http.Json;
using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Tests.Cli;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Api;

/// <summary>What a restored cluster makes of the versions, ETags and tokens that clients still hold.</summary>
public sealed class RestoredClusterTests : IDisposable
{
    private readonly TemporaryFolder _folder = new();

    private string SnapshotPath => Path.Combine(_folder.Path, "backup.snap");

    public void Dispose() => _folder.Dispose();

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task Positions_of_writes_that_a_restore_has_undone_are_refused()
    {
        LogPosition kept, undone;
        await using (var original = await TestCluster.StartAsync(new TestCluster { Size = 3 }))
        {
            kept = await PutAsync(original.Leader, "kept");
            (await KvStoreCli.RunAsync("snapshot", "save", "--node", original.Leader.Url, SnapshotPath))
                .AssertSuccess();
            (await original.PostAdminAsync("/admin/handover/follower1")).AssertOk();
            undone = await PutAsync(await original.WaitForLeaderAsync(), "stock");
        }

        await using (var first = await RestoreAsync())
        {
            undone = await AssertRefusedAsync(first, undone);

            // The restored history includes this write, so a client that has read it has missed nothing.
            (await first.Client.FetchAsync($"/keys/kept?after={kept}")).AssertOk();
            (await PutIfMatchAsync(first, "kept", kept)).AssertOk();

            // A node that has never led counts its acknowledgements from the start of the log.
            await first.TransferLeadershipAsync(first["follower2"]);
            await PutAsync(first["follower2"], "later");
        }

        await using var second = await RestoreAsync();
        await AssertRefusedAsync(second, undone);
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task An_export_after_an_undone_write_has_the_restored_value()
    {
        LogPosition undone;
        await using (var original = await TestCluster.StartAsync(new TestCluster { Size = 1 }))
        {
            await PutAsync(original.Leader, "stock");
            (await KvStoreCli.RunAsync("snapshot", "save", "--node", original.Leader.Url, SnapshotPath))
                .AssertSuccess();
            undone = await PutAsync(original.Leader, "stock");
        }

        await using var restored = await RestoreAsync();
        await PutAsync(restored.Leader, "other");

        var store = restored.Leader.Services.GetRequiredService<NodeStore>();
        var loop = restored.Leader.Services.GetRequiredService<ReplicationLoop>();
        using var view = await loop.QueryAsync(replica => replica.Views.OpenCommittedView());
        var changes = ChangedKeys.Find(view, undone.Index, reader: null, store.Log);
        Assert.Equal(["other", "stock"], changes.Rows(0).Select(row => Encoding.UTF8.GetString(row.Key.Span)));
    }

    /// <returns>The position of a write of the restored cluster.</returns>
    private static async Task<LogPosition> AssertRefusedAsync(TestCluster cluster, LogPosition undone)
    {
        await AssertGoneAsync(cluster, undone);

        var later = await PutAsync(cluster.Leader, "stock");

        Assert.InRange(later.Index, undone.Index + 1, 1L << 53);
        (await PutIfMatchAsync(cluster, "stock", undone)).AssertProblem(HttpStatusCode.PreconditionFailed);
        await AssertGoneAsync(cluster, undone);
        (await cluster.Client.FetchAsync($"/writes/{later.Index}")).AssertOk();
        return later;
    }

    private static async Task AssertGoneAsync(TestCluster cluster, LogPosition position)
    {
        foreach (var node in cluster.Nodes)
        {
            (await node.Client.FetchAsync($"/keys/stock?after={position}")).AssertProblem(HttpStatusCode.Gone);
            (await node.Client.FetchAsync($"/watch?after={position}")).AssertProblem(HttpStatusCode.Gone);
            (await node.Client.RequestAsync(HttpMethod.Get, "/watch", header: ("Last-Event-ID", $"{position}")))
                .AssertProblem(HttpStatusCode.Gone);
        }

        (await cluster.Client.PostAsync($"/keys?after={position}", new { key = "stock", value = "v" }))
            .AssertProblem(HttpStatusCode.Gone);
        (await cluster.Client.FetchAsync($"/writes/{position.Index}?term={position.Term}"))
            .AssertProblem(HttpStatusCode.Gone);
        (await cluster.Client.FetchAsync($"/writes/{position.Index}")).AssertProblem(HttpStatusCode.Gone);
        (await cluster.Client.FetchAsync($"/watch?from={position.Index + 1}")).AssertProblem(HttpStatusCode.Gone);
    }

    private static async Task<LogPosition> PutAsync(TestNode leader, string key)
    {
        var write = (await leader.Client.PutKeyAsync(key, "v")).AssertOk();
        return new LogPosition(write.GetInt64("term"), write.GetInt64("version"));
    }

    private static Task<ApiResponse> PutIfMatchAsync(TestCluster cluster, string key, LogPosition position) =>
        cluster.Client.RequestAsync(
            HttpMethod.Post,
            "/keys",
            JsonContent.Create(new { key, value = "conditional" }),
            header: ("If-Match", $"\"{position}\""));

    private async Task<TestCluster> RestoreAsync()
    {
        var cluster = new TestCluster { Size = 3 };
        (await KvStoreCli.RunAsync("snapshot", "restore", SnapshotPath, "--data", cluster.GetDataDirectory("leader")))
            .AssertSuccess();
        return await TestCluster.StartAsync(cluster);
    }
}
