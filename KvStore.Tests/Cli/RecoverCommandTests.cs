using System.Net;

namespace KvStore.Tests.Cli;

/// <summary><c>kvstore recover</c> with real processes: three voters in three zones, and a read replica.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class RecoverCommandTests(ITestOutputHelper output) : IAsyncLifetime
{
    private readonly ProcessCluster _cluster = new(output) { Size = 3, WriteQuorum = null };

    private ProcessNode Replica => _cluster["far"];

    private ProcessNode[] Voters => [.. _cluster.Nodes.Take(3)];

    public async ValueTask InitializeAsync()
    {
        Array.ForEach(Voters, node => node.Settings["ZONE"] = $"zone-of-{node.Id}");
        await _cluster.StartAsync();
        _cluster.CreateJoiningNode("far", via: _cluster.Leader).Settings["READ_REPLICA"] = "true";
        await _cluster.StartAndWaitAsync(Replica);
        await Replica.WaitForHealthAsync(HttpStatusCode.OK);
        await _cluster.WriteAsync("early", "kept");
        await _cluster.WaitForConvergenceAsync();
    }

    public async ValueTask DisposeAsync() => await _cluster.DisposeAsync();

    [Fact]
    public async Task A_read_replica_takes_over_and_the_old_cluster_cannot_return()
    {
        await using var proxy = await _cluster.StartProxyAsync();
        (await RunAsync("recover --stopped none")).AssertError(1, "the cluster is not lost");
        await _cluster.PauseReplicationAsync("far");
        await _cluster.WriteAsync("late", "lost");
        await KillAsync(Voters);

        await WaitForLossAsync();
        var plan = (await RunAsync("recover")).AssertExitCode(3).Output;
        Assert.Matches(@"far +- +read-replica +\d+-\d+ .* keeps its log", plan);
        Assert.Matches(@"leader +zone-of-leader +voter .* does not answer", plan);
        Assert.Matches("is lost, even if it was acknowledged", plan);
        output.WriteLine(plan);
        Assert.Matches("follower2 does not answer", (await RunAsync("recover --stopped leader,follower1")).Error);
        (await RunAsync("recover --stopped leader,follower1,follower2,far")).AssertError(1, "but it is running");
        (await RunAsync("recover --stopped leader,follower1,follower2,db4")).AssertError(1, "but the members are");
        (await RunAsync("recover --stopped leader,follower1,follower2")).AssertSuccess();
        Assert.Equal("+OK", await proxy.ExecuteAsync("SET after new"));

        // Out of the survivor's reach, the old voters elect a leader, which has the lost write and more entries.
        await Replica.KillAsync();
        await _cluster.StartAndWaitAsync(Voters);
        await Eventually.IsTrueAsync(
            "the old cluster to serve", async () => await _cluster.Leader.ExecuteAsync("SET after old") == "+OK");
        await proxy.WaitForHealthAsync(HttpStatusCode.ServiceUnavailable);
        await _cluster.StartAndWaitAsync(Replica);

        Assert.Matches("kept.*new", await proxy.ExecuteAsync("MGET early after"));
        Assert.Equal(":0", await proxy.ExecuteAsync("EXISTS late"));

        // They stop once they reach the survivor, and for good.
        Assert.DoesNotContain(0, await Task.WhenAll(Voters.Select(node => node.WaitForExitAsync())));
        await Replica.KillAsync();
        _cluster.Start(Voters);
        Assert.DoesNotContain(0, await Task.WhenAll(Voters.Select(node => node.WaitForExitAsync())));
        await _cluster.Log.WaitForAsync("To use this node again, start it with an empty DATA_DIR");
        Assert.Empty(_cluster.Log.Find("JOIN is ignored"));
    }

    [Fact]
    public async Task An_old_voter_exits_even_if_it_cannot_record_why()
    {
        await KillAsync(Voters);
        await WaitForLossAsync();
        (await RunAsync("recover --stopped leader,follower1,follower2")).AssertSuccess();
        var voter = Voters[0];
        Directory.CreateDirectory(Path.Combine(voter.DataDirectory, "retired")); // No file can take its place.

        _cluster.Start(voter);

        Assert.NotEqual(0, await voter.WaitForExitAsync());
        await _cluster.Log.WaitForAsync("its cluster has a successor, which it cannot record");
    }

    [Fact]
    public async Task Survivors_and_empty_nodes_form_the_new_cluster()
    {
        var (survivor, wiped) = (_cluster["follower1"], _cluster["follower2"]);
        await _cluster.PauseReplicationAsync("far");
        await wiped.KillAsync();
        await _cluster.WriteAsync("late", "kept");
        await _cluster.Leader.KillAsync();
        wiped.DeleteData();
        await _cluster.StartAndWaitAsync(wiped);
        var newcomer = _cluster.CreateJoiningNode("newcomer", via: survivor);
        await _cluster.StartAndWaitAsync(newcomer);
        var report = await RunAsync($"recover --node {newcomer.Url}");
        Assert.DoesNotMatch("cannot join the cluster", report.Error); // It serves no data, but says what it has.
        await newcomer.KillAsync();

        // The empty voter answers, but has no vote.
        await WaitForLossAsync();
        var result = (await RunAsync("recover --stopped leader --json")).AssertSuccess().Json;

        Assert.Equal("follower1", result.GetString("source"));
        await Eventually.IsTrueAsync("the roles to return", async () =>
            await _cluster.TryGetRolesAsync(Replica) is { Count: 3 } roles
            && (roles["follower2"], roles["far"]) == ("voter", "read-replica"));
        await _cluster.WaitForConvergenceAsync();
        await Task.WhenAll(new[] { survivor, wiped, Replica }.Select(_cluster.AssertHasAllValuesAsync));
    }

    // A leader that outlived the others would hand them nothing new, but a follower could be elected meanwhile.
    private static Task KillAsync(ProcessNode[] nodes) => Task.WhenAll(nodes.Select(node => node.KillAsync()));

    private Task WaitForLossAsync() =>
        Eventually.IsTrueAsync("the loss to show", async () => (await RunAsync("recover")).ExitCode == 3);

    private Task<CliResult> RunAsync(string command) => KvStoreCli.RunAsync(
        [.. command.Split(' '), "--node", Replica.Url], new() { ["CLUSTER_SECRET"] = _cluster.Secret });
}
