using System.Text.RegularExpressions;

namespace KvStore.Tests.Cli;

/// <summary><c>kvstore transfer-leader</c> against a three-node cluster with a secret.</summary>
public sealed class TransferLeaderCommandTests : IAsyncLifetime
{
    private const string Secret = "test cluster secret";

    private readonly TestCluster _cluster = new() { Size = 3, Secret = Secret, Settings = { ["WRITE_QUORUM"] = "1" } };

    // A follower, so that the tool has to discover the leader.
    private string Address => _cluster.FollowerUrls[0];

    public ValueTask InitializeAsync() => _cluster.InitializeAsync();

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task Leadership_moves_to_the_named_node_which_becomes_the_preferred_leader()
    {
        var result = (await TransferAsync("follower2")).AssertSuccess();

        Assert.StartsWith("Transferred leadership from leader to follower2", result.Output, StringComparison.Ordinal);
        var replication = (await _cluster.Followers[1].Client.FetchAsync("/replication")).Json;
        Assert.Equal("leader", replication.GetString("role"));
        Assert.Equal("follower2", replication.GetString("preferred_leader"));
        (await (await _cluster.WaitForLeaderAsync()).Client.PutKeyAsync("k", "v")).AssertOk();

        var status = await KvStoreCli.RunAsync("status", "--node", Address);
        const string Reason = "follower2 was elected because follower2 is the preferred leader.";
        Assert.Contains(Reason, status.Output, StringComparison.Ordinal);
        Assert.Equal("preferred", replication.GetProperty("leader_change").GetString("reason"));

        var repeated = (await TransferAsync("follower2")).AssertSuccess();
        Assert.StartsWith("follower2 is already the leader", repeated.Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_stopped_node_is_refused_and_is_not_chosen_by_default()
    {
        await _cluster.StopNodeAsync("follower2");
        await Eventually.WaitForAsync(
            () => KvStoreCli.RunAsync("status", "--node", Address),
            result => Regex.IsMatch(result.Output, "\nfollower2 .* unreachable "),
            result => $"{result}",
            "follower2 to be reported as unreachable");

        (await TransferAsync("follower2")).AssertError(1, "follower2 is unreachable");
        var replication = (await _cluster.Client.FetchAsync("/replication")).Json;
        Assert.Equal("leader", replication.GetString("preferred_leader"));

        var transfer = (await TransferAsync("--json")).AssertSuccess().Json;
        Assert.Equal("leader", transfer.GetString("previous_leader"));
        Assert.Equal("follower1", transfer.GetString("leader"));
        Assert.Equal(_cluster.FollowerUrls[0], transfer.GetString("address"));
    }

    [Fact]
    public async Task The_secret_must_be_correct_and_may_come_from_a_file()
    {
        string[] command = ["transfer-leader", "leader", "--node", Address];
        using var folder = new TemporaryFolder();
        var secretFile = Path.Combine(folder.Path, "secret");
        await File.WriteAllTextAsync(secretFile, $"{Secret}\n", TestRun.Token);

        (await KvStoreCli.RunAsync(command)).AssertError(1, "Aspire.Cli -- secret list");
        (await KvStoreCli.RunAsync(command, new() { ["CLUSTER_SECRET"] = "guess" }, TestRun.Token))
            .AssertError(1, "secret is wrong");
        (await KvStoreCli.RunAsync(command, new() { ["CLUSTER_SECRET_FILE"] = secretFile }, TestRun.Token))
            .AssertSuccess();
    }

    [Fact]
    public async Task An_unknown_node_and_a_cluster_without_a_leader_are_explained()
    {
        (await TransferAsync("follower9")).AssertError(1, "Its nodes are: leader, follower1, follower2.");

        // A node that starts alone cannot win an election.
        await _cluster.StopNodeAsync("follower2");
        await _cluster.StopNodeAsync("follower1");
        await _cluster.StopNodeAsync("leader");
        await _cluster.StartNodeAsync("follower1");

        (await TransferAsync("follower1")).AssertError(1, "The cluster has no leader");
    }

    private Task<CliResult> TransferAsync(params string[] args) =>
        KvStoreCli.RunAsync(["transfer-leader", "--node", Address, .. args], new() { ["CLUSTER_SECRET"] = Secret });
}
