namespace KvStore.Tests.Telemetry;

/// <summary>Checks the values that the alerts about leaders and quorums rely on.</summary>
public sealed class AvailabilityMetricsTests
{
    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task The_metrics_follow_a_leadership_transfer_and_the_loss_of_nodes()
    {
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 3, Settings = { ["WRITE_QUORUM"] = "2" } });
        var (first, second) = (cluster.Leader, cluster.Followers[0]);
        await first.WaitForMetricAsync("kvstore_follower_healthy", "follower2", 1);
        await first.WaitForMetricAsync("kvstore_quorum_followers", "write", 2);
        await first.WaitForMetricAsync("kvstore_quorum_followers", "election", 1);
        await second.WaitForMetricAsync("kvstore_has_leader", labelValue: null, 1);

        await cluster.PostAdminAsync("/admin/handover/follower1");

        await second.WaitForMetricAsync("kvstore_follower_healthy", "leader", 1);
        await second.WaitForMetricAsync("kvstore_leader_changes_total", "preferred", 1);
        await second.WaitForMetricAsync("kvstore_leader_changes_total", "stopping", 0);
        await first.WaitForMetricAsync("kvstore_follower_healthy", labelValue: null, expected: null);
        await first.WaitForMetricAsync("kvstore_replication_lag_time_seconds", labelValue: null, expected: null);

        await cluster.StopNodeAsync("follower2");
        await cluster.StopNodeAsync("leader");

        await second.WaitForMetricAsync("kvstore_follower_healthy", "follower2", 0);
        await second.WaitForMetricAsync("kvstore_has_leader", labelValue: null, 0);
    }

    [Fact]
    public async Task The_leader_counts_a_relayed_Redis_write_that_misses_the_write_quorum()
    {
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 3, Settings = { ["WRITE_QUORUM"] = "2", ["WRITE_TIMEOUT_MS"] = "1500" } });
        await using var proxy = await cluster.StartProxyAsync();
        using var client = await proxy.ConnectRedisAsync();
        await cluster.StopNodeAsync("follower2");
        await cluster.Leader.WaitForMetricAsync("kvstore_write_unknown_outcomes_total", labelValue: null, 0);

        Assert.StartsWith("-UNKNOWN 1 of 2", await client.ExecuteAsync("INCR n"), StringComparison.Ordinal);

        await cluster.Leader.WaitForMetricAsync("kvstore_write_unknown_outcomes_total", labelValue: null, 1);
    }

    [Fact]
    public async Task A_learner_is_no_unhealthy_follower_and_a_removed_follower_has_no_series()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 2 });
        var (leader, follower) = (cluster.Leader, cluster.Followers[0]);

        (await cluster.AddMemberAsync(leader, "absent", cluster.GetUrl("absent"))).AssertOk();
        await leader.WaitForMetricAsync("kvstore_members", "learner", 1);
        await leader.WaitForMetricAsync("kvstore_members", "voter", 2);
        await leader.WaitForMetricAsync("kvstore_follower_healthy", "absent", expected: null);
        await follower.WaitForMetricAsync("kvstore_removed", labelValue: null, 0);

        (await cluster.RemoveMemberAsync(leader, "follower1")).AssertOk();

        await follower.WaitForMetricAsync("kvstore_removed", labelValue: null, 1);
        await leader.WaitForMetricAsync("kvstore_members", "voter", 1);
        await leader.WaitForMetricAsync("kvstore_follower_healthy", "follower1", expected: null);
        await leader.WaitForMetricAsync("kvstore_replication_lag_entries", "follower1", expected: null);
        await leader.WaitForMetricAsync("kvstore_quorum_followers", "write", 0);
        await leader.WaitForMetricAsync("kvstore_has_leader", labelValue: null, 1);
    }
}
