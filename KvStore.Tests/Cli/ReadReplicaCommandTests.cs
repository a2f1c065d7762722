using System.Net;

namespace KvStore.Tests.Cli;

/// <summary>Read replicas and zones, as operators and clients see them: three voters in zone east.</summary>
public sealed class ReadReplicaCommandTests : IAsyncLifetime
{
    private readonly TestCluster _cluster = new() { Size = 3, Settings = { ["ZONE"] = "east" } };

    public async ValueTask InitializeAsync()
    {
        await _cluster.InitializeAsync();
        var replica = await _cluster.StartJoiningNodeAsync(
            "far", _cluster.Followers[0], new() { ["READ_REPLICA"] = "true", ["ZONE"] = "west" });
        await replica.WaitForHealthAsync(HttpStatusCode.OK);
        await _cluster.Leader.WaitForStatusAsync(
            "to record every zone", status => status.GetArray("members").All(member => member.HasProperty("zone")));
    }

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task A_read_replica_counts_only_while_it_is_promoted()
    {
        (await RunAsync($"member add far {_cluster["far"].Url} --read-replica --wait")).AssertSuccess();
        (await RunAsync($"member add far {_cluster["far"].Url}")).AssertError(1, "as a read replica");
        (await RunAsync($"member sync {_cluster.NodesSetting}")).AssertSuccess();
        Assert.Matches("3 voters and 1 read replica", (await RunAsync("member list")).Output);
        Assert.Equal(2, await CountFollowersAsync());
        (await RunAsync("transfer-leader far")).AssertError(1, "far is a read replica");
        Assert.Equal(HttpStatusCode.Conflict, (await _cluster.PostAdminAsync("/admin/handover/far")).Status);
        var quorum = await _cluster.PostAdminAsync("/config/quorum", new { quorum = 3 });
        Assert.Contains("between 1 and 2", quorum.Text, StringComparison.Ordinal);

        Assert.StartsWith("far is a voter.", (await RunAsync("member promote far")).Output, StringComparison.Ordinal);
        Assert.Equal(3, await CountFollowersAsync());

        (await RunAsync("member demote leader")).AssertSuccess();
        Assert.Matches(@"\nleader +\S+ +read-replica", (await RunAsync("member list")).Output);
        (await RunAsync("member demote nobody")).AssertError(1, "not a member");
    }

    [Fact]
    public async Task A_sync_that_lists_the_read_replicas_demotes_removes_and_adds_them()
    {
        var sync = $"member sync {_cluster.NodesSetting} --read-replicas";
        (await RunAsync("member promote far")).AssertSuccess();

        Assert.Matches(@"has 4 voters\.", (await RunAsync($"{sync} far={_cluster["far"].Url} --skip-catch-up")).Output);
        Assert.Matches("3 voters and 1 read replica", (await RunAsync($"{sync} far={_cluster["far"].Url}")).Output);
        Assert.Matches(@"has 3 voters\.", (await RunAsync($"{sync} none")).Output);
        Assert.Matches("3 voters and 1 read replica", (await RunAsync($"{sync} far={_cluster["far"].Url}")).Output);
        (await RunAsync($"{sync} {_cluster.NodesSetting}")).AssertError(2, "none of the voters");
    }

    [Fact]
    public async Task A_read_replica_serves_its_own_port_but_no_client_waits_for_it()
    {
        var write = await _cluster.PostAdminAsync("/keys", new { key = "city", value = "Soroca" });

        Assert.InRange(write.Json.GetInt64("replicated_to"), 1, 2);
        await Eventually.IsTrueAsync(
            "the replica to have the write", async () => await _cluster["far"].ExecuteAsync("EXISTS city") == ":1");
        Assert.Matches("connected_slaves:2", await _cluster.Leader.ExecuteAsync("INFO replication"));
    }

    [Fact]
    public async Task The_status_groups_by_zone_and_says_which_loss_would_hurt()
    {
        await _cluster.StopNodeAsync("far");

        var output = (await RunAsync("status")).Output;

        Assert.Matches(@"^ZONE +NODE.*\n(east .*\n){3}west +far +\S+ +read-replica", output.ReplaceLineEndings("\n"));
        Assert.Matches("Losing zone east would stop writes, and could lose acknowledged ones.", output);
        Assert.DoesNotMatch("Losing zone west", output);
    }

    [Fact]
    public async Task The_reader_endpoint_prefers_its_own_zone_and_reports_it()
    {
        await using var proxy = await _cluster.StartProxyAsync(new() { ["ZONE"] = "west" });
        await Eventually.IsTrueAsync(
            "every node to be readable", () => Task.FromResult(proxy.Tracker.Readers.CountClients().Count == 4));
        using var first = await RedisClient.ConnectAsync(proxy.ReaderPort);
        using var second = await RedisClient.ConnectAsync(proxy.ReaderPort);

        Assert.Equal("+OK", await proxy.ExecuteAsync("SET city Soroca"));
        Assert.Matches("Soroca", await first.ExecuteAsync("GET city"));
        Assert.Matches("Soroca", await second.ExecuteAsync("GET city"));
        Assert.Contains(("far", 2), proxy.Tracker.Readers.CountClients());

        // These are the three places in which Valkey 9.1 reports its zone.
        Assert.Matches("availability_zone:west", await proxy.ExecuteAsync("INFO server"));
        Assert.Matches("availability_zone.*west", await first.ExecuteAsync("HELLO 3"));
        Assert.Matches("east", await _cluster.Leader.ExecuteAsync("CONFIG GET availability-zone"));

        await _cluster.StopNodeAsync("far");
        Assert.Matches("Soroca", await second.ExecuteAsync("GET city"));
    }

    private async Task<long> CountFollowersAsync()
    {
        var response = await _cluster.SendAdminAsync(_cluster.Leader, HttpMethod.Get, "/config/quorum");
        return response.Json.GetInt64("total_followers");
    }

    private Task<CliResult> RunAsync(string command) =>
        KvStoreCli.RunAsync([.. command.Split(' '), "--node", _cluster.GetUrl("follower1")]);
}
