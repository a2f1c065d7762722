using KvStore.Node.Execution;
using KvStore.Node.Integrity;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Scenarios with damaged stores (Rule 20) and full disks.</summary>
public sealed class RebuildTests
{
    private readonly Scenario _cluster = new();

    private List<Machine> Machines => _cluster.World.Machines;

    private long SetAsideCount => _cluster.World.Counts.Get("store set aside");

    [Fact]
    public void A_damaged_leader_hands_over_rebuilds_and_leads_again()
    {
        DamageStore(_cluster, "leader");

        Simulation.AssertConvergence(_cluster.World);
        Assert.Equal(1, SetAsideCount);
        Assert.Empty(Machines[0].Replica!.Alarms.Active);
    }

    [Fact]
    public void A_damaged_leader_is_replaced_if_it_owes_its_majority_to_followers_that_need_a_snapshot()
    {
        var cluster = new Scenario(retainedLogBytes: 100);
        cluster.Crash("follower1", "follower2");
        cluster.Write("leader", count: 20);
        cluster.Wait(10);
        cluster.World.Network.Filter = (from, to, message) => from != "leader"
            ? to != "leader" || from is not ("follower4" or "follower5")
            : to is not ("follower4" or "follower5") && message is not (InstallSnapshot or TimeoutNow);
        cluster.Start("follower1");
        cluster.Start("follower2");
        cluster.Wait(1);

        var term = cluster.GetRaft("leader").Term;
        DamageStore(cluster, "leader");
        cluster.Wait(30);

        Assert.True(cluster.GetRaft("follower1").Term > term);
    }

    [Fact]
    public void A_node_that_restarts_without_its_damage_after_a_grant_keeps_its_data_and_counts_as_healthy_again()
    {
        var machine = _cluster.World.GetMachine("follower1");
        var leader = _cluster.GetRaft("leader");
        var term = leader.Term;
        _cluster.World.Network.Filter = (_, _, message) => message is not RebuildGrant;
        machine.Post(replica => replica.RaftNode.MarkDamaged());
        _cluster.WaitUntil(() => _cluster.World.Counts.Get(nameof(RaftEvent.RebuildGranted)) == 1);

        machine.Restart();
        _cluster.Heal();
        _cluster.Wait(5);

        Assert.Equal(0, SetAsideCount);
        _cluster.Crash("follower2");
        DamageStore(_cluster, "follower3"); // Its rebuild needs all of the other four voters.
        _cluster.WaitUntil(() => SetAsideCount == 1);
        Assert.Equal(term, leader.Term);
    }

