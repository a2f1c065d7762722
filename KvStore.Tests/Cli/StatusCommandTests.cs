using System.Text.Json;
using System.Text.RegularExpressions;

namespace KvStore.Tests.Cli;

/// <summary><c>kvstore status</c> against real nodes.</summary>
public sealed class StatusCommandTests
{
    [Fact]
    public async Task Simulated_lag_is_reported_only_while_it_is_on()
    {
        await using var pair = await TestCluster.StartAsync(new() { Size = 2 });
        var without = await KvStoreCli.RunAsync("status", "--node", pair.Leader.Url);
        await pair.SetLagAsync(5, 20);

        var with = await KvStoreCli.RunAsync("status", "--node", pair.Leader.Url);

        Assert.DoesNotContain("Simulated lag", without.Output, StringComparison.Ordinal);
        Assert.Contains("by 5 to 20 ms", with.Output, StringComparison.Ordinal);
        Assert.Contains("simulated_lag_max_ms:20", await pair.Leader.ExecuteAsync("INFO"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_write_quorum_that_leaves_no_node_to_spare_gets_a_warning()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 3 });
        var withSpare = await WaitUntilHealthyAsync(["status", "--node", cluster.Leader.Url]);
        await cluster.SetQuorumAsync(2);

        var without = await WaitUntilHealthyAsync(["status", "--node", cluster.Leader.Url]);

        Assert.DoesNotContain("Warning", withSpare.Output, StringComparison.Ordinal);
        Assert.Contains("Warning: a write needs every node", without.Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_single_node_has_no_follower_that_could_lag()
    {
        await using var single = await TestCluster.StartAsync(new() { Size = 1 });
        await single.SetLagAsync(5, 20);

        var status = await KvStoreCli.RunAsync("status", "--node", single.Leader.Url);

        Assert.DoesNotContain("Simulated lag", status.Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task One_follower_address_shows_the_whole_cluster_without_a_secret()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 3, Secret = "test cluster secret" });
        await cluster.Client.PutKeyAsync("city", "Soroca");
        await cluster.WaitUntilVisibleEverywhereAsync();
        var follower = cluster.Followers[1];

        var table = (await WaitUntilHealthyAsync(["status", "--node", follower.Url])).Output;
        var status = (await WaitUntilHealthyAsync(["status", "--node", follower.Url, "--json"])).Json;

        Assert.Matches(@"^NODE +ADDRESS +ROLE +STATE +TERM +INDEX +LAG +DISK +FREE +PROBLEM\r?\nleader ", table);
        Assert.Matches($@"\nfollower2 +{Regex.Escape(follower.Url)} +follower +healthy +\d+ +\d+ +\d", table);
        Assert.Contains("The cluster is healthy. Leader: leader.", table, StringComparison.Ordinal);

        Assert.Equal(
            [
                "healthy", "leader", "leader_change", "preferred_leader", "term", "write_quorum", "simulated_lag",
                "cluster_id", "backup", "nodes", "zones", "non_members", "shard", "shards",
            ],
            status.EnumerateObject().Select(property => property.Name));
        Assert.Equal(
            [
                "id", "address", "responded", "role", "state", "term", "last_index", "commit_index", "lag_entries",
                "lag_seconds", "problem", "alarms", "disk", "membership", "zone", "snapshot",
            ],
            GetNodes(status)[0].EnumerateObject().Select(property => property.Name));
        Assert.Equal(
            cluster.Nodes.Select(node => node.Url), GetNodes(status).Select(node => node.GetString("address")));
        Assert.All(GetNodes(status), node => Assert.True(node.GetProperty("disk").GetInt64("used_bytes") > 0));
        Assert.All(GetNodes(status), node => Assert.True(node.GetProperty("responded").GetBoolean()));
        Assert.All(GetNodes(status), node => Assert.Equal(status.GetInt64("term"), node.GetInt64("term")));
    }

    [Fact]
    public async Task A_cluster_with_backups_shows_their_age()
    {
        using var backups = new TemporaryFolder();
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 2, Settings = { ["BACKUP_URL"] = new Uri(backups.Path).AbsoluteUri } });

