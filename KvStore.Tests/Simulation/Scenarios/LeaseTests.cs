using KvStore.Node.Replication;

namespace KvStore.Tests.Simulation;

/// <summary>Tests the leader's lease (Rule 17) in the simulation, whose oracle checks every read.</summary>
public sealed class LeaseTests
{
    private const string LeaderIsolated = "leader | follower1 follower2 follower3 follower4 follower5";

    [Fact]
    public void Reads_renew_the_lease_before_any_has_to_wait()
    {
        var cluster = new Scenario();
        cluster.Wait(5);
        cluster.WaitForLeaseRenewal();

        for (var i = 0; i < 100; i++)
        {
            cluster.Wait(0.013);
            Assert.Equal(ReadOutcome.Ready, cluster.ReadWithLease("leader"));
        }
    }

    [Fact]
    public void Reads_after_the_lease_has_lapsed_share_one_round_which_renews_it()
    {
        var cluster = new Scenario();
        cluster.Wait(5);
        cluster.WaitForLeaseRenewal();
        cluster.World.Network.Filter = (_, _, _) => false;
        cluster.Wait(0.15);
        var heartbeats = 0;
        cluster.World.Network.Filter = (from, to, _) =>
        {
            heartbeats += (from, to) is ("leader", "follower1") ? 1 : 0;
            return true;
        };

        Assert.All(Enumerable.Range(0, 20), _ => Assert.Null(cluster.ReadWithLease("leader")));
        Assert.Equal(ReadOutcome.Ready, cluster.ReadWithLease("leader", waitSeconds: 0.01));

        Assert.Equal(1, heartbeats);
        Assert.Equal(ReadOutcome.Ready, cluster.ReadWithLease("leader"));
    }

    [Fact]
    public void An_isolated_leader_fails_reads_once_its_lease_has_lapsed()
    {
        var cluster = new Scenario();
        cluster.Partition(LeaderIsolated);
        cluster.Wait(LeaderLease.MaxDuration.TotalSeconds);

        Assert.Equal(ReadOutcome.TimedOut, cluster.ReadWithLease("leader", waitSeconds: 1));
    }

    [Fact]
    public void A_paused_leader_has_no_lease_when_another_is_elected()
    {
        var cluster = new Scenario();
        cluster.World.GetMachine("leader").Pause(TimeSpan.FromSeconds(15));
        cluster.Wait(10);
        cluster.Write(cluster.Leader);

        Assert.Equal(ReadOutcome.NotLeader, cluster.ReadWithLease("leader", waitSeconds: 6));
    }

    [Fact]
    public void A_deposed_leader_withholds_its_uncommitted_writes_until_they_are_truncated()
    {
        var cluster = new Scenario();
        var deposed = cluster.World.GetMachine("leader").Replica!;
        var committed = deposed.Raft.State.Log.LastPosition;
        cluster.Partition(LeaderIsolated);
        cluster.Write("leader");
        var uncommitted = deposed.Raft.State.Log.LastPosition;
        cluster.Wait(10);

        cluster.Heal();
        cluster.World.Network.Filter = (_, to, message) => to != "leader" || message is Rejected;
        cluster.Wait(2);

        Assert.False(deposed.Reads.BeginRead().IsLeader);
        Assert.True(deposed.Reads.BeginRead().IsConfirmed(committed));
        Assert.False(deposed.Reads.BeginRead().IsConfirmed(uncommitted));
    }

    [Fact]
    public void A_new_leader_reads_the_committed_entries_that_were_still_lagging()
    {
        var cluster = new Scenario(writeQuorum: 1, lagMs: 30_000);
        cluster.Write("leader");
        var readsOnElection = new List<bool>();
        cluster.World.Network.Filter = (from, _, message) =>
        {
            // The probes leave before the fsync of the step in which their sender is elected.
            var sender = cluster.World.GetMachine(from);
            if (message is Probe && from != "leader" && sender.Replica!.Reads.BeginRead().IsLeader)
            {
                readsOnElection.Add(sender.Store!.State.Visible.Read("key"u8).Value is not null);
            }

            return true;
        };

        cluster.Crash("leader");
        cluster.Wait(5);

        Assert.NotEmpty(readsOnElection);
        Assert.DoesNotContain(false, readsOnElection);
    }

