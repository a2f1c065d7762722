using KvStore.Backup;
using KvStore.Tests.Cli;

namespace KvStore.Tests.Sharding;

/// <summary>Which backups a restore of shards takes. After each refusal, the tests follow its advice.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class ShardRestoreChoiceTests : ShardDisasterTestBase
{
    private const string Choose = "Choose one with --cluster";
    private const string LongAgo = "2001-01-01T00:00:00Z";

    [Fact]
    public async Task The_time_decides_between_the_two_places_of_a_converted_cluster()
    {
        var shard = Create("shard1");
        shard.Nodes.Settings["BACKUP_URL"] = Path.Combine(BackupUrl, "converted");
        await shard.StartAsync();
        await SetAsync(shard, "a", "old");
        (await shard.RunToolAsync("backup create", TestRun.Token)).AssertSuccess();
        var before = Assert.Single(await LoadAsync("converted"));
        (await shard.RunToolAsync("shard convert --watch 0.1", TestRun.Token)).AssertSuccess();
        await shard.RestartAsync(shard);
        await shard.WaitForAsync("SET b new", "+OK");
        (await shard.RunToolAsync("backup create", TestRun.Token)).AssertSuccess();
        var time = BackupRange.Format(before.Ranges[^1].LastTimeMs);

        foreach (var options in new string[][] { ["--json"], ["--json", "--cluster", before.ClusterId] })
        {
            var latest = await TryRestoreAsync("converted", CreatePath(), options);
            Assert.Equal(2, latest.AssertSuccess().Json.GetProperty("shards")[0].GetInt64("key_count"));
            var early = await TryRestoreAsync("converted", CreatePath(), [.. options, "--time", time]);
            Assert.Equal(1, early.AssertSuccess().Json.GetInt64("key_count"));
        }
    }

    [Fact]
    public async Task Wiped_shards_that_have_formed_a_new_cluster_do_not_pass_for_successors()
    {
        var third = await AddThirdAsync();
        await BackUpAsync();
        var ids = await GetIdsAsync(First, Second);
        await Task.WhenAll(third.Nodes.StopAllAsync(), SwapDataAsync(First, null), SwapDataAsync(Second, null));
        await Task.WhenAll(First.RestartAsync(First, Second), Second.RestartAsync(First, Second));
        await Task.WhenAll(First.WaitForAsync("GET c", "$-1"), Second.WaitForAsync("GET a", "$-1"));
        await BackUpAsync();

        await AssertRefusedAsync("", Choose);
        await AssertRefusedAsync("shard2", Choose);
        (await TryRestoreInPodAsync("shard2", CreatePath(), shardCount: 3)).AssertError(1, Choose);

        await AssertValueAsync(await RestoreAsync("", "--cluster", ids), "old");
    }

    // A wiped shard of commit d99d124e has left such backups.
    [Fact]
    public async Task Backups_without_a_slot_map_do_not_pass_for_those_of_a_successor()
    {
        await BackUpAsync();
        var id = await GetIdsAsync(Second);
        await Second.Nodes.StopAllAsync();
        await BackUpWithoutMapAsync("shard2");

        await AssertRefusedAsync("", Choose);
        await AssertRefusedAsync("shard2", Choose);

        await AssertValueAsync(await RestoreAsync("", "--cluster", id), "old");
    }

    [Fact]
    public async Task A_rehearsal_that_outlives_production_is_not_taken_unasked()
    {
        await BackUpAsync();
        var ids = await GetIdsAsync(First, Second);
        var rehearsal = await StartCopyAsync(await RestoreAsync(), BackupUrl);
        (await rehearsal[0].RunToolAsync("backup create", TestRun.Token)).AssertSuccess();
        await SetAsync(Second, "a", "new");
        var overlap = await MarkTimeAsync(First, Second);
        var mixed = await GetIdsAsync(First, rehearsal[1]);
        await Task.WhenAll(First.Nodes.StopAllAsync(), Second.Nodes.StopAllAsync());
        await MarkTimeAsync(rehearsal);

        await AssertRefusedAsync("", Choose);
        await AssertRefusedAsync("shard2", "several clusters contain", "--time", overlap);
        await AssertRefusedAsync("", "pass the IDs that belong together", "--cluster", mixed);

        await RestoreAsync("shard2", "--time", overlap, "--cluster", ids);
        await AssertValueAsync(await RestoreAsync("", "--cluster", ids), "new");
    }

    [Fact]
    public async Task A_successor_that_the_other_shards_have_accepted_is_taken_once_it_outlives_its_predecessor()
    {
        await BackUpAsync();
        await Second.Nodes.StopAllAsync();
        var successor = Create("shard2");
        await SwapDataAsync(successor, await RestoreAsync("shard2"));
        await Task.WhenAll(successor.StartAsync(First, successor), First.RestartAsync(First, successor));
        await successor.WaitForAsync("SET a new", "+OK");
        await BackUpAsync();
        await Second.RestartAsync(Create("shard1"), Second); // It reaches no other shard.
        await SetAsync(Second, "a", "stale");
        await Second.RunToolAsync("backup create", TestRun.Token);
        await Second.Nodes.StopAllAsync();
        await MarkTimeAsync(First, successor);

        await AssertValueAsync(await RestoreAsync(), "new");

        // Without the predecessor's map, nothing tells the successor from a rehearsal.
        Damage($"shard2/{(await LoadAsync("shard2"))[0].ClusterId}/snapshots");
        await AssertRefusedAsync("", Choose);
        await AssertValueAsync(await RestoreAsync("", "--cluster", await GetIdsAsync(successor)), "new");
    }

    [Fact]
    public async Task A_time_whose_backups_have_expired_does_not_bring_a_predecessor_back()
    {
        await BackUpAsync();
        var ids = await GetIdsAsync(First, Second);
        await StartRestoredAsync(await RestoreAsync(), First, Second);
        await Task.WhenAll(First.WaitForAsync("GET c", "old"), Second.WaitForAsync("SET a new", "+OK"));
        var expired = await MarkTimeAsync(First, Second);
        foreach (var shard in new[] { First, Second })
        {
            await shard.Nodes.StopAllAsync();
            var live = (await LoadAsync(shard.Name))[^1];
            foreach (var name in Retention.FindExpired(live, live.Snapshots[^1]))
            {
                File.Delete(Path.Combine(BackupUrl, shard.Name, name));
            }
        }

        await AssertRefusedAsync("", "may have expired", "--time", expired);
        await AssertRefusedAsync("shard2", "Choose a point before or after it", "--time", expired);

        await AssertValueAsync(await RestoreAsync("", "--time", expired, "--cluster", ids), "old");
        await AssertValueAsync(await RestoreAsync("", "--time", "2999-01-01T00:00:00Z"), "new");
    }

    [Fact]
    public async Task A_time_before_a_shard_was_added_is_restored_at_once_or_by_each_pod()
    {
        var time = await MarkTimeAsync(First, Second);
        await SetAsync(await AddThirdAsync(), "a", "new");
        await BackUpAsync();
        await AssertValueAsync(await RestoreAsync("", "--time", time), "old");
        var data = CreatePath();

        (await TryRestoreInPodAsync("shard1", data, shardCount: 2)).AssertError(1, "set shards to their number");
        (await TryRestoreInPodAsync("shard1", CreatePath(), shardCount: 3)).AssertSuccess();
        (await TryRestoreInPodAsync("shard3", data, 3, "--time", time)).AssertError(1, "their number at that time");
        (await TryRestoreInPodAsync("shard2", data, 2, "--time", time, "--cluster", await GetIdsAsync(First)))
            .AssertError(1, @"restore.cluster=ID1\,ID2");

        string[] options = ["--time", time, "--cluster", await GetIdsAsync(First, Second)];
        (await TryRestoreInPodAsync("shard1", data, 2, options)).AssertSuccess();
        (await TryRestoreInPodAsync("shard2", data, 2, options)).AssertSuccess();
        await AssertValueAsync(data, "old");
    }

    [Fact]
    public async Task Wrong_arguments_are_corrected_as_the_errors_say()
    {
        var withoutSlots = await BackUpWithoutMapAsync("early/shard1");
        var time = await MarkTimeAsync(First, Second);
        await AssertRefusedAsync("early", "had no slots yet. Choose a later time", "--time", withoutSlots);
        await AssertRefusedAsync("elsewhere", "Use the cluster's BACKUP_URL");
        await AssertRefusedAsync("", "Use --time, or add the name of one shard", "--index", "1");
        await AssertRefusedAsync("", "Choose a later point", "--time", LongAgo);
        await AssertRefusedAsync("shard2", "Choose an earlier point", "--index", "999999");
        await AssertRefusedAsync("", "from kvstore backup list", "--cluster", "typo");
        await AssertRefusedAsync("shard2", "These ranges can be restored", "--cluster", "typo");
        (await TryRestoreAsync("", BackupUrl)).AssertError(1, "Restore into a new or empty directory");
        (await First.RunToolAsync("backup list", TestRun.Token)).AssertError(1, $"as in {BackupUrl}/shard1");

        var id = await GetIdsAsync(First);
        Assert.Contains(
            id,
            (await First.RunToolAsync($"backup list --url {BackupUrl}/shard1", TestRun.Token)).AssertSuccess().Output);
        await RestoreAsync("shard2", "--index", $"{(await LoadAsync("shard2"))[0].Ranges[^1].LastIndex}");
        await AssertValueAsync(await RestoreAsync("", "--time", time, "--cluster", id), "old");
    }

    [Fact]
    public async Task The_other_shards_are_restored_one_by_one_if_the_backups_lack_one()
    {
        await BackUpAsync();
        await Task.WhenAll(SwapDataAsync(First, null), SwapDataAsync(Second, null));
        Directory.Delete(Path.Combine(BackupUrl, "shard1"), recursive: true);
        await AssertRefusedAsync("", "run kvstore shard recover");

        await SwapDataAsync(Second, await RestoreAsync("shard2"));
        await Task.WhenAll(First.RestartAsync(First, Second), Second.RestartAsync(First, Second));
        await First.GetMapAsync();
        var recovery = await Second.RunToolAsync("shard recover shard1 --accept-data-loss", TestRun.Token);
        Assert.Matches(@"takes no keys from the backups in \S+shard1\.", recovery.AssertSuccess().Error);

        Assert.Equal("$3 old", await Second.Primary.ExecuteAsync("GET a"));
    }

    [Fact]
    public async Task A_shard_with_a_damaged_log_is_named_and_restored_up_to_the_damage()
    {
        await BackUpAsync();
        await SetAsync(Second, "d", "damaged");
        var index = (await LoadAsync("shard2"))[0].Snapshots[^1].Index;
        await Eventually.IsTrueAsync(
            "the archived write", async () => (await LoadAsync("shard2"))[0].Ranges[^1].LastIndex > index);
        var id = await GetIdsAsync(Second);
        await Second.Nodes.StopAllAsync();
        Damage($"shard2/{id}/log");

        await AssertRefusedAsync("", $"Restore to index {index}");
        await AssertRefusedAsync("", $"--url {BackupUrl}/shard2 --cluster {id}");

        var data = CreatePath();
        (await TryRestoreAsync("shard2", $"{data}/shard2", "--cluster", id, "--index", $"{index}")).AssertSuccess();
        (await TryRestoreAsync("shard1", $"{data}/shard1")).AssertSuccess();
        await AssertValueAsync(data, "old");
    }

    [Fact]
    public async Task Backups_without_a_usable_snapshot_are_made_up_for_by_a_node()
    {
        await MarkTimeAsync(First, Second);
        await Eventually.IsTrueAsync("a log", async () => (await LoadAsync("shard2"))[0].Segments.Count > 0);
        var snapshots = $"shard2/{await GetIdsAsync(Second)}/snapshots";
        await Second.Nodes.StopAllAsync();
        Damage(snapshots);
        await AssertRefusedAsync("shard2", "Verify the backups");
        var verified = await KvStoreCli.RunAsync("backup", "verify", "--url", $"{BackupUrl}/shard2");
        Assert.Contains("Nothing can be restored", verified.Output);
        Directory.Delete(Path.Combine(BackupUrl, snapshots), recursive: true);

        await AssertRefusedAsync("shard2", "kvstore backup create");
        await AssertRefusedAsync("shard2", "kvstore snapshot save --data");

        var file = CreatePath();
        (await KvStoreCli.RunAsync("snapshot", "save", "--data", Second.DataDirectory, file)).AssertSuccess();
        var data = CreatePath();
        (await KvStoreCli.RunAsync("snapshot", "restore", file, "--data", $"{data}/shard2")).AssertSuccess();
        (await TryRestoreAsync("shard1", $"{data}/shard1")).AssertSuccess();
        await AssertValueAsync(data, "old");
        await Second.RestartAsync(First, Second);
        await BackUpAsync();
        await AssertValueAsync(await RestoreAsync(), "old");
    }

    [Fact]
    public async Task Keys_that_the_latest_backups_of_both_shards_lack_are_restored_from_before_their_move()
    {
        var time = await MarkTimeAsync(First, Second);
        First.Nodes.Settings["BACKUP_URL"] = "";
        await First.RestartAsync(First, Second);
        (await Second.Nodes.PostAdminAsync("/admin/shard/moves?target=shard1&slots=15495")).AssertOk();
        await Eventually.IsTrueAsync("the move's end", async () => (await Second.GetMapAsync()).Move is null);
        await Second.RunToolAsync("backup create", TestRun.Token);

        await AssertRefusedAsync("", "before or after that move on both");

        await AssertValueAsync(await RestoreAsync("", "--time", time), "old");
    }

    [Fact]
    public async Task A_member_without_slots_and_backups_is_started_empty()
    {
        var third = Create("shard3");
        await First.Nodes.PostAdminAsync($"/admin/shard/members?address={third.Entry}");
        await First.RunToolAsync("backup create", TestRun.Token);
        var data = CreatePath();

        Assert.Contains("Start it empty", (await TryRestoreAsync("", data)).AssertSuccess().Error);

        await StartRestoredAsync(data, First, Second, third);
        await First.WaitForProblemAsync("If shard3 is lost for good");
        await third.StartAsync(First, Second, third);
        await Second.WaitForAsync("GET a", "$3 old");
        await First.WaitForAsync("GET c", "$3 old");
    }

    private static async Task<string> GetIdsAsync(params TestShard[] shards) =>
        string.Join(',', (await Task.WhenAll(shards.Select(shard => shard.GetMapAsync()))).Select(m => m.ConfirmedBy));

    private async Task<IReadOnlyList<BackupHistory>> LoadAsync(string folder)
    {
        using var target = new DirectoryTarget(Path.Combine(BackupUrl, folder));
        return (await BackupCatalog.LoadAsync(target, CancellationToken.None)).Histories;
    }

    private void Damage(string folder) => Array.ForEach(
        Directory.GetFiles(Path.Combine(BackupUrl, folder), "*", SearchOption.AllDirectories),
        path => File.AppendAllText(path, "!"));

    // Returns the time of the backup.
    private async Task<string> BackUpWithoutMapAsync(string folder)
    {
        var empty = Create("empty");
        empty.Nodes.Settings["BACKUP_URL"] = Path.Combine(BackupUrl, folder);
        await empty.StartAsync();
        (await empty.RunToolAsync("backup create")).AssertSuccess();
        return BackupRange.Format((await LoadAsync(folder))[^1].Ranges[^1].LastTimeMs);
    }

    // Returns a time after all writes so far, once each of two shards has a later snapshot by its own clock.
    private async Task<string> MarkTimeAsync(params TestShard[] shards)
    {
        var ids = (await GetIdsAsync(shards)).Split(',');
        var timeMs = (await WriteAndBackUpAsync()).Max(history => history.Ranges[^1].LastTimeMs);
        await Eventually.IsTrueAsync("later snapshots", async () => (await WriteAndBackUpAsync())
            .TrueForAll(history => !ids.Contains(history.ClusterId) || history.Snapshots[^1].TimeMs > timeMs));
        return BackupRange.Format(timeMs);

        async Task<List<BackupHistory>> WriteAndBackUpAsync()
        {
            await Task.WhenAll(SetAsync(shards[0], "b", "tick"), SetAsync(shards[1], "d", "tick"));
            (await shards[0].RunToolAsync("backup create")).AssertSuccess();
            return [.. await LoadAsync("shard1"), .. await LoadAsync("shard2")];
        }
    }

    private async Task AssertRefusedAsync(string folder, string error, params string[] options)
    {
        var data = CreatePath();
        (await TryRestoreAsync(folder, data, options)).AssertError(1, error);
        Assert.False(Directory.Exists(data));
    }

    // Runs the command as the chart does.
    private Task<CliResult> TryRestoreInPodAsync(string shard, string data, int shardCount, params string[] options) =>
        KvStoreCli.RunAsync(
            ["backup", "restore", "--url", $"{BackupUrl}/{shard}", "--data", Path.Combine(data, shard), .. options],
            new() { ["SHARDS"] = string.Join(',', Enumerable.Range(1, shardCount).Select(n => $"shard{n}=a:1")) });

    private async Task<TestShard[]> StartCopyAsync(string data, string backupUrl)
    {
        var shards = Directory.GetDirectories(data).Order().Select(path => Create(Path.GetFileName(path))).ToArray();
        foreach (var shard in shards)
        {
            shard.Nodes.Settings["BACKUP_URL"] = backupUrl;
            await SwapDataAsync(shard, Path.Combine(data, shard.Name));
        }

        await TestShard.StartAllAsync(shards);
        return shards;
    }

    // The last shard has the key a, whether there are two or three.
    private async Task AssertValueAsync(string data, string value)
    {
        var shards = await StartCopyAsync(data, backupUrl: "");
        Assert.Equal($"$3 {value}", await shards[^1].Primary.ExecuteAsync("GET a"));
    }
}
