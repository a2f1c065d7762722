using KvStore.Node.Integrity;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Scenarios for the comparison of state hashes (Rule 21).</summary>
public sealed class ComparisonTests
{
    [Theory]
    [InlineData("follower2")]
    [InlineData("leader")]
    [InlineData("follower1", "leader")]
    public void The_minority_rebuilds(params string[] altered)
    {
        var cluster = new Scenario();
        cluster.Write("leader", count: 3);
        Alter(cluster, altered);

        Scrub(cluster, "follower5");

        Assert.Equal(altered.Length, cluster.World.Counts.Get("StateDiverged"));
        Assert.Empty(GetAlarmed(cluster));
        cluster.Wait(20);
        Simulation.AssertConvergence(cluster.World);
        Assert.All(cluster.World.Machines, machine => Assert.Empty(Divergences.ReadStrayRow(machine)));
        Assert.Equal(altered.Length, cluster.World.Counts.Get(nameof(RaftEvent.RebuildCompleted)));
    }

    [Fact]
    public void A_pass_runs_although_the_first_leader_has_scheduled_it_by_a_clock_that_was_hours_ahead() =>
        Assert.Null(Simulation.Run(SimulationPlan.Create(830_004_948)).Failure);

    [Fact]
    public void Without_a_majority_nothing_is_deleted_and_the_alarm_lasts_until_a_later_pass_agrees()
    {
        var cluster = new Scenario();
        Alter(cluster, "follower1", "follower2", "follower3");
        Scrub(cluster);
        Assert.Equal(6, GetAlarmed(cluster).Count);

        cluster.World.Machines.ForEach(machine => machine.Restart());
        cluster.Wait(10);
        Assert.Equal(6, GetAlarmed(cluster).Count);
        Assert.Equal(0, cluster.World.Counts.Get("StateDiverged"));

        cluster.RestartWithEmptyDisk("follower1");
        cluster.Wait(10);
        Scrub(cluster);

        Assert.Equal(2, cluster.World.Counts.Get("StateDiverged"));
        Assert.Empty(GetAlarmed(cluster));
    }

    [Fact]
    public void A_range_that_lacks_voters_for_a_majority_is_decided_when_they_return()
    {
        var cluster = new Scenario();
        Alter(cluster, "follower1");
        cluster.Crash("follower4", "follower5");
        Scrub(cluster);
        Assert.Equal(4, GetAlarmed(cluster).Count);
        Assert.Equal(0, cluster.World.Counts.Get("StateDiverged"));

        cluster.Start("follower4");
        cluster.Wait(10);

        Assert.Equal(1, cluster.World.Counts.Get("StateDiverged"));
    }

    [Fact]
    public void Copies_of_wrong_data_do_not_outvote_the_correct_nodes()
    {
        var cluster = new Scenario();
        CopyWrongDataToMajority(cluster);
        Assert.Equal(4, cluster.World.Machines.Count(machine => Divergences.ReadStrayRow(machine) != ""));

        // The copies agree with each other in every pass, and restart, but that makes them no better evidence.
        for (var pass = 0; pass < 3; pass++)
        {
            Scrub(cluster);
            AssertOnlyAlarmed(cluster);
            cluster.World.Machines.ForEach(machine => machine.Restart());
            cluster.Wait(10);
        }
    }

