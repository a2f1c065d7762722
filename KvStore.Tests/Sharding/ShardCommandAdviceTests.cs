using System.Net;
using KvStore.Client;
using KvStore.Tests.Cli;

namespace KvStore.Tests.Sharding;

/// <summary>Provokes the errors of the <c>kvstore shard</c> commands, and follows their advice.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class ShardCommandAdviceTests : ShardDisasterTestBase
{
    private const string Recover = "shard recover shard2 --accept-data-loss";

    [Fact]
    public async Task An_empty_replacement_needs_the_settings_of_the_cluster()
    {
        await SwapDataAsync(Second, data: null);
        await RestartAsync(Second, backupUrl: "", First, Second);
        await Second.WaitForProblemAsync("has started without its data");

        await AssertRefusedAsync(Recover, "BACKUP_URL is unset on shard2");

        await RestartAsync(Second, BackupUrl, First, Second);
        await RunAsync(Recover);
        await SetAsync(Second, "a", "new");
    }

    [Fact]
    public async Task The_diff_reports_the_variables_of_a_restored_shard()
    {
        await BackUpAsync();
        await SwapDataAsync(Second, await RestoreAsync("shard2"));
        await RestartAsync(Second, backupUrl: "", First, Second);
        await Second.WaitForAsync("GET a", "$3 old");

        var diff = await First.RunToolAsync("shard diff", TestRun.Token);

        Assert.Matches("variable BACKUP_URL differs: .* unset on shard2", diff.AssertExitCode(3).Output);
        await RestartAsync(Second, BackupUrl, First, Second);
        await RunAsync("shard diff");
    }

    [Fact]
    public async Task A_recovery_does_not_succeed_while_shards_have_diverged()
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
        await Second.WaitForProblemAsync("different restores");

        await AssertRefusedAsync(Recover, "different restores");

        await SwapDataAsync(Second, current);
        await Second.RestartAsync(First, Second);
        await Second.WaitForAsync("GET a", "$3 new");
    }

    [Fact]
    public async Task A_recovery_needs_all_other_shards_with_their_data()
    {
        var third = await AddThirdAsync();
        await BackUpAsync();
        await AssertRefusedAsync("shard recover shard9", "The shards are shard1, shard2, shard3");
        await AssertRefusedAsync("shard recover shard1 shard2 shard3 --remove", "At least one shard must remain");
        await Task.WhenAll(LoseAsync(Second), LoseAsync(third));

        await AssertRefusedAsync(Recover, "Restore its backup or start it empty");
        await Second.StartAsync(First, Second, third);
        await Second.GetMapAsync();
        await AssertRefusedAsync(Recover, "Start it, or name it too");
        await third.StartAsync(First, Second, third);
        await third.GetMapAsync();
        await AssertRefusedAsync(Recover, "Restore it first, or name it too");
        (await First.RunToolAsync("shard recover shard2 shard3", TestRun.Token)).AssertExitCode(3);
        await SwapDataAsync(third, await RestoreAsync("shard3"));
        await third.RestartAsync(First, Second, third);
        await RunAsync(Recover);

        await AssertRefusedAsync("shard recover shard3 --remove", "run kvstore shard remove afterwards");
        await RunAsync("shard remove shard3");
        Assert.Equal("$3 old", await Second.Primary.ExecuteAsync("GET a"));
    }

    [Fact]
    public async Task An_interrupted_removal_of_a_lost_shard_is_finished()
    {
        await LoseAsync(Second);
        await CallAsync(client => client.DeclareLostAsync(new(First.Url), "shard2", default));

        await First.WaitForAsync("GET a", "run kvstore shard recover shard2 --remove");
        await AssertRefusedAsync(Recover, "To finish its removal, add --remove");

        await RunAsync($"{Recover} --remove");
        Assert.Equal("$3 old", await First.Primary.ExecuteAsync("GET c"));
    }

    [Fact]
    public async Task Removing_a_shard_that_is_down_behind_its_proxy_fails_without_retries()
    {
        using var http = new HttpMessageInvoker(new ProxyWithoutNodes(new(Second.Url)));
        var urls = new[] { First, Second }.ToDictionary(shard => shard.Name, shard => new Uri(shard.Url));
        var removal = new ShardRebalancer(CreateClient(http), urls, ["shard2"])
        {
            OnProgress = (status, _) => Assert.DoesNotContain("shard2", status),
        };

        var error = await Assert.ThrowsAsync<NodeException>(() => removal.PlanAsync(TestRun.Token));

        Assert.Contains("Run the command again when it is up", error.Message);
        await RunAsync("shard remove shard2");
        Assert.Equal("$3 old", await First.Primary.ExecuteAsync("GET a"));
    }

    [Fact]
    public async Task A_rebalancer_that_lacks_a_member_refers_to_the_tool()
    {
        var urls = new Dictionary<string, Uri> { [First.Name] = new(First.Url) };

        var error = await Assert.ThrowsAsync<NodeException>(() => CallAsync(
            client => new ShardRebalancer(client, urls, []) { OutageTimeout = TimeSpan.Zero }.RunAsync(default)));

        Assert.Contains("Run kvstore shard rebalance", error.Message);
        await RunAsync("shard rebalance");
        Assert.Equal("$3 old", await Second.Primary.ExecuteAsync("GET a"));
    }

    [Fact]
    public async Task No_shard_is_admitted_while_a_member_does_not_serve()
    {
        await BackUpAsync();
        await SwapDataAsync(Second, data: null);
        var third = Create("shard3");
        await Task.WhenAll(Second.RestartAsync(First, Second), third.StartAsync(First, Second, third));
        await Second.WaitForProblemAsync("has started without its data");
        var urls = new[] { First, Second, third }.ToDictionary(shard => shard.Name, shard => new Uri(shard.Url));

        await Assert.ThrowsAsync<NodeException>(() => CallAsync(
            client => new ShardRebalancer(client, urls, []) { OutageTimeout = TimeSpan.Zero }.RunAsync(default)));

        Assert.DoesNotContain("shard3", (await First.GetMapAsync()).MemberNames);
        await SwapDataAsync(Second, await RestoreAsync("shard2"));
        await Second.RestartAsync(First, Second);
        await RunAsync($"shard add {third.Url}");
        Assert.Equal("$3 old", await third.Primary.ExecuteAsync("GET a"));
    }

    // The chart's hook adds every shard that has pods.
    [Fact]
    public async Task Empty_nodes_that_were_removed_as_lost_are_added_once_they_are_wiped()
    {
        await SwapDataAsync(Second, data: null);
        await Second.RestartAsync(First, Second);
        await Second.WaitForProblemAsync("has started without its data");
        await RunAsync($"{Recover} --remove");

        await AssertRefusedAsync($"shard add {Second.Url}", "shard2 has old data");

        await AddEmptyAsync(Second, First, Second);
        Assert.Equal("$3 old", await First.Primary.ExecuteAsync("GET c"));
    }

    [Fact]
    public async Task An_abandoned_shard_that_reaches_no_other_is_blamed_and_not_a_later_member()
    {
        await BackUpAsync();
        var data = await RestoreAsync();
        var third = await AddThirdAsync();
        await third.Nodes.StopAllAsync();
        await StartRestoredAsync(data, First, Second);
        await Second.WaitForAsync("GET a", "$3 old");
        var fourth = Create("shard4");
        await fourth.StartAsync(First, Second, fourth);
        await RunAsync($"shard add {fourth.Url}");
        await third.RestartAsync(Create("shard1"), Create("shard2"), third);
        await SetAsync(third, "a", "stale");

        await AssertRefusedAsync($"shard add {third.Url}", "shard3 has old data");

        Assert.Equal("$3 old", await fourth.Primary.ExecuteAsync("GET a"));
    }

    [Fact]
    public async Task A_replaced_shard_without_slots_is_added_only_empty()
    {
        await BackUpAsync();
        var data = await RestoreAsync();
        var third = await JoinAndStopThirdAsync();
        await StartRestoredAsync(data, First, Second);
        await Second.WaitForAsync("GET a", "$3 old");
        await third.StartAsync(First, Second, third);
        await Eventually.IsTrueAsync("the end to be stored", async () => (await third.GetMapAsync()).IsReplaced);

        await AssertRefusedAsync($"shard add {third.Url} --dry-run", "shard3 has old data");

        await AddEmptyAsync(third, First, Second, third);
        Assert.Equal("$3 old", await third.Primary.ExecuteAsync("GET a"));
    }

    [Fact]
    public async Task The_settings_of_a_shard_that_was_removed_while_down_are_compared()
    {
        var third = await JoinAndStopThirdAsync();
        await RunAsync("shard remove shard3");
        third.Nodes.Settings["BACKUP_URL"] = "";
        await third.StartAsync(Create("shard1"), Create("shard2"), third);

        await AssertRefusedAsync($"shard add {third.Url} --dry-run", "BACKUP_URL is unset on shard3");

        await RestartAsync(third, BackupUrl, First, Second, third);
        await RunAsync($"shard add {third.Url}");
        Assert.Equal("$3 old", await third.Primary.ExecuteAsync("GET a"));
    }

    [Fact]
    public async Task A_cluster_with_keys_of_its_own_is_added_only_empty()
    {
        var third = Create("shard3");
        var add = $"shard add {third.Url}";
        await third.StartAsync();
        (await third.RunToolAsync("shard exec SET a own", TestRun.Token)).AssertError(1, "with any Redis client");
        await SetAsync(third, "a", "own");
        await AssertRefusedAsync(add, "nodes that have SHARD and SHARDS");
        await third.RestartAsync(First, Second, third);
        await AssertRefusedAsync(add, "shard3 has keys");
        (await third.RunToolAsync(add, TestRun.Token)).AssertError(1, "Pass a shard that has slots with --node");

        await third.RestartAsync();
        (await third.RunToolAsync("shard rebalance", TestRun.Token)).AssertError(1, "kvstore shard convert");
        (await third.RunToolAsync("shard convert --watch 0.1", TestRun.Token)).AssertSuccess();
        await third.RestartAsync(third);
        await third.WaitForAsync("GET a", "$3 own");
        await AssertRefusedAsync(add, "A new shard needs empty data directories, and all shards in SHARDS");

        await AddEmptyAsync(third, First, Second, third);
        Assert.Equal("$3 old", await third.Primary.ExecuteAsync("GET a"));
    }

    [Fact]
    public async Task Wrong_arguments_are_corrected_as_the_errors_say()
    {
        var twin = Create("shard2");
        await twin.StartAsync(First, twin);
        await AssertRefusedAsync($"shard add {twin.Url}", "another SHARD");
        await AssertRefusedAsync("shard add db3", "no HTTP address such as");
        await AssertRefusedAsync("shard remove shard1 shard2", "At least one shard must remain");
        await AssertRefusedAsync("shard diff --skip shard1 --skip shard2", "--skip names every shard");
        await AssertRefusedAsync("shard diff --skip shard1,shard2", "--skip names every shard");
        await AssertRefusedAsync("shard diff --skip shrad2", "is none of the shards shard1, shard2");
        (await First.RunToolAsync("shard rebalance --node ftp://db1", TestRun.Token))
            .AssertError(2, "must be an HTTP address");
        (await KvStoreCli.RunAsync("shard", "rebalance", "--node", First.Url)).AssertError(1, "Set CLUSTER_SECRET");

        var third = await AddThirdAsync();
        await RunAsync("shard diff --skip shard2");
        await RunAsync("shard remove shard1 shard2");
        Assert.Equal("$3 old", await third.Primary.ExecuteAsync("GET a"));
    }

    private static Task RestartAsync(TestShard shard, string backupUrl, params TestShard[] listed)
    {
        shard.Nodes.Settings["BACKUP_URL"] = backupUrl;
        return shard.RestartAsync(listed);
    }

    private static async Task CallAsync(Func<ShardClient, Task> call)
    {
        using var http = new HttpMessageInvoker(NodeClient.CreateHandler(null));
        await call(CreateClient(http));
    }

    private static ShardClient CreateClient(HttpMessageInvoker http) => new(new NodeClient(http)
    {
        Credentials = new("Bearer", TestShard.Secret),
        StatusTimeout = Eventually.Deadline,
        OperationTimeout = Eventually.Deadline,
    });

    private async Task RunAsync(string command) => (await First.RunToolAsync(command)).AssertSuccess();

    private async Task AssertRefusedAsync(string command, string error) =>
        (await First.RunToolAsync(command)).AssertError(1, error);

    private async Task LoseAsync(TestShard shard)
    {
        await shard.Primary.DisposeAsync();
        await SwapDataAsync(shard, data: null);
    }

    private async Task AddEmptyAsync(TestShard shard, params TestShard[] listed)
    {
        await SwapDataAsync(shard, data: null);
        await shard.RestartAsync(listed);
        await RunAsync($"shard add {shard.Url}");
    }

    // The third shard becomes a member without slots.
    private async Task<TestShard> JoinAndStopThirdAsync()
    {
        var third = Create("shard3");
        await third.StartAsync(First, Second, third);
        await CallAsync(client => client.AddShardAsync(new(First.Url), third.Entry, default));
        await third.WaitForAsync("EVAL \"return 'joined'\" 0", "$6 joined");
        await third.Primary.DisposeAsync();
        await third.Nodes.StopAllAsync();
        return third;
    }

    // A real one first holds the request, in case a leader appears.
    private sealed class ProxyWithoutNodes(Uri url) : DelegatingHandler(NodeClient.CreateHandler(null))
    {
        protected override Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken) => request.RequestUri!.Port == url.Port
            ? Task.FromResult(new HttpResponseMessage(HttpStatusCode.ServiceUnavailable))
            : base.SendAsync(request, cancellationToken);
    }
}
