using System.Net;
using KvStore.Client;
using KvStore.Tests.Cli;

namespace KvStore.Tests.Sharding;

/// <summary>All shards are restored to a point before a third was added.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class ShardGenerationTests : ShardDisasterTestBase
{
    [Fact]
    public async Task A_later_restore_leaves_the_abandoned_shard_out()
    {
        await AbandonThirdAsync();
        await BackUpAsync();

        var data = await RestoreAsync();

        Assert.Equal(["shard1", "shard2"], Directory.GetDirectories(data).Select(Path.GetFileName).Order());
        await StartRestoredAsync(data, First, Second);
        await Second.WaitForAsync("GET a", "$3 new");
    }

    [Fact]
    public async Task The_abandoned_shard_gets_no_slots_if_it_is_restored_by_itself_with_the_others()
    {
        var third = await AbandonThirdAsync();
        await BackUpAsync();
        await SwapDataAsync(third, await RestoreAsync("shard3"));

        await StartRestoredAsync(await RestoreAsync(), First, Second, third);
        await third.RestartAsync(First, Second, third);

        await Second.WaitForAsync("GET a", "$3 new");
        await third.WaitForProblemAsync("shard3 is no member");
        await SwapDataAsync(third, data: null);
        await third.RestartAsync(First, Second, third);
        (await First.RunToolAsync($"shard add {third.Url}", TestRun.Token)).AssertSuccess();
        Assert.Equal("$3 new", await third.Primary.ExecuteAsync("GET a"));
    }

    [Fact]
    public async Task The_abandoned_shard_stops_for_good_when_it_returns_and_can_be_added_again_empty()
    {
        var third = await AbandonThirdAsync();
        third.HasLongPolls = true;

        await third.RestartAsync(First, Second, third);

        Assert.StartsWith("-CLUSTERDOWN", await third.Primary.ExecuteAsync("SET a stale"));
        await third.WaitForProblemAsync("has been replaced");
        (await First.RunToolAsync($"shard add {third.Url}", TestRun.Token)).AssertError(1, "has been replaced");
        Assert.Equal("$3 new", await Second.Primary.ExecuteAsync("GET a"));
        await SwapDataAsync(third, data: null);
        await third.RestartAsync(First, Second, third);
        (await First.RunToolAsync($"shard add {third.Url}", TestRun.Token)).AssertSuccess();
        Assert.Equal("$3 new", await third.Primary.ExecuteAsync("GET a"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_operator_decides_about_a_later_shard_that_is_still_listed_and_running(bool isKept)
    {
        await BackUpAsync();
        var data = await RestoreAsync();
        var third = await AddThirdAsync();
        await SetAsync(third, "a", "new");

        await StartRestoredAsync(data, First, Second, third);

        await First.WaitForProblemAsync("shard3 was added after the restored point");
        if (isKept)
        {
            (await First.RunToolAsync("shard recover shard1 --accept-data-loss", TestRun.Token)).AssertSuccess();
            await Second.WaitForAsync("GET a", $"-MOVED 15495 {third.RedisAddress}");
            Assert.Equal("$3 new", await third.Primary.ExecuteAsync("GET a"));
        }
        else
        {
            await SwapDataAsync(third, data: null);
            await third.RestartAsync(First, Second, third);
            await Second.WaitForAsync("GET a", "$3 old");
        }
    }

    [Fact]
    public async Task Shards_of_two_restores_of_the_same_point_do_not_serve_together()
    {
        await BackUpAsync();
        var again = await RestoreAsync();
        await StartRestoredAsync(await RestoreAsync(), First, Second);
        await Second.WaitForAsync("SET a abandoned", "+OK");
        var abandoned = await SwapDataAsync(Second, data: null);
        await StartRestoredAsync(again, First, Second);
        await Second.WaitForAsync("SET a new", "+OK");

        var current = await SwapDataAsync(Second, abandoned);
        await Second.RestartAsync(First, Second);

        await Second.WaitForProblemAsync("come from different restores");
        using var anonymous = new HttpClient(NodeClient.CreateHandler(null)) { BaseAddress = new(Second.Url) };
        (await anonymous.FetchAsync("/state")).AssertProblem(HttpStatusCode.ServiceUnavailable);
        await SwapDataAsync(Second, current);
        await Second.RestartAsync(First, Second);
        await Second.WaitForAsync("GET a", "$3 new");
        await First.WaitForAsync("GET c", "$3 old");
    }

    [Fact]
    public async Task The_keys_of_a_replaced_shard_can_be_read_from_a_copy_that_runs_alone()
    {
        var third = await AbandonThirdAsync();
        await third.RestartAsync(First, Second, third);
        await third.WaitForProblemAsync("has been replaced");
        var (file, copy) = (CreatePath(), Create("shard3"));
        (await KvStoreCli.RunAsync("snapshot", "save", "--data", await SwapDataAsync(third, null), file))
            .AssertSuccess();
        (await KvStoreCli.RunAsync("snapshot", "restore", file, "--data", copy.DataDirectory)).AssertSuccess();
        await copy.StartAsync(copy);

        (await copy.RunToolAsync("shard recover shard1 shard2 --remove --accept-data-loss", TestRun.Token))
            .AssertSuccess();

        Assert.Equal("$3 old", await copy.Primary.ExecuteAsync("GET a"));
        Assert.Equal("$3 new", await Second.Primary.ExecuteAsync("GET a"));
    }

    [Fact]
    public async Task A_shard_from_the_backups_of_an_abandoned_restore_waits_until_it_is_restored_from_the_right_ones()
    {
        await BackUpAsync();
        var again = await RestoreAsync();
        await StartRestoredAsync(await RestoreAsync(), First, Second);
        await Second.WaitForAsync("SET a abandoned", "+OK");
        await BackUpAsync();
        var abandoned = await RestoreAsync("shard2");
        await StartRestoredAsync(again, First, Second);
        await Second.WaitForAsync("SET a new", "+OK");
        await BackUpAsync();
        var id = (await Second.GetMapAsync()).ClusterId;

        await SwapDataAsync(Second, abandoned);
        await Second.RestartAsync(First, Second);

        await Second.WaitForProblemAsync("The data of shard2 and that of another shard come from different restores");
        await SwapDataAsync(Second, await RestoreAsync("shard2", "--cluster", id));
        await Second.RestartAsync(First, Second);
        await Second.WaitForAsync("GET a", "$3 new");
    }

    [Fact]
    public async Task Restored_shards_wait_for_a_listed_shard_until_it_is_deleted_from_the_list()
    {
        await BackUpAsync();

        await StartRestoredAsync(await RestoreAsync(), First, Second, Create("shard3"));

        await First.WaitForProblemAsync("shard3 is in SHARDS, but was no member");
        await Task.WhenAll(First.RestartAsync(First, Second), Second.RestartAsync(First, Second));
        await Second.WaitForAsync("GET a", "$3 old");
    }

    private async Task<TestShard> AbandonThirdAsync()
    {
        await BackUpAsync();
        var data = await RestoreAsync();
        var third = await AddThirdAsync();
        await third.Nodes.StopAllAsync();
        await StartRestoredAsync(data, First, Second);
        await First.WaitForAsync("GET c", "$3 old");
        await Second.WaitForAsync("SET a new", "+OK");
        return third;
    }
}
