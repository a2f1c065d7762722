using System.Net;
using KvStore.Backup;

namespace KvStore.Tests.Cli;

/// <summary><c>kvstore recover</c> when the only voter is lost, and the backups are ahead of a read replica.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class RecoverFromBackupsTests(ITestOutputHelper output) : IAsyncLifetime
{
    private readonly ProcessCluster _cluster = new(output) { Size = 1, WriteQuorum = null };
    private readonly TemporaryFolder _backups = new();
    private long _lastIndex;

    private ProcessNode Replica => _cluster["far"];

    private string ClusterFolder => Directory.GetDirectories(_backups.Path, "*-*").Single();

    private string[] SegmentFiles =>
        Directory.GetFiles(Path.Combine(ClusterFolder, "log"), "*", SearchOption.AllDirectories);

    public async ValueTask InitializeAsync()
    {
        _cluster.Settings["BACKUP_URL"] = _backups.Path;
        await _cluster.StartAsync();
        _cluster.CreateJoiningNode("far", via: _cluster.Leader).Settings["READ_REPLICA"] = "true";
        await _cluster.StartAndWaitAsync(Replica);
        await Replica.WaitForHealthAsync(HttpStatusCode.OK);
        await _cluster.WriteAsync("early", "kept");
        await _cluster.WaitForConvergenceAsync();
        await _cluster.PauseReplicationAsync("far");
        await _cluster.WriteAsync("late", "archived");
        await WaitUntilArchivedAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _backups.Dispose();
    }

    [Fact]
    public async Task The_survivor_replays_the_archived_log_and_gives_no_version_again()
    {
        Assert.Equal("+OK", await _cluster.Leader.ExecuteAsync($"SET fragmented {new string('x', 5_000_000)}"));
        await WaitUntilArchivedAsync();
        await LoseVoterAsync();

        var report = (await RunAsync("recover --stopped leader")).AssertSuccess().Output;

        await _cluster.AssertHasAllValuesAsync(Replica);
        Assert.Equal(":5000000", await Replica.ExecuteAsync("STRLEN fragmented"));
        Assert.Matches($@"are ahead, and far catches up with them\.\s+Any write after entry {_lastIndex},", report);
        (await Replica.Client.FetchAsync($"/watch?from={_lastIndex + 2}")).AssertProblem(HttpStatusCode.Gone);
    }

    [Fact]
    public async Task The_survivor_installs_a_snapshot_if_the_archived_log_has_a_gap()
    {
        (await RunAsync("backup create")).AssertSuccess();
        Array.ForEach(SegmentFiles, File.Delete);
        await _cluster.WriteAsync("later", "archived");
        await WaitUntilArchivedAsync();
        await LoseVoterAsync();

        (await RunAsync("recover --stopped leader")).AssertSuccess();

        await _cluster.AssertHasAllValuesAsync(Replica);
    }

    [Fact]
    public async Task Damaged_backups_stop_the_recovery_until_they_are_ignored()
    {
        var damaged = SegmentFiles.Max(StringComparer.Ordinal)!;
        await _cluster.WriteAsync("later", "archived");
        await WaitUntilArchivedAsync();
        await LoseVoterAsync();
        await File.WriteAllTextAsync(damaged, "damaged", TestRun.Token);
        Directory.Delete(Path.Combine(ClusterFolder, "snapshots"), recursive: true);

        Assert.Contains("add --ignore-backups", (await RunAsync("recover --stopped leader")).AssertExitCode(1).Error);
        (await RunAsync("recover --stopped leader --ignore-backups")).AssertSuccess();

        Assert.Equal(":1", await Replica.ExecuteAsync("EXISTS early late later"));
    }

    [LinuxFact("mkfifo")]
    public async Task The_survivor_is_alive_but_unhealthy_while_it_reads_the_backups_and_can_be_stopped()
    {
        var stalled = SegmentFiles.Max(StringComparer.Ordinal)!;
        await _cluster.WriteAsync("later", "archived");
        await WaitUntilArchivedAsync();
        await LoseVoterAsync();
        Directory.Delete(Path.Combine(ClusterFolder, "snapshots"), recursive: true);

        // Opening a pipe waits for a writer, and this one gets none.
        File.Delete(stalled);
        (await ChildProcess.RunAsync("mkfifo", [stalled], Eventually.Deadline)).EnsureSuccess();
        var request = new
        {
            cluster_id = Path.GetFileName(ClusterFolder),
            new_cluster_id = Guid.NewGuid(),
            source = "far",
        };
        using var http = new HttpClient { BaseAddress = new Uri(Replica.Url) };
        http.DefaultRequestHeaders.Authorization = new("Bearer", _cluster.Secret);

        (await http.PostAsync("/admin/recovery", request)).AssertJson(HttpStatusCode.Accepted);

        var health = await Eventually.WaitForAsync(
            () => Eventually.SucceedsAsync(() => http.FetchAsync("/health")),
            response => response.Text.Contains("is moving to a recovered cluster", StringComparison.Ordinal),
            response => response.Text,
            "the recovery to begin");
        Assert.Equal("unhealthy", health.AssertJson(HttpStatusCode.ServiceUnavailable).GetString("status"));
        Assert.Equal(HttpStatusCode.OK, (await http.FetchAsync("/alive")).Status);
        var write = (await http.PutKeyAsync("k", "v")).AssertProblem(HttpStatusCode.ServiceUnavailable);
        Assert.Equal("rejected", write.GetString("outcome"));
        await Replica.StopAsync();
    }

    private async Task WaitUntilArchivedAsync()
    {
        _lastIndex = await _cluster.GetLastIndexAsync();
        using var target = new DirectoryTarget(_backups.Path);
        await Eventually.IsTrueAsync("the archive to catch up", async () =>
            (await BackupCatalog.LoadAsync(target, TestRun.Token)).Histories is [{ Snapshots: [_, ..] } history]
            && history.Segments.Any(segment => segment.LastIndex >= _lastIndex));
    }

    private async Task LoseVoterAsync()
    {
        await _cluster.Leader.KillAsync();
        await Eventually.IsTrueAsync("the loss to show", async () => (await RunAsync("recover")).ExitCode == 3);
    }

    private Task<CliResult> RunAsync(string command) => KvStoreCli.RunAsync(
        [.. command.Split(' '), "--node", Replica.Url], new() { ["CLUSTER_SECRET"] = _cluster.Secret });
}
