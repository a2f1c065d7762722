using Xunit.Abstractions;

namespace KvStore.Tests.Integration;

/// <summary>Tests the commands that the Aspire dashboard offers on the cluster and its nodes.</summary>
[Collection(IntegrationTests.Name)]
public sealed class DashboardCommandTests(ClusterFixture fixture, ITestOutputHelper output)
    : ClusterTest(fixture, output)
{
    [Fact]
    public async Task A_follower_can_be_paused_and_resumed()
    {
        var follower = Cluster.Followers[3];
        await Cluster.ExecuteAsync(follower, "pause");
        Assert.Equal("paused", (await Cluster.GetFollowerAsync(follower)).State);

        await Cluster.ExecuteAsync(follower, "resume");
        await Cluster.WaitForStableLeaderAsync();
    }

    [Fact]
    public async Task Setting_commands_reach_the_leader_and_report_the_new_value()
    {
        var quorum = await Cluster.ExecuteAsync("kvstore", "set-quorum", ("quorum", "4"));
        var lag = await Cluster.ExecuteAsync("kvstore", "set-lag", ("min", "1"), ("max", "2"));

        Assert.Equal("4 of 5 followers must acknowledge a write.", quorum.Message);
        Assert.Equal("""{"min_delay_ms":1,"max_delay_ms":2}""", lag.Data?.Value);
        Assert.Equal((4, new LagResponse(1, 2)), (await Cluster.GetQuorumAsync(), await Cluster.GetLagAsync()));
    }

    [Fact]
    public async Task A_command_waits_for_the_next_leader()
    {
        await Cluster.KillAsync(Cluster.Leader);

        await Cluster.ExecuteAsync("kvstore", "set-lag", ("min", "1"), ("max", "2"));
    }

    [Fact]
    public async Task A_command_without_its_argument_changes_nothing()
    {
        Assert.False((await Cluster.TryExecuteAsync("kvstore", "set-quorum")).Success);
        Assert.Equal(3, await Cluster.GetQuorumAsync());
    }

    [Fact]
    public async Task An_isolated_node_rejoins_and_leadership_can_be_transferred()
    {
        var next = Cluster.Followers[0];
        await Cluster.ExecuteAsync(Cluster.Followers[4], "cut-off", ("seconds", "1"));
        await Cluster.WaitForStableLeaderAsync();

        await Cluster.ExecuteAsync(next, "hand-over");
        await Eventually.IsTrueAsync(
            $"{next} to lead", async () => (await Cluster.GetReplicationAsync(next)).Role == "leader");
        await Cluster.RestorePreferredLeaderAsync(); // Later tests expect the original preferred leader.
    }

    [Fact]
    public async Task A_crashed_node_can_be_restarted()
    {
        var follower = Cluster.Followers[0];
        await Cluster.CrashAsync(follower);
        await Cluster.StartAsync(follower);
        await Cluster.WaitForStableLeaderAsync();
    }
}
