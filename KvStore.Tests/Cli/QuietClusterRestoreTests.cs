namespace KvStore.Tests.Cli;

/// <summary>A <c>--time</c> after the last archived write, for which only the running cluster can vouch.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class QuietClusterRestoreTests : IDisposable
{
    private readonly TemporaryFolder _backups = new();
    private readonly TemporaryFolder _folder = new();

    private string DataDirectory => Path.Combine(_folder.Path, "data");

    public void Dispose()
    {
        _backups.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task Backups_that_are_up_to_date_give_the_state_at_that_time()
    {
        await using var cluster = await StartAsync();
        var time = await WriteAndPassTimeAsync(cluster);
        var file = Path.Combine(_folder.Path, "dump.rdb");

        var keys = await RunAsync(cluster, "backup", "restore-keys", "--time", time, "--replace", "--dry-run");
        var export = await RunAsync(cluster, "export", file, "--time", "now", "--format", "Valkey-9.0", "--json");
        var restore = await RunAsync(cluster, "backup", "restore", "--time", time, "--data", DataDirectory);

        Assert.StartsWith("Would restore 1 key", keys.AssertSuccess().Output, StringComparison.Ordinal);
        Assert.Equal(1, export.AssertSuccess().Json.GetArray("files").Single().GetInt64("key_count"));
        Assert.StartsWith("Restored 1 key", restore.AssertSuccess().Output, StringComparison.Ordinal);
        (await RunAsync(cluster, "backup", "restore-keys", "--time", "2999-01-01Z")).AssertError(1, "after the end");
    }

    [Fact]
    public async Task Backups_that_are_behind_or_whose_cluster_is_down_are_refused()
    {
        await using var cluster = await StartAsync();
        var behind = CopySnapshots();
        var time = await WriteAndPassTimeAsync(cluster);
        string[] restore = ["backup", "restore", "--url", behind, "--time", time, "--data", DataDirectory];

        // On a busy machine, the leader may not respond within the timeout, which is refused as well.
        await Eventually.IsTrueAsync("the leader to be asked", async () =>
            (await RunAsync(cluster, [.. restore, "--timeout", "500ms"])).AssertExitCode(1).Error
                .Contains("the backups are behind", StringComparison.Ordinal));
        (await KvStoreCli.RunAsync([.. restore, "--node", $"127.0.0.1:{FreePort.Next()}"]))
            .AssertError(1, "a running cluster (--node) can confirm");

        Assert.False(Directory.Exists(DataDirectory));
    }

    // Returns a time that has passed, and is after the write.
    private static async Task<string> WriteAndPassTimeAsync(TestCluster cluster)
    {
        Assert.Equal("+OK", await cluster.Leader.ExecuteAsync("SET city Soroca"));
        var time = DateTimeOffset.UtcNow.AddMilliseconds(200);
        await Eventually.IsTrueAsync("the time to pass", () => Task.FromResult(DateTimeOffset.UtcNow > time));
        return $"{time:O}";
    }

    private static Task<CliResult> RunAsync(TestCluster cluster, params string[] arguments) => KvStoreCli.RunAsync(
        [.. arguments, "--node", cluster.Leader.Url], new() { ["CLUSTER_SECRET"] = cluster.Secret });

    // Returns a location with the cluster's backups that its later writes never reach.
    private string CopySnapshots()
    {
        var copy = Path.Combine(_folder.Path, "copy");
        var snapshots = Directory.GetDirectories(_backups.Path, "snapshots", SearchOption.AllDirectories).Single();
        foreach (var file in Directory.GetFiles(snapshots, "*", SearchOption.AllDirectories))
        {
            var path = Path.Combine(copy, Path.GetRelativePath(_backups.Path, file));
            Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            File.Copy(file, path);
        }

        return copy;
    }

    private async Task<TestCluster> StartAsync()
    {
        var cluster = await TestCluster.StartAsync(new() { Size = 1, Settings = { ["BACKUP_URL"] = _backups.Path } });
        (await RunAsync(cluster, "backup", "create")).AssertSuccess();
        return cluster;
    }
}