    // Until then, another leader could still commit a write that this one lacks.
    [Fact]
    public void A_new_leader_answers_no_read_before_its_first_commit()
    {
        var cluster = new Scenario();
        cluster.Write("leader");
        cluster.Wait(2);
        cluster.DropEntriesAbove(0);
        cluster.Crash("leader");
        cluster.Wait(5);

        Assert.Null(cluster.ReadWithLease(cluster.Leader, waitSeconds: 1));
    }

    [Fact]
    public void A_leadership_transfer_does_not_wait_for_the_lease_to_expire()
    {
        var cluster = new Scenario();
        cluster.Crash("follower5");
        cluster.WaitForLeaseRenewal();

        cluster.World.GetMachine("leader").Post(replica => replica.Policies.Leadership.Resign());
        cluster.Wait(0.05);

        Assert.NotEqual("leader", cluster.Leader);
        Assert.Equal(cluster.LastIndexOf(cluster.Leader), cluster.GetRaft(cluster.Leader).CommitIndex);
    }

    [Fact]
    public void Clocks_that_drift_beyond_the_bound_break_the_lease()
    {
        var failure = Simulation.CaptureFailure(
            InjectedBug.None, () => ElectAnotherLeaderDuringLease(new Scenario(), 2 * LeaderLease.MaxClockDrift));

        Assert.StartsWith("Linearizability:", failure, StringComparison.Ordinal);
    }

    [Fact]
    public void A_simulated_clock_slows_down_only_after_the_fsync_in_progress()
    {
        var cluster = new Scenario();
        var leader = cluster.World.GetMachine("leader");
        leader.SyncTime = TimeSpan.FromMilliseconds(300);
        cluster.Write("leader");
        Assert.True(leader.RemainingSyncTime > TimeSpan.Zero);

        leader.ClockDrift = -LeaderLease.MaxClockDrift;
        cluster.Wait(leader.RemainingSyncTime.TotalSeconds);
        Assert.Equal(TimeSpan.Zero, leader.TotalDriftError);

        cluster.WaitUntil(() => leader.TotalDriftError > TimeSpan.Zero);
    }

    internal static void ElectAnotherLeaderDuringLease(Scenario cluster) =>
        ElectAnotherLeaderDuringLease(cluster, drift: 0);

    // The leader holds the long lease of a slow network, and never learns of the short grants that follow.
    internal static void ElectAnotherLeaderAfterShorterRequest(Scenario cluster)
    {
        var network = cluster.World.Network;
        var heartbeats = new Dictionary<string, AppendEntries>();
        network.MinDelayMs = 150;
        network.MaxDelayMs = 150;
        network.Filter = (_, to, message) =>
        {
            if (message is AppendEntries heartbeat)
            {
                heartbeats[to] = heartbeat;
            }

            return true;
        };
        cluster.Wait(10);
        cluster.WaitForLeaseRenewal();
        cluster.Partition(LeaderIsolated);
        network.MinDelayMs = 0;
        network.MaxDelayMs = 1;
        foreach (var (follower, heartbeat) in heartbeats)
        {
            var shorter = heartbeat with { LeaseRequestMs = heartbeat.LeaseRequestMs + 1, LeaseDurationMs = 100 };
            cluster.World.GetMachine(follower).Post(replica => replica.Receive("leader", shorter));
        }

        cluster.ForceCampaign("follower1");
        cluster.Wait(2);
    }

    /// <param name="drift">How much the old leader's clock runs slow, and all others run fast.</param>
    internal static void ElectAnotherLeaderDuringLease(Scenario cluster, double drift)
    {
        cluster.World.Machines.ForEach(machine => machine.ClockDrift = machine.Name == "leader" ? -drift : drift);
        cluster.WaitForLeaseRenewal();
        cluster.Partition(LeaderIsolated);
        cluster.ForceCampaign("follower1");
        for (var i = 0; i < 20; i++)
        {
            cluster.Write("follower1");
            cluster.ReadWithLease("leader");
        }

        Assert.Equal("follower1", cluster.Leader);
        cluster.World.Machines.ForEach(machine => machine.ClockDrift = 0);
    }
}