        await WaitForAsync(
            ["status", "--node", cluster.Followers[0].Url],
            environment: [],
            result => result.Output.Contains("Backups: the archive is 0 s behind", StringComparison.Ordinal));
    }

    [UnixFact("symbolic links that any user may create")]
    public async Task Backups_whose_target_has_never_responded_show_an_unknown_snapshot_age()
    {
        using var folder = new TemporaryFolder();
        Directory.CreateDirectory(folder.Path);
        var link = Path.Combine(folder.Path, "link");
        File.CreateSymbolicLink(link, link); // Even a listing fails.
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 2, Settings = { ["BACKUP_URL"] = Path.Combine(link, "backups") } });

        await WaitForAsync(
            ["status", "--node", cluster.Followers[0].Url],
            environment: [],
            result => result.Output.Contains("the age of the latest snapshot is unknown", StringComparison.Ordinal));

        var replication = (await cluster.Client.FetchAsync("/replication")).Text;
        Assert.Contains("archive_age_seconds", replication);
        Assert.DoesNotContain("snapshot_age_seconds", replication);
    }

    [Fact]
    public async Task Stopped_nodes_degrade_the_cluster_until_it_has_no_leader()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 3 });
        var nodes = string.Join(',', cluster.Nodes.Select(node => $"{node.Id}={node.Url}"));
        var environment = new Dictionary<string, string?> { ["NODES"] = nodes };
        string[] addresses = ["--node", cluster.Leader.Url, "--node", cluster.Followers[0].Url];

        await cluster.StopNodeAsync("follower2");
        var degraded = await WaitForAsync(
            ["status"], environment, result => Regex.IsMatch(result.Output, "\nfollower2 .* unreachable "));

        degraded.AssertExitCode(3);
        Assert.Contains("The cluster is degraded", degraded.Output, StringComparison.Ordinal);

        // The first address goes down too. The last node restarts, because the leader may have transferred leadership
        // to it while shutting down, and it cannot win an election alone.
        await cluster.StopNodeAsync("leader");
        await cluster.StopNodeAsync("follower1");
        await cluster.StartNodeAsync("follower1");
        var leaderless = await WaitForAsync(
            ["status", "--json", .. addresses],
            environment: [],
            result => GetNodes(result.Json).Select(node => node.GetString("state"))
                .SequenceEqual(["unhealthy", "unreachable", "unreachable"]));

        leaderless.AssertExitCode(3);
        Assert.Equal(JsonValueKind.Null, leaderless.Json.GetProperty("leader").ValueKind);
        Assert.All(GetNodes(leaderless.Json), node => Assert.NotEmpty(node.GetString("problem")));
    }

    [Fact]
    public async Task Nodes_whose_advertised_address_does_not_work_from_here_are_still_healthy()
    {
        var settings = new Dictionary<string, string> { ["PUBLIC_URL"] = $"http://127.0.0.1:{FreePort.Next()}" };
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 3, Settings = settings });

        var fromLeader = await WaitUntilHealthyAsync(["status", "--node", cluster.Leader.Url]);
        var fromFollower = await WaitUntilHealthyAsync(["status", "--node", cluster.Followers[0].Url]);

        Assert.Matches(@"\nfollower1 .* follower +healthy +\d+ +\d+", fromLeader.Output);
        Assert.Matches("Not reachable from this machine.*: follower1, follower2", fromLeader.Output);
        Assert.Matches(@"\nleader .* leader +connected ", fromFollower.Output);
        (await KvStoreCli.RunAsync("transfer-leader", "--node", cluster.Followers[0].Url))
            .AssertError(1, "is not reachable from this machine");
    }

    [Fact]
    [Trait(Needs.Trait, Needs.Certificates)]
    public async Task A_private_certificate_authority_is_trusted_only_if_it_is_named()
    {
        using var authority = new TestCertificateAuthority("test authority");
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 1, Scheme = "https", Settings = authority.IssueNodeSettings("127.0.0.1") });
        string[] command = ["status", "--node", cluster.Leader.Url];

        (await KvStoreCli.RunAsync(command)).AssertError(1, "TLS_CA_CERT_FILE");

        var environment = new Dictionary<string, string?> { ["TLS_CA_CERT_FILE"] = authority.CaCertificateFile };
        await WaitForAsync(command, environment, result => result.ExitCode == 0);
    }

    [Fact]
    public async Task When_no_node_responds_the_error_lists_every_address()
    {
        var closed = $"127.0.0.1:{FreePort.Next()}";
        using var hung = new SilentServer();

        var result = await KvStoreCli.RunAsync("status", "--node", $"{closed},{hung.Address}", "--timeout", "0.2");

        result.AssertError(1, $"http://{closed} cannot be reached: ");
        result.AssertError(1, $"http://{hung.Address} did not respond within 0.2 s");
    }

    [Fact]
    public async Task Ctrl_C_interrupts_the_wait_for_a_hung_node()
    {
        using var hung = new SilentServer();
        using var interrupt = new CancellationTokenSource();
        var status = KvStoreCli.RunAsync(["status", "--node", hung.Address], [], interrupt.Token);
        await hung.WaitForConnectionAsync();

        await interrupt.CancelAsync();

        (await status).AssertError(130, "Interrupted");
    }

    private static List<JsonElement> GetNodes(JsonElement status) => [.. status.GetProperty("nodes").EnumerateArray()];

    // Nodes notice one another's state with a delay, so tests poll for the status that they expect.
    private static Task<CliResult> WaitForAsync(
        string[] args, Dictionary<string, string?> environment, Func<CliResult, bool> isExpected) =>
        Eventually.WaitForAsync(
            () => KvStoreCli.RunAsync(args, environment), isExpected, result => $"{result}", "the expected status");

    private static Task<CliResult> WaitUntilHealthyAsync(string[] args) =>
        WaitForAsync(args, environment: [], result => result.ExitCode == 0);
}
