using System.Net;
using KvStore.Backup;
using KvStore.Storage;

namespace KvStore.Tests.Api;

/// <summary><c>POST /admin/backup</c> and the backup metrics, with RocksDB and a directory as the target.</summary>
public sealed class BackupEndpointTests : IDisposable
{
    // It is logged in fragments, and spread over several parts of a snapshot.
    private static readonly string Large = string.Concat(Enumerable.Range(1_000_000, 750_000));

    private readonly TemporaryFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task A_requested_snapshot_and_the_log_after_it_can_be_restored()
    {
        var settings = new Dictionary<string, string> { ["BACKUP_URL"] = _folder.Path };
        long snapshotIndex;
        await using (var cluster = await TestCluster.StartAsync(new TestCluster { Size = 3, Settings = settings }))
        {
            using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
            await redis.ExecuteAsync($"SET before {Large}");
            var writeIndex = await cluster.GetLastIndexAsync();
            snapshotIndex = (await cluster.Client.PostAdminAsync("/admin/backup")).AssertOk().GetInt64("version");
            Assert.True(snapshotIndex >= writeIndex);

            var metrics = (await cluster.Client.FetchAsync("/metrics")).Text;
            Assert.Contains("kvstore_backup_snapshot_age_seconds", metrics);
            Assert.Contains("kvstore_backup_archive_age_seconds", metrics);
            Assert.Contains("kvstore_backup_failures_total", metrics);

            await redis.ExecuteAsync($"SET after {Large}");
            await WaitUntilArchivedAsync(await cluster.GetLastIndexAsync());
        }

        await using var restored = new TestCluster { Size = 3 };
        using (var store = NodeStore.Open(restored.GetDataDirectory("leader"), nodeId: null))
        {
            using var target = new DirectoryTarget(_folder.Path);
            var result = await new BackupRestorer(target, new RestorePoint(), store).RunAsync(TestRun.Token);
            Assert.Equal(snapshotIndex, result.SnapshotIndex);
        }

        await restored.InitializeAsync();
        Assert.Equal(Large, await restored.Client.GetValueAsync("before"));
        Assert.Equal(Large, await restored.Client.GetValueAsync("after"));
        (await restored.Client.PostAdminAsync("/admin/backup")).AssertProblem(HttpStatusCode.Conflict);
    }

    private Task WaitUntilArchivedAsync(long index) => Eventually.IsTrueAsync("the log to be archived", async () =>
    {
        using var target = new DirectoryTarget(_folder.Path);
        var catalog = await BackupCatalog.LoadAsync(target, default);
        return catalog.Histories[0].Ranges[^1].LastIndex >= index;
    });
}