    [Fact]
    public void Two_wrong_voters_do_not_outvote_two_correct_learners()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 2, spareCount: 2);
        Alter(cluster, "leader", "follower1");

        // The new members replay the log. They stay learners, because the leader does not see them catch up.
        cluster.World.Network.Filter =
            (from, _, message) => from == "follower1" || message is not AppendResponse { MatchIndex: > 0 };
        Assert.True(cluster.AddMember("follower2"));
        cluster.Wait(0.5);
        Assert.True(cluster.AddMember("follower3"));
        cluster.Wait(0.5);
        Assert.Equal(2, cluster.GetRaft("leader").Members.Count(member => member.Role == MemberRole.Learner));

        Scrub(cluster);

        AssertOnlyAlarmed(cluster);
    }

    [Fact]
    public void Copies_that_agreed_while_the_correct_nodes_were_down_do_not_outvote_them_later()
    {
        var cluster = new Scenario();
        Alter(cluster, "leader");
        CopyFromLeader(cluster, "follower3", "follower4", "follower5");
        cluster.Crash("follower1", "follower2");
        Scrub(cluster);
        Assert.Equal(1, cluster.World.Counts.Get("ComparisonCompleted"));

        cluster.Start("follower1");
        cluster.Start("follower2");
        cluster.Wait(5);
        Scrub(cluster);

        AssertOnlyAlarmed(cluster);
    }

    [Theory]
    [InlineData("leader")]
    [InlineData("follower2")]
    public void Copies_of_one_store_repair_a_fault_that_follows_a_pass_in_which_they_agreed(string altered)
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 3, configure: options => options with
        {
            ScrubBytesPerSecond = StateHash.MinRowBytes, // One key for each round.
        });
        cluster.Write("leader", key: "other");
        CopyFromLeader(cluster, "follower1", "follower2");
        Scrub(cluster);
        cluster.WaitUntil(() => cluster.World.Counts.Get("ComparisonCompleted") == 1);
        cluster.World.Machines.ForEach(machine => machine.Restart());
        cluster.Wait(10);

        Alter(cluster, altered);
        Scrub(cluster);
        cluster.Wait(20);

        Assert.Equal(1, cluster.World.Counts.Get("StateDiverged"));
        Assert.All(cluster.World.Machines, machine => Assert.Empty(Divergences.ReadStrayRow(machine)));
    }

    [Fact]
    public void A_pass_before_a_copy_does_not_make_that_copy_a_witness()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 3);
        Scrub(cluster);
        Alter(cluster, "leader");

        // The node keeps its store, and falls so far behind that it needs a snapshot.
        cluster.Crash("follower1");
        CompactLog(cluster);
        cluster.Start("follower1");
        cluster.WaitUntil(() => Divergences.ReadStrayRow(cluster.World.GetMachine("follower1")) != "");
        cluster.Wait(2);
        Scrub(cluster);

        AssertOnlyAlarmed(cluster);
    }

    /// <summary>Seed 1617720: three of five stores were lost, the last one while the other two were rebuilt.</summary>
    [Theory]
    [InlineData(5, false)]
    [InlineData(7, true)]
    public void The_simulation_repairs_other_damage_only_if_outvoted_stores_exceed_the_fault_budget(
        int nodeCount, bool remainsDamaged)
    {
        var cluster = new Scenario(writeQuorum: 2, nodeCount: nodeCount);
        var defects = cluster.World.GetMachine("follower3").Disk.Defects;
        defects.IsUnopenable = true;
        Alter(cluster, "leader");

        CopyFromLeader(cluster, "follower1");
        Assert.True(defects.HasDamage);

        Scrub(cluster);

        Assert.Equal(2, cluster.World.Counts.Get("StateDiverged"));
        Assert.Equal(remainsDamaged, defects.HasDamage);
        cluster.Crash("follower3");
        cluster.Start("follower3");
        cluster.Wait(20);
        Simulation.AssertConvergence(cluster.World);
    }

    [Fact]
    public void Comparisons_add_no_log_entries_and_keep_no_view_open()
    {
        var cluster = new Scenario(configure: options => options with { ScrubInterval = TimeSpan.FromSeconds(2) });
        var lastIndex = cluster.LastIndexOf("leader");

        cluster.Wait(11.5);

        Assert.InRange(cluster.World.Counts.Get("ComparisonCompleted"), 4, 6);
        Assert.Equal(lastIndex, cluster.LastIndexOf("leader"));
        Assert.All(cluster.World.Machines, machine => Assert.Equal(0, machine.Disk.OpenViewCount));
    }

    [Fact]
    public void A_pass_completes_although_all_nodes_restart_more_often_than_the_interval_and_than_a_pass_takes()
    {
        var cluster = new Scenario(configure: options => options with
        {
            ScrubInterval = TimeSpan.FromSeconds(30),
            ScrubBytesPerSecond = StateHash.MinRowBytes,
        });
        for (var i = 0; i < 20; i++)
        {
            cluster.Write("leader", key: $"key{i}");
        }

        for (var restart = 0; restart < 7; restart++)
        {
            cluster.Wait(12);
            cluster.World.Machines.ForEach(machine => machine.Restart());
        }

        Assert.NotEqual(0, cluster.World.Counts.Get("ComparisonCompleted"));
    }

    [Fact]
    public void Nodes_agree_while_writes_continue_under_simulated_lag()
    {
        var cluster = new Scenario(configure: options => options with
        {
            MaxDelayMs = 1_000,
            ScrubInterval = TimeSpan.FromSeconds(1),
        });
        var followersThatResponded = new HashSet<string>();
        cluster.World.Network.Filter = (from, _, message) =>
        {
            if (message is HashResponse)
            {
                followersThatResponded.Add(from);
            }

            return true;
        };

        cluster.Write("leader", count: 100);

        Assert.InRange(cluster.World.Counts.Get("ComparisonCompleted"), 3, 11);
        Assert.Equal(5, followersThatResponded.Count);
    }

    [Fact]
    public void A_verdict_without_witnesses_discards_no_data()
    {
        var cluster = new Scenario();
        Alter(cluster, "follower1");
        cluster.World.Network.Filter = (from, to, message) =>
        {
            if (message is not HashVerdict verdict)
            {
                return true;
            }

            cluster.World.GetMachine(to).Post(replica => replica.Receive(from, verdict with { WitnessCount = 0 }));
            return false;
        };

        Scrub(cluster);

        Assert.Equal(0, cluster.World.Counts.Get("StateDiverged"));
    }

    /// <summary>follower1 gets the request only after it has applied a later entry.</summary>
    internal static void DelayRequestUntilAfterWrite(Scenario cluster)
    {
        Message? delayed = null;
        cluster.World.Network.Filter = (_, to, message) =>
        {
            var isDelayed = to == "follower1" && message is HashRequest;
            delayed ??= isDelayed ? message : null;
            return !isDelayed;
        };
        Scrub(cluster);
        cluster.Write("leader");
        cluster.Wait(2);
        cluster.World.GetMachine("follower1").Post(replica => replica.Receive("leader", delayed!));
        cluster.Wait(1);
    }

    /// <summary>The three wrong nodes outnumber the two correct ones that are running.</summary>
    internal static void AlterHalfAndStopOneOther(Scenario cluster)
    {
        Alter(cluster, "follower1", "follower2", "follower3");
        cluster.Crash("follower4");
        Scrub(cluster);
    }

    /// <summary>One fault reaches four of the six nodes, through snapshots.</summary>
    internal static void CopyWrongDataToMajority(Scenario cluster)
    {
        Alter(cluster, "leader");
        CopyFromLeader(cluster, "follower3", "follower4", "follower5");
        Scrub(cluster);
    }

    private static void Alter(Scenario cluster, params string[] names) =>
        Array.ForEach(names, name => cluster.World.Divergences.Alter(cluster.World.GetMachine(name), "stray"));

    private static void CompactLog(Scenario cluster)
    {
        var lastIndex = cluster.LastIndexOf("leader");
        while (cluster.GetRaft("leader").FirstIndex <= lastIndex + 1)
        {
            cluster.Write("leader", count: 10);
        }
    }

    // Replaces each node's store with a snapshot of the leader's.
    private static void CopyFromLeader(Scenario cluster, params string[] names)
    {
        CompactLog(cluster);
        foreach (var name in names)
        {
            cluster.RestartWithEmptyDisk(name);
            cluster.WaitUntil(() => !cluster.World.GetMachine(name).IsAwaitingPromotion);
        }

        Assert.Equal(names.Length, cluster.World.Counts.Get(nameof(RaftEvent.SnapshotInstalled)));
    }

    private static void AssertOnlyAlarmed(Scenario cluster)
    {
        Assert.Equal(0, cluster.World.Counts.Get("StateDiverged"));
        Assert.Equal(cluster.World.Machines, GetAlarmed(cluster));
    }

    private static void Scrub(Scenario cluster, string node = "leader")
    {
        cluster.World.GetMachine(node).Post(replica => replica.Comparison.RequestScrub());
        cluster.Wait(2);
    }

    private static List<Machine> GetAlarmed(Scenario cluster) =>
        cluster.World.Machines.FindAll(machine => machine.Replica?.Alarms.IsActive(AlarmKind.Divergence) == true);
}