    /// <summary>Seed 1605122: the new leader waited 15 s for a slow node in place of one that had elected it.</summary>
    [Fact]
    public void A_new_leader_counts_a_rebuilt_store_even_if_only_that_knows_of_its_promotion()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 3);
        var listingIndex = cluster.LastIndexOf("leader") + 1;
        var successor = cluster.GetRaft("follower1");
        cluster.World.Network.Filter = (_, to, message) => to != "follower1" || message.CommitIndex < listingIndex;
        cluster.RestartWithEmptyDisk("follower2");
        cluster.WaitUntil(() => !cluster.World.GetMachine("follower2").IsAwaitingPromotion);
        cluster.Crash("leader");
        cluster.Heal();
        cluster.WaitUntil(() => successor.Role == Role.Leader);
        var term = successor.Term;
        Assert.Equal(listingIndex - 1, successor.CommitIndex);

        cluster.WaitUntil(() => successor.CommitIndex > listingIndex);

        Assert.Equal((Role.Leader, term), (successor.Role, successor.Term));
    }

    [Fact]
    public void A_node_does_not_campaign_in_the_step_in_which_it_renews_its_store_ID()
    {
        var term = _cluster.GetRaft("leader").Term;

        _cluster.World.GetMachine("follower1").Post(replica =>
        {
            var raft = replica.Raft;
            replica.Receive("leader", new RebuildGrant(raft.State.StoreId) { ClusterId = raft.ClusterId, Term = term });
            replica.Receive("leader", new TimeoutNow { ClusterId = raft.ClusterId, Term = term });
        });
        _cluster.Wait(1);

        Assert.Equal(1, _cluster.World.Counts.Get(nameof(RaftEvent.RebuildDeclined)));
        Assert.Equal(term, _cluster.GetRaft("follower1").Term);
    }

    [Fact]
    public void Two_of_six_stores_are_rebuilt_at_once()
    {
        DamageStore(_cluster, "leader", "follower1");

        Simulation.AssertConvergence(_cluster.World);
        Assert.Equal(2, SetAsideCount);
    }

    [Fact]
    public void Three_of_six_damaged_stores_are_kept_and_a_healthy_node_leads()
    {
        DamageStore(_cluster, "leader", "follower1", "follower2");
        var term = _cluster.GetRaft("follower3").Term;
        _cluster.Wait(60);

        Assert.Equal(0, SetAsideCount);
        Assert.Null(_cluster.World.Leader!.Replica!.Health.Damage);
        Assert.Equal(term, _cluster.GetRaft("follower3").Term);
        Assert.True(Machines[0].Replica!.Alarms.IsActive(AlarmKind.Corruption));
        _cluster.AssertWritesResume();
    }

    [Fact]
    public void Wiping_one_of_three_damaged_stores_by_hand_lets_the_others_rebuild()
    {
        DamageStore(_cluster, "leader", "follower1", "follower2");

        _cluster.RestartWithEmptyDisk("follower1");

        Simulation.AssertConvergence(_cluster.World);
    }

    [Fact]
    public void A_cluster_whose_stores_are_all_damaged_still_elects_a_leader()
    {
        DamageStore(_cluster, [.. Machines.Select(machine => machine.Name)]);

        _cluster.Crash(_cluster.Leader);

        _cluster.AssertWritesResume();
        Assert.Equal(0, SetAsideCount);
    }

    [Fact]
    public void A_rebuild_waits_until_enough_healthy_voters_are_up()
    {
        _cluster.Crash("follower4", "follower5");
        DamageStore(_cluster, "follower1");
        Assert.Equal(0, SetAsideCount);

        _cluster.Start("follower4");
        _cluster.Wait(10);

        Assert.Equal(1, SetAsideCount);
    }

    // If it counted, a restart of the leader would leave only three nodes that vote.
    [Fact]
    public void A_promoted_store_is_no_healthy_voter_until_it_knows_of_its_promotion()
    {
        _cluster.Crash("follower5");
        _cluster.RestartWithEmptyDisk("follower4");
        var promotionIndex = _cluster.LastIndexOf("leader") + 1;
        _cluster.World.Network.Filter = (_, to, message) =>
            to != "follower4" || message is not AppendEntries { Count: > 0 } entries
            || entries.FirstIndex < promotionIndex;
        _cluster.Wait(5);

        DamageStore(_cluster, "follower1");

        Assert.Equal(0, SetAsideCount);
    }

    [Fact]
    public void A_store_that_cannot_be_opened_is_rebuilt()
    {
        _cluster.Write("leader", count: 3);
        RestartUnopenable(_cluster, "leader");

        Assert.NotNull(Machines[0].Replica!.Unavailability);
        Simulation.AssertConvergence(_cluster.World);
        Assert.Equal(1, SetAsideCount);
    }

    [Fact]
    public void A_node_that_is_rebuilding_prevents_a_new_cluster_even_after_a_restart()
    {
        Machines[0].Replica!.Health.ReportDamage("Damaged.");
        for (var i = 0; SetAsideCount == 0; i++)
        {
            Assert.True(i < 10_000, "The store was not set aside.");
            _cluster.Wait(0.001);
        }

        _cluster.Crash("leader");
        Machines.Skip(1).ToList().ForEach(machine => machine.Wipe());
        Machines.ForEach(machine => machine.Start());
        _cluster.Wait(20);

        Assert.Null(_cluster.World.Leader);
    }

    [Fact]
    public void A_failed_compaction_does_not_cost_a_store_its_vote_while_it_must_be_kept()
    {
        _cluster.Crash("follower4", "follower5");
        Machines[0].Disk.Defects.CorruptRow = (ColumnFamily.StateA, [.. "unread"u8]);
        Machines[0].Disk.Defects.FailsCompaction = true;

        _cluster.Write("leader");

        _cluster.AssertWritesResume();
        Assert.NotNull(Machines[0].Replica!.Health.Damage);
        Assert.Equal(0, SetAsideCount);
    }

    [Fact]
    public void A_node_stops_rebuilding_on_a_disk_that_keeps_damaging_its_data()
    {
        for (var i = 0; i <= StoreSupervisor.MaxRebuilds; i++)
        {
            DamageStore(_cluster, "follower1");
        }

        Assert.Equal(StoreSupervisor.MaxRebuilds, SetAsideCount);
        Assert.Contains("Replace its disk", Machines[1].Replica!.Status.Problem);
    }

    [Fact]
    public void The_rebuild_limit_does_not_expire_while_a_node_retries_a_store_that_cannot_be_opened()
    {
        for (var i = 0; i <= StoreSupervisor.MaxRebuilds; i++)
        {
            DamageStore(_cluster, "follower1");
        }

        // A full disk makes the node reopen its store without a restart.
        Machines[1].Disk.Defects.IsUnopenable = true;
        WriteWhileAFollowersDiskIsFull(_cluster);
        _cluster.Wait(5);
        Assert.NotNull(Machines[1].Replica!.Unavailability);

        // An hour passes much faster without the other nodes.
        _cluster.Crash("leader", "follower2", "follower3", "follower4", "follower5");
        _cluster.Wait(TimeSpan.FromMinutes(61).TotalSeconds);

        Assert.Contains("Replace its disk", Machines[1].Replica!.Status.Problem);
    }

    [Theory]
    [InlineData(false, "This leader cannot count on follower2, follower3, follower4, whose data is damaged or lost.")]
    [InlineData(true, "Only 3 of 4 followers respond to this leader, so another node may have been elected: try "
        + "follower1. This leader cannot count on follower2, follower3, follower4, whose data")]
    public void A_leader_that_cannot_commit_tells_followers_without_data_from_silent_ones(
        bool stopsFollower, string problem)
    {
        var cluster = new Scenario(nodeCount: 5);
        Array.ForEach(["follower2", "follower3", "follower4"], name => RestartUnopenable(cluster, name));
        cluster.Crash(stopsFollower ? ["follower1"] : []);

        cluster.Wait(10);

        Assert.StartsWith(problem, cluster.World.GetMachine("leader").Replica!.Status.Problem);
    }

    [Fact]
    public void A_write_does_not_wait_for_followers_that_cannot_open_their_data()
    {
        var cluster = new Scenario(nodeCount: 5);
        Array.ForEach(["follower2", "follower3", "follower4"], name => RestartUnopenable(cluster, name));
        cluster.Wait(10);
        var results = new List<WriteResult>();

        cluster.Submit("leader", new SimulatedCommand(1, [("key", KeyOperation.Put)]), results.Add);
        cluster.Wait(1);

        Assert.Contains("whose data is damaged", Assert.IsType<WriteResult.Unknown>(Assert.Single(results)).Reason);
    }

    [Fact]
    public void A_leader_below_the_write_quorum_names_the_followers_that_cannot_open_their_data()
    {
        var cluster = new Scenario(writeQuorum: 3);
        Array.ForEach(["follower3", "follower4", "follower5"], name => RestartUnopenable(cluster, name));

        cluster.Wait(10);

        Assert.Equal(
            "2 of 5 followers are reachable and can open their data; 3 are needed to confirm a write. Repair "
                + "follower3, follower4, follower5 (see docs/how-to/recover.md#corrupt-data), "
                + "or lower the write quorum.",
            cluster.World.GetMachine("leader").Replica!.Status.Problem);
    }

    [Fact]
    public void A_node_without_a_leader_names_the_voters_that_cannot_vote()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 3);
        cluster.Crash("leader", "follower1", "follower2");
        cluster.World.GetMachine("follower2").Disk.Defects.IsUnopenable = true;
        Array.ForEach(["follower1", "follower2"], cluster.Start);

        cluster.Wait(10);

        Assert.Equal(
            "1 of 3 nodes are reachable and have their data; 2 are needed to elect a leader. Start leader, or repair "
                + "follower2 (see docs/how-to/recover.md#corrupt-data).",
            cluster.World.GetMachine("follower1").Replica!.Status.Problem);
    }

    [Fact]
    public void Empty_nodes_that_cannot_elect_the_one_with_data_say_that_they_are_empty()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 3);
        cluster.Crash("leader");
        Array.ForEach(["follower1", "follower2"], cluster.RestartWithEmptyDisk);
        cluster.Start("leader");

        cluster.Wait(10);

        Assert.Contains("Repair follower1, follower2 (", cluster.World.GetMachine("leader").Replica!.Status.Problem);
        Assert.Contains("this node is empty", cluster.World.GetMachine("follower1").Replica!.Status.Problem);
    }

    [Fact]
    public void A_node_that_has_missed_a_rebuild_does_not_take_the_new_store_for_a_lost_one()
    {
        var cluster = new Scenario(nodeCount: 5);
        cluster.Crash("follower1");
        cluster.RestartWithEmptyDisk("follower2");
        cluster.WaitUntil(() => cluster.GetRaft("follower2").IsVoter);
        cluster.Crash("leader", "follower4");
        RestartUnopenable(cluster, "follower3");
        cluster.Start("follower1");

        cluster.Wait(10);

        Assert.Contains("repair follower3 (", cluster.World.GetMachine("follower1").Replica!.Status.Problem);
    }

    /// <summary>Seed 103225884 with shards: a disk was rolled back, and its vote was known to only one other.</summary>
    [Fact]
    public void An_entry_that_a_full_disk_has_refused_does_not_make_the_rollback_of_another_disk_safe()
    {
        _cluster.Partition("leader follower2 follower3 follower4 follower5 | follower1");
        _cluster.Write("leader");
        var position = _cluster.GetRaft("leader").State.Log.LastPosition;
        Machines[1].Disk.Defects.IsFull = true;

        _cluster.Heal();
        _cluster.WaitUntil(() => _cluster.GetRaft("follower1").IsHalted);

        Assert.Equal(position.Index, _cluster.GetRaft("follower1").CommitIndex);
        Assert.False(StaleDiskFault.HasCommitted(Machines[1], position));
        Assert.True(StaleDiskFault.HasCommitted(Machines[0], position));
    }

    [Fact]
    public void A_leader_with_a_full_disk_is_replaced_and_does_not_reopen_until_there_is_room()
    {
        Machines[0].Disk.Defects.IsFull = true;
        _cluster.Write("leader");

        _cluster.AssertWritesResume();
        _cluster.Wait(60);
        Assert.True(Machines[0].Replica!.Alarms.IsActive(AlarmKind.DiskFull));
        Assert.Equal(0, _cluster.World.Counts.Get("store reopened"));

        Machines[0].Disk.Defects.IsFull = false;
        Simulation.AssertConvergence(_cluster.World);
    }

    internal static void DamageStore(Scenario cluster, params string[] names)
    {
        cluster.Write(cluster.Leader, count: 3);
        cluster.Wait(2);
        Array.ForEach(names, name => cluster.World.GetMachine(name).Replica!.Health.ReportDamage("Damaged."));
        cluster.Wait(10);
    }

    internal static void DamageTooManyStoresAndRepairThem(Scenario cluster)
    {
        string[] names = ["follower1", "follower2", "follower3"];
        DamageStore(cluster, names);
        cluster.Crash(names);
    }

    internal static void WriteWhileAnUnopenableStoreMustBeKept(Scenario cluster)
    {
        cluster.Crash("follower4", "follower5");
        RestartUnopenable(cluster, "follower1");
        cluster.Wait(2);
        cluster.Write("leader", count: 3);
    }

    internal static void WriteWhileAFollowersDiskIsFull(Scenario cluster)
    {
        var defects = cluster.World.GetMachine("follower1").Disk.Defects;
        defects.IsFull = true;
        cluster.Write("leader");
        defects.IsFull = false;
    }

    private static void RestartUnopenable(Scenario cluster, string name)
    {
        cluster.Crash(name);
        cluster.World.GetMachine(name).Disk.Defects.IsUnopenable = true;
        cluster.Start(name);
    }
}
