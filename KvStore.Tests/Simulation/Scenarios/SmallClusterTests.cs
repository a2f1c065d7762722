namespace KvStore.Tests.Simulation;

/// <summary>Scenarios in clusters whose election quorum is two nodes.</summary>
public sealed class SmallClusterTests
{
    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    public void One_wall_clock_that_is_ahead_does_not_set_the_cluster_time_after_a_restart(int nodeCount)
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: nodeCount);
        cluster.World.Machines.ForEach(machine => machine.Crash());
        cluster.World.GetMachine("follower1").WallClockSkew = TimeSpan.FromHours(1);

        cluster.Start("follower1");
        cluster.Start("leader");
        cluster.AssertWritesResume();

        Assert.InRange(cluster.World.Leader!.Replica!.NowMs - cluster.World.Time.NowMs, -100, 100);
    }

    // As in a rolling restart. The target of a transfer asks nobody for the time, because it skips the pre-vote.
    [Fact]
    public void A_follower_that_has_just_restarted_takes_over_with_the_leaders_time()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 2);
        cluster.Crash("follower1");
        cluster.Wait(0.5);
        cluster.World.GetMachine("follower1").WallClockSkew = TimeSpan.FromHours(1);
        cluster.Start("follower1");
        cluster.WaitUntil(() => cluster.GetRaft("follower1").LeaderId == "leader"
            && cluster.GetRaft("leader").Followers[0].IsProbed);

        cluster.World.GetMachine("leader").Post(replica => replica.Policies.Leadership.Resign());
        cluster.Wait(0.5);

        Assert.Equal("follower1", cluster.Leader);
        Assert.InRange(cluster.World.Leader!.Replica!.NowMs - cluster.World.Time.NowMs, -100, 100);
    }

    // The follower can take 5 entries per second. If the leader accepted all 10, each write would wait longer than the
    // one before, until all of them timed out.
    [Theory]
    [InlineData(5, 20_000)]
    [InlineData(1_000, 150)] // That is less than five entries.
    public void A_leader_of_two_rejects_the_writes_that_its_follower_cannot_keep_up_with(int maxEntries, int maxBytes)
    {
        var limits = new RaftLimits { MaxPendingEntries = maxEntries, MaxPendingBytes = maxBytes };
        var cluster = new Scenario(writeQuorum: 1, lagMs: 1_000, limits: limits, nodeCount: 2);

        cluster.Write("leader", count: 200);

        Assert.InRange(cluster.LastIndexOf("leader") - cluster.LastIndexOf("follower1"), 0, 5);
        Assert.InRange(cluster.World.Oracle.CommittedSuccessCount, 50, 150);
    }

    // The writes commit with the near follower, but all of them wait for the distant one.
    [Fact]
    public void A_leader_rejects_the_writes_that_would_outrun_a_follower_that_W_needs()
    {
        var cluster = new Scenario(writeQuorum: 2, limits: new RaftLimits { MaxPendingEntries = 5 }, nodeCount: 3);
        var network = cluster.World.Network;
        network.Filter = (_, to, _) =>
        {
            network.MinDelayMs = network.MaxDelayMs = to == "follower2" ? 1_000 : 1;
            return true;
        };

        cluster.Write("leader", count: 200);

        Assert.InRange(cluster.LastIndexOf("leader") - cluster.LastIndexOf("follower2"), 0, 5);
        Assert.InRange(cluster.World.Oracle.CommittedSuccessCount, 50, 150);
    }

    [Fact]
    public void A_leader_of_two_keeps_the_entries_that_wait_for_its_follower_however_short_its_log()
    {
        var cluster = new Scenario(writeQuorum: 1, retainedLogBytes: 100, nodeCount: 2);
        cluster.DropEntriesAbove(cluster.LastIndexOf("leader"));
        cluster.Write("leader", count: 50);

        cluster.Heal();
        cluster.AssertWritesResume();

        Assert.Equal(0, cluster.World.Counts.Get(nameof(RaftEvent.SnapshotSendStarted)));
    }

    [Fact]
    public void A_lower_write_quorum_passes_the_writes_that_fill_the_queue()
    {
        var cluster = new Scenario(writeQuorum: 2, limits: new RaftLimits { MaxPendingEntries = 5 }, nodeCount: 3);
        cluster.World.Leader!.Pause(TimeSpan.FromSeconds(0.3));
        cluster.Update("leader", KeyOperation.Put, count: 20);

        cluster.ChangeSettings(settings => settings with { WriteQuorum = 1 });
        cluster.Wait(1);

        Assert.Equal(1, cluster.GetRaft("leader").Settings!.WriteQuorum);
    }

    [Fact]
    public void A_leader_of_two_accepts_new_settings_while_its_follower_holds_writes_back()
    {
        var cluster = new Scenario(writeQuorum: 1, limits: new RaftLimits { MaxPendingEntries = 5 }, nodeCount: 2);
        cluster.World.Leader!.Post(replica => replica.RaftNode.SetReplicationPaused("follower1", isPaused: true));
        cluster.Write("leader", count: 20);

        cluster.ChangeSettings(settings => settings with { MaxDelayMs = 7 });
        cluster.Wait(1);

        Assert.Equal(7, cluster.GetRaft("leader").Settings!.MaxDelayMs);
    }
}
