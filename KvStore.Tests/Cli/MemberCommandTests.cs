using System.Net;

namespace KvStore.Tests.Cli;

/// <summary><c>kvstore member</c>, and the other commands during a change, against three nodes with a secret.</summary>
public sealed class MemberCommandTests : IAsyncLifetime
{
    private const string Secret = "test cluster secret";

    private readonly TestCluster _cluster = new() { Size = 3, Secret = Secret, Settings = { ["WRITE_QUORUM"] = "1" } };

    public ValueTask InitializeAsync() => _cluster.InitializeAsync();

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task A_node_is_a_learner_until_it_starts_and_catches_up()
    {
        var url = _cluster.GetUrl("new");
        var added = (await RunAsync("follower1", $"member add new {url}")).AssertSuccess();
        Assert.Matches("^Added new. .* 3 voters and 1 learner", added.Output);

        Assert.Matches($@"\nnew +{url} +learner", (await RunAsync("leader", "member list")).AssertSuccess().Output);
        Assert.Matches(@"\nnew +\S+ +learner +unreachable", (await RunAsync("leader", "status")).Output);
        (await RunAsync("leader", "transfer-leader new")).AssertError(1, "new is a learner");
        (await RunAsync("leader", $"member add new {url} --wait --max-time 1")).AssertError(1, "Gave up after 1 s.");

        var waiting = RunAsync("follower1", $"member add new {url} --wait --json");
        await _cluster.StartJoiningNodeAsync("new", _cluster.Leader);

        var members = (await waiting).AssertSuccess().Json.GetArray("members");
        Assert.Equal(["voter", "voter", "voter", "voter"], members.Select(member => member.GetString("role")));
    }

    [Fact]
    public async Task The_leader_is_removed_through_its_own_address_which_still_finds_the_cluster()
    {
        var removed = (await RunAsync("leader", "member remove leader")).AssertSuccess();
        Assert.StartsWith("Removed leader. The cluster has 2 voters.", removed.Output, StringComparison.Ordinal);
        await _cluster.Leader.WaitForHealthAsync(HttpStatusCode.ServiceUnavailable, "has been removed");

        var members = (await RunAsync("leader", "member list --json")).AssertSuccess().Json.GetArray("members");
        Assert.Equal(["follower1", "follower2"], members.Select(member => member.GetString("id")));
        Assert.Matches("leader responds at .* not a member.* removed", (await RunAsync("leader", "status")).Output);
        (await RunAsync("leader", "member remove leader")).AssertError(1, "not a member");

        using var folder = new TemporaryFolder();
        string[] save = ["snapshot", "save", Path.Combine(folder.Path, "snapshot"), "--node"];
        var nodes = $"{_cluster.Leader.Url},{_cluster.GetUrl("follower1")}";
        (await KvStoreCli.RunAsync([.. save, nodes], new() { ["CLUSTER_SECRET"] = Secret }, TestRun.Token))
            .AssertSuccess();

        (await RunAsync("leader", $"member add leader {_cluster.Leader.Url} --wait")).AssertSuccess();
    }

    [Fact]
    public async Task A_removal_waits_for_a_leader()
    {
        await _cluster.StopNodeAsync("follower2");
        await _cluster.StopNodeAsync("follower1");
        await _cluster.StopNodeAsync("leader");
        await _cluster.StartNodeAsync("follower1");
        Assert.Contains("no leader", (await RunAsync("follower1", "member list")).AssertExitCode(3).Output);

        var removing = RunAsync("follower1", "member remove leader --max-time 90");
        await _cluster.StartNodeAsync("follower2");

        Assert.StartsWith("Waiting: ", (await removing).AssertSuccess().Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_refusal_is_reported_with_its_reason()
    {
        (await RunAsync("follower1", "member add follower2 http://elsewhere")).AssertError(1, "already a member");
        (await RunAsync("follower1", "member remove ..")).AssertError(2, "not a node ID");
        (await KvStoreCli.RunAsync("member", "remove", "leader", "--node", _cluster.Leader.Url))
            .AssertError(1, "The cluster secret is required.");
        (await RunAsync("stopped", "member remove leader")).AssertError(1, "No node responded.");
    }

    private Task<CliResult> RunAsync(string via, string commandLine) => KvStoreCli.RunAsync(
        commandLine.Split(' '), new() { ["CLUSTER_SECRET"] = Secret, ["JOIN"] = _cluster.GetUrl(via) });
}
