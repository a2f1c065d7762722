using System.Net;
using KvStore.Node.Sharding;
using KvStore.Storage;
using KvStore.Tests.Cli;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Sharding;

/// <summary>One shard is lost. The tests follow the advice in the errors, and docs/how-to/recover.md.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class ShardReplacementTests(ITestOutputHelper output) : ShardDisasterTestBase
{
    [Fact]
    public async Task A_shard_that_was_restored_elsewhere_serves_nothing_when_it_returns_and_is_not_backed_up()
    {
        var successor = await RestoreSecondElsewhereAsync();
        Second.HasLongPolls = true;

        await Second.RestartAsync(First, Second);

        Assert.StartsWith("-CLUSTERDOWN", await Second.Primary.ExecuteAsync("SET d stale NX"));
        await Eventually.IsTrueAsync("the end to be stored", async () => (await Second.GetMapAsync()).IsReplaced);
        var old = await Second.GetMapAsync();
        var late = $"/admin/shard/messages?map_id={old.Id}&sender=shard2&cluster_id={old.ClusterId}";
        (await First.Nodes.PostAdminAsync(late)).AssertProblem(HttpStatusCode.Conflict);
        Second.HasLongPolls = false;
        await First.Nodes.StopAllAsync();
        await Second.RestartAsync(First, Second);
        Assert.Contains("has been replaced", await Second.Primary.ExecuteAsync("SET d stale NX"));
        await Second.Nodes.StopAllAsync();
        await First.RestartAsync(First, successor);
        await SwapDataAsync(successor, await RestoreAsync("shard2"));
        await successor.RestartAsync(First, successor);
        await successor.WaitForAsync("GET a", "$3 new");
    }

    [Fact]
    public async Task A_shard_that_is_recovered_from_a_read_replica_counts_as_restored()
    {
        // Only a process can reopen its store.
        await using var guests = new ProcessCluster(output) { Size = 0, WriteQuorum = null, Secret = TestShard.Secret };
        guests.Settings["SHARD"] = Second.Name;
        guests.Settings["SHARDS"] = Second.Nodes.Settings["SHARDS"];
        guests.Settings["READ_REPLICA"] = "true";
        var replica = guests.CreateJoiningNode("far", via: Second.Nodes.Leader);
        await guests.StartAndWaitAsync(replica);
        await replica.WaitForHealthAsync(HttpStatusCode.OK);
        await Eventually.IsTrueAsync(
            "the proxy to know it", () => Task.FromResult(Second.Primary.Tracker.Readers.CountClients().Count == 2));
        await Second.Nodes.StopNodeAsync("leader");

        await Eventually.IsTrueAsync("the recovery", async () =>
        {
            string[] command = ["recover", "--stopped", "leader", "--node", replica.Url];
            return (await KvStoreCli.RunAsync(command, new() { ["CLUSTER_SECRET"] = TestShard.Secret })).ExitCode == 0;
        });

        await Second.WaitForAsync("GET a", "$3 old");
        await SetAsync(Second, "a", "new");
        Assert.Equal(1, (await First.GetMapAsync()).FindMember("shard2")!.Incarnation);
    }

    [Fact]
    public async Task A_restore_asks_which_backups_count_if_a_replaced_shard_has_written_the_last()
    {
        var successor = await RestoreSecondElsewhereAsync();
        var id = (await successor.GetMapAsync()).ConfirmedBy;
        await Task.WhenAll(First.Nodes.StopAllAsync(), successor.Nodes.StopAllAsync());
        await First.Primary.DisposeAsync();
        await Second.RestartAsync(First, Second);
        await SetAsync(Second, "a", "stale");
        await Second.RunToolAsync("backup create", TestRun.Token);

        (await TryRestoreAsync("", CreatePath())).AssertError(1, "Choose one with --cluster");
        (await TryRestoreAsync("shard2", CreatePath())).AssertError(1, "Choose one with --cluster");

        var data = await RestoreAsync("", "--cluster", id);
        TestShard[] restored = [Create("shard1"), Create("shard2")];
        await Task.WhenAll(restored.Select(shard => SwapDataAsync(shard, Path.Combine(data, shard.Name))));
        await TestShard.StartAllAsync(restored);
        Assert.Equal("$3 new", await restored[1].Primary.ExecuteAsync("GET a"));
    }

    [Fact]
    public async Task A_restored_copy_replaces_nothing_while_the_other_shards_have_another_address_for_it()
    {
        await BackUpAsync();
        var copy = Create("shard2");
        await SwapDataAsync(copy, await RestoreAsync("shard2"));

        await copy.StartAsync(First, copy);

        await copy.WaitForProblemAsync("shard1 has yet to find");
        await First.RestartAsync(First, Second);
        await SetAsync(First, "c", "new");
        await SetAsync(Second, "a", "new");
        Assert.Equal(0, (await First.GetMapAsync()).FindMember("shard2")!.Incarnation);
        Assert.Null((await copy.GetMapAsync()).OwnIncarnation);
    }

    [Theory]
    [InlineData("its directory", "$3 old")]
    [InlineData("a backup", "$3 old")]
    [InlineData("nothing", "$-1")]
    public async Task A_shard_that_starts_empty_waits_for_its_data_or_for_the_operator(string remedy, string value)
    {
        await BackUpAsync();
        var directory = await SwapDataAsync(Second, data: null);
        await Second.RestartAsync(First, Second);
        await Second.WaitForProblemAsync("shard2 has started without its data");
        Assert.StartsWith("-CLUSTERDOWN", await Second.Primary.ExecuteAsync("GET a"));
        Assert.Contains(
            "8192-16383", (await First.RunToolAsync("shard recover shard2", TestRun.Token)).AssertExitCode(3).Output);

        if (remedy == "nothing")
        {
            (await First.RunToolAsync("shard recover shard2 --accept-data-loss", TestRun.Token)).AssertSuccess();
        }
        else
        {
            await SwapDataAsync(Second, remedy == "a backup" ? await RestoreAsync("shard2") : directory);
            await Second.RestartAsync(First, Second);
        }

        await Second.WaitForAsync("GET a", value);
    }

    [Fact]
    public async Task A_wiped_shard_whose_settings_name_no_other_does_not_start_a_cluster()
    {
        await SwapDataAsync(First, data: null);

        await First.RestartAsync(First);

        await First.WaitForProblemAsync("shard1 has started without its data");
        (await Second.RunToolAsync("shard recover shard1 --accept-data-loss", TestRun.Token)).AssertSuccess();
        Assert.Equal("$-1", await First.Primary.ExecuteAsync("GET c"));
        Assert.Equal($"-MOVED 15495 {Second.RedisAddress}", await First.Primary.ExecuteAsync("GET a"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Wiped_shards_that_have_started_a_cluster_stop_when_an_old_shard_finds_them(bool areRestored)
    {
        var third = await AddThirdAsync();
        await SetAsync(Second, "d", "old");
        await BackUpAsync();
        var maps = await Task.WhenAll(First.GetMapAsync(), Second.GetMapAsync());
        await third.Nodes.StopAllAsync();
        await Task.WhenAll(SwapDataAsync(First, data: null), SwapDataAsync(Second, data: null));
        await Task.WhenAll(First.RestartAsync(First, Second), Second.RestartAsync(First, Second));
        await Second.WaitForAsync("GET a", "$-1");

        await third.RestartAsync(First, Second, third);

        await Second.WaitForProblemAsync("shard3 of another cluster expects");
        await third.WaitForProblemAsync("has the data of another cluster");
        if (!areRestored)
        {
            await third.Nodes.StopAllAsync();
            await Second.WaitForAsync("GET a", "$-1");
            return;
        }

        await SwapDataAsync(First, await RestoreAsync("shard1", "--cluster", maps[0].ClusterId));
        await SwapDataAsync(Second, await RestoreAsync("shard2", "--cluster", maps[1].ClusterId));
        await Task.WhenAll(First.RestartAsync(First, Second, third), Second.RestartAsync(First, Second, third));
        await Second.WaitForAsync("GET d", "$3 old");
        await third.WaitForAsync("GET a", "$3 old");
    }

    [Fact]
    public async Task A_shard_whose_volumes_are_rolled_back_to_before_a_move_serves_only_after_a_restore()
    {
        await SetAsync(Second, "d", "old");
        var volume = await SwapDataAsync(Second, data: null);
        Microsoft.VisualBasic.FileIO.FileSystem.CopyDirectory(volume, Second.DataDirectory);
        await Second.RestartAsync(First, Second);
        (await Second.Nodes.PostAdminAsync("/admin/shard/moves?target=shard1&slots=15495")).AssertOk();
        await First.WaitForAsync("SET a new", "+OK");
        await SwapDataAsync(Second, volume);
        Second.HasLongPolls = true;

        await Second.RestartAsync(First, Second);

        Assert.Contains("kvstore snapshot save", await Second.Primary.ExecuteAsync("SET a stale"));
        var file = CreatePath();
        (await KvStoreCli.RunAsync("snapshot", "save", "--data", await SwapDataAsync(Second, null), file))
            .AssertSuccess();
        (await KvStoreCli.RunAsync("snapshot", "restore", file, "--data", Second.DataDirectory)).AssertSuccess();
        await Second.RestartAsync(First, Second);
        await Second.WaitForAsync("GET d", "$3 old");
        Assert.Equal("$3 new", await First.Primary.ExecuteAsync("GET a"));
    }

    [Fact]
    public async Task An_empty_shard_does_not_act_on_a_consent_from_long_ago()
    {
        await SwapDataAsync(Second, data: null);
        await Second.RestartAsync(First, Second);
        await Second.WaitForProblemAsync("has started without its data");

        await Second.Nodes.Leader.Services.GetRequiredService<MoveContext>()
            .UpdateAsync(map => map with { AcceptedLoss = SlotSet.Parse("8192-16383"), AcceptedAtMs = 1 });

        await Eventually.IsTrueAsync("its end", async () => (await Second.GetMapAsync()).AcceptedLoss is null);
        Assert.Null((await Second.GetMapAsync()).OwnIncarnation);
    }

    [Fact]
    public async Task A_shard_that_is_restored_to_before_it_got_slots_does_not_serve_them_empty()
    {
        var third = await AddThirdAsync();
        await BackUpAsync();
        var early = await RestoreAsync("shard2");
        (await First.RunToolAsync("shard remove shard3", TestRun.Token)).AssertSuccess();
        await third.Nodes.StopAllAsync();
        await third.Primary.DisposeAsync();

        await SwapDataAsync(Second, early);
        await Second.RestartAsync(First, Second);

        await Second.WaitForProblemAsync("No shard has the keys of the slots 13653-16383");
        await SwapDataAsync(Second, await RestoreAsync("shard2"));
        await Second.RestartAsync(First, Second);
        await Second.WaitForAsync("GET a", "$3 old");
    }

    [Fact]
    public async Task A_lost_shard_is_removed_with_one_command_and_its_keys_come_back_from_the_backups()
    {
        const string Recover = "shard recover shard2 --remove --accept-data-loss";
        await BackUpAsync();
        var id = (await Second.GetMapAsync()).ConfirmedBy;
        var index = (await Second.Primary.GetStatusAsync()).GetInt64("commit_index");
        await BackUpAsync();
        (await First.RunToolAsync(Recover, TestRun.Token)).AssertError(1, "shard2 is running with its data");
        await Second.Nodes.StopAllAsync();
        await Second.Primary.DisposeAsync();
        (await First.RunToolAsync("shard remove shard2", TestRun.Token)).AssertError(1, "kvstore shard recover shard2");
        (await First.RunToolAsync("shard recover shard2 --accept-data-loss", TestRun.Token)).AssertError(1, "--remove");
        (await First.RunToolAsync("shard recover shard2 --remove", TestRun.Token)).AssertExitCode(3);

        Assert.Contains("stay stopped", (await First.RunToolAsync(Recover, TestRun.Token)).AssertSuccess().Output);

        Assert.Equal("$-1", await First.Primary.ExecuteAsync("GET a"));
        (await First.RunToolAsync(
            $"backup restore-keys --url {BackupUrl}/shard2 --cluster {id} --index {index} --match *",
            TestRun.Token)).AssertSuccess();
        Assert.Equal("$3 old", await First.Primary.ExecuteAsync("GET a"));
        Second.HasLongPolls = true;
        await Second.StartAsync(First, Second);
        Assert.StartsWith("-CLUSTERDOWN", await Second.Primary.ExecuteAsync("GET a"));
        await BackUpAsync();
        Assert.Equal(["shard1"], Directory.GetDirectories(await RestoreAsync()).Select(Path.GetFileName));
    }

    [Fact]
    public async Task A_user_is_revoked_while_a_shard_is_lost_and_does_not_return_with_its_backup()
    {
        (await First.RunToolAsync("shard exec ACL SETUSER shop on >password ~* +@all", TestRun.Token)).AssertSuccess();
        await BackUpAsync();
        await SwapDataAsync(Second, await RestoreAsync("shard2"));
        await Second.Primary.DisposeAsync();
        (await First.RunToolAsync("shard exec ACL DELUSER shop", TestRun.Token)).AssertError(1, "--skip shard2");

        (await First.RunToolAsync("shard exec --skip shard2 ACL DELUSER shop", TestRun.Token)).AssertSuccess();

        await Second.StartAsync(First, Second);
        await Second.WaitForAsync("GET a", "$3 old");
        Assert.StartsWith("-WRONGPASS", await First.Primary.ExecuteAsync("AUTH shop password"));
        Assert.StartsWith("-WRONGPASS", await Second.Primary.ExecuteAsync("AUTH shop password"));
    }

    private async Task<TestShard> RestoreSecondElsewhereAsync()
    {
        await BackUpAsync();
        await Second.Nodes.StopAllAsync();
        var successor = Create("shard2");
        await SwapDataAsync(successor, await RestoreAsync("shard2"));
        await Task.WhenAll(successor.StartAsync(First, successor), First.RestartAsync(First, successor));
        await successor.WaitForAsync("SET a new", "+OK");
        await BackUpAsync();
        return successor;
    }
}
