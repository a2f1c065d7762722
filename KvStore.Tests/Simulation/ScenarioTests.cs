using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>What people do with a cluster, as short stories.</summary>
public sealed class ScenarioTests
{
    [Fact]
    public void A_restored_snapshot_founds_a_cluster_with_five_empty_nodes()
    {
        // Of six nodes two are left. follower1 has an entry that was never committed; the snapshot keeps it.
        var old = new Scenario();
        old.Write("leader", count: 5);
        old.Partition("leader follower1 | follower2 follower3 follower4 follower5");
        old.Write("leader");
        var disk = old.World.GetMachine("follower1").Disk;
        var restored = new MemoryDisk();
        using (var store = NodeStore.Open(new MemoryEngine(disk), nodeId: null, new Random(1)))
        using (var backup = store.OpenBackup(store.Bounds.TimeMs))
        using (var empty = NodeStore.Open(new MemoryEngine(restored), nodeId: null, new Random(2)))
        {
            empty.Restore([backup.ReadChunk()]);
        }

        var it = new Scenario(restored: restored, seed: 2); // Another cluster has other ids.
        it.Write("leader");
        Simulation.AssertConvergence(it.World);

        var core = it.World.GetMachine("follower5").Replica!.Raft;
        Assert.NotEqual(old.World.GetMachine("leader").Replica!.Raft.ClusterId, core.ClusterId);
        Assert.Equal(old.LastIndexOf("leader") + 2, core.LastIndex); // The new leader's CONFIG, and the write.
    }

    [Fact]
    public void A_node_of_another_cluster_is_refused_in_words()
    {
        var one = new Scenario();
        one.Write("leader");
        var other = new Scenario(seed: 2);
        other.Write("leader");
        other.Crash("follower3");
        other.World.GetMachine("follower3").Disk = one.World.GetMachine("follower3").Disk;
        other.Start("follower3");
        other.Wait(2);

        var refusal =
            other.World.GetMachine("leader").Replica!.Raft.Peers.Single(peer => peer.Id == "follower3").RejectionReason;
        Assert.Contains("start it with an empty DATA_DIR", refusal);
    }

    [Fact]
    public void An_old_copy_of_a_disk_counts_as_a_new_one_and_gets_what_it_lacks()
    {
        var it = new Scenario();
        it.Write("leader", count: 2);
        var follower = it.World.GetMachine("follower1");
        var copy = follower.Disk.Copy();
        var storeId = follower.Replica!.Status.StoreId;
        it.Write("leader", count: 5);
        it.Crash("follower1");
        follower.Disk = copy;
        follower.HasNewDisk = true;
        it.Start("follower1");
        it.Wait(10);

        Assert.NotEqual(storeId, follower.Replica!.Status.StoreId);
        Assert.Equal(it.LastIndexOf("leader"), it.LastIndexOf("follower1"));
        Assert.True(follower.Replica.Raft.IsVoter);
        Assert.Null(follower.Replica.Status.Problem);
    }

    [Fact]
    public void Two_settings_that_are_changed_at_once_both_hold()
    {
        var it = new Scenario();
        it.ChangeSettings(settings => settings with { WriteQuorum = 5 });
        it.ChangeSettings(settings => settings with { MaxDelayMs = 7 });
        it.Wait(2);

        Assert.True(it.World.GetMachine("leader").Replica!.Status.Settings is { WriteQuorum: 5, MaxDelayMs: 7 });
    }

    [Fact]
    public void The_preferred_leader_leads_again_within_seconds_after_its_start()
    {
        var it = new Scenario();
        it.Write("leader", count: 3);
        it.Crash("leader");
        it.Wait(7);
        Assert.NotEqual("leader", it.Leader);
        it.Write(it.Leader, count: 3);

        it.Start("leader");
        it.Wait(8);

        Assert.Equal("leader", it.Leader);
        Simulation.AssertConvergence(it.World);
        Assert.Equal(Role.Leader, it.World.GetMachine("leader").Replica!.Raft.Role);
    }

    [Fact]
    public void A_preferred_leader_that_keeps_dying_waits_longer_each_time_unless_a_person_asks_for_it()
    {
        var it = new Scenario();
        for (var death = 0; death < 5; death++)
        {
            it.Wait(40);
            Assert.Equal("leader", it.Leader);
            it.Crash("leader");
            it.Wait(7);
            it.Start("leader");
        }

        it.Wait(15);
        Assert.NotEqual("leader", it.Leader);

        it.World.Leader!.Post(replica => replica.Raft.ResetFailbackBackoff());
        it.Wait(2);
        Assert.Equal("leader", it.Leader);
    }

    [Fact]
    public void A_leader_that_is_to_stop_tries_a_third_follower_when_two_do_not_take_over()
    {
        var it = new Scenario();
        var deaf = new HashSet<string>();
        it.World.Network.Filter =
            (_, to, message) => message is not TimeoutNow || !(deaf.Contains(to) || (deaf.Count < 2 && deaf.Add(to)));

        it.World.GetMachine("leader").Post(replica => replica.Raft.TransferLeadership());
        it.Wait(2.5);

        Assert.Equal(2, deaf.Count);
        Assert.DoesNotContain(it.Leader, deaf.Append("leader"));
    }

    // Else every lock would be free so much too early.
    [Fact]
    public void The_time_does_not_jump_ahead_when_the_questions_of_the_next_leader_are_late()
    {
        var it = new Scenario();
        it.World.Network.Filter = (from, to, message) =>
        {
            if (message is PreVote && to != "leader")
            {
                it.World.Time.Schedule(TimeSpan.FromSeconds(2), () =>
                    it.World.GetMachine(to).Post(replica => replica.Receive(from, message)));
            }

            return message is not PreVote;
        };

        it.Crash("leader");
        it.Wait(10);

        Assert.InRange(it.World.Leader!.Replica!.NowMs - it.World.Time.NowMs, -50, 50);
    }

    [Fact]
    public void A_late_copy_of_the_answer_to_a_probe_costs_no_vote()
    {
        var it = new Scenario();
        var answer = (Message?)null;
        it.World.Network.Filter = (from, _, message) =>
        {
            answer = from == "follower1" && message is AppendResponse { ProbeNumber: > 0 } ? message : answer;
            return true;
        };
        it.Crash("follower1");
        it.Start("follower1");
        it.Wait(1);
        it.Write("leader", count: 3);

        // By now it has more than it said then, as if its disk were an old copy.
        it.World.Leader!.Post(replica =>
        {
            replica.SetConnected("follower1", false);
            replica.Receive("follower1", answer!);
        });
        it.Wait(1);

        Assert.Equal(0, it.World.Counts.Get("DiskRenewed"));
    }

    [Fact]
    public void No_write_is_logged_with_an_earlier_time_than_it_has_decided_at_while_the_clock_drifts_back()
    {
        var it = new Scenario();
        var early = new List<long>();
        var leader = it.World.GetMachine("leader");
        it.World.Machines.ForEach(machine => machine.WallClockSkew = TimeSpan.FromHours(-1));
        it.World.Machines.ForEach(machine => machine.SyncTime = TimeSpan.FromMilliseconds(3));
        for (var id = 1UL; id < 4_000; id++)
        {
            var command = new SimulatedCommand(id, [("key", KeyOperation.Put)]);
            var before = it.World.Oracle.CaptureClientKnowledge("key");
            leader.Propose(command.ToPendingCommand(), result =>
            {
                it.World.Oracle.OnWriteResult(leader, command, before, result);
                early.Add(
                    command.ExecutedAtMs - leader.Store!.ReadEntry(((WriteResult.Success)result).Version)!.TimeMs);
            });
            it.Wait(0.001);
        }

        Assert.Equal(0, early.Max());
    }

    [Fact]
    public void A_write_waits_for_its_whole_quorum_though_it_is_repeated_after_the_log_has_lost_it()
    {
        var it = new Scenario(writeQuorum: 5, logBytes: 200);
        var answers = new List<WriteResult>();
        var leader = it.World.GetMachine("leader");
        var command = new SimulatedCommand(99, [("once", KeyOperation.Put)], IsIdempotent: true);
        it.Crash("follower1");
        leader.Propose(command.ToPendingCommand(), answers.Add);
        it.Write("leader", count: 30);
        Assert.True(leader.Replica!.Raft.FirstIndex > 2);

        it.ChangeSettings(settings => settings with { WriteQuorum = 1 });
        it.Wait(1);
        leader.Propose(command.ToPendingCommand(), answers.Add);
        it.Wait(1);
        Assert.Empty(answers);

        it.Start("follower1");
        it.Wait(5);
        Assert.Equal([5, 5], answers.Select(answer => Assert.IsType<WriteResult.Success>(answer).ReplicatedTo));
    }

    [Fact]
    public void A_repetition_of_what_the_log_has_lost_waits_for_the_quorum_as_a_new_write_would()
    {
        var it = new Scenario(writeQuorum: 5, logBytes: 200);
        var answers = new List<WriteResult>();
        var leader = it.World.GetMachine("leader");
        var command = new SimulatedCommand(99, [("once", KeyOperation.Put)], IsIdempotent: true);
        it.Crash("follower1");
        leader.Propose(command.ToPendingCommand(), answers.Add);
        it.Write("leader", count: 30);
        it.Wait(60);

        leader.Propose(command.ToPendingCommand(), answers.Add);
        it.Wait(61);

        Assert.Equal(
            [(4, 5), (4, 5)],
            answers.Select(Assert.IsType<WriteResult.Unknown>).Select(one => (one.ReplicatedTo, one.WriteQuorum)));
    }

    [Fact]
    public void Settings_in_the_environment_count_until_the_log_has_them()
    {
        var it = new Scenario();
        it.Crash("leader");
        it.Wait(7);
        it.World.Options = it.World.Options with { WriteQuorum = 4 };
        it.DropEntriesAbove(it.LastIndexOf(it.Leader));
        it.Start("leader");
        it.Wait(8);
        Assert.Equal("leader", it.Leader); // Its first entry, which has them, gets nowhere.
        it.Crash("leader");
        it.Heal();
        it.Wait(10);

        it.Start("leader");
        it.Wait(10);

        Assert.Equal(("leader", 4), (it.Leader, it.World.Leader!.Replica!.Status.Settings!.WriteQuorum));
    }

    [Fact]
    public void Whoever_is_named_leads_within_seconds_however_often_that_changes()
    {
        var it = new Scenario();
        foreach (var name in (string[])["follower2", "leader", "follower4", "leader"])
        {
            it.ChangeSettings(settings => settings with { PreferredLeader = name });
            it.Wait(6);

            Assert.Equal(name, it.Leader);
        }
    }

    [Fact]
    public void A_leader_whose_disk_is_slow_gives_the_lead_to_a_faster_one_and_does_not_take_it_back()
    {
        var it = new Scenario();
        it.World.GetMachine("leader").SyncTime = TimeSpan.FromSeconds(3.5);
        it.Write("leader");
        it.Wait(5);
        Assert.Equal("leader", it.Leader); // One that hangs is no slow disk.
        it.Write("leader", count: 3);
        it.Wait(20);

        Assert.NotEqual("leader", it.Leader);
        it.Write(it.Leader, count: 5);
        it.Wait(30);
        Assert.NotEqual("leader", it.Leader);

        it.World.GetMachine("leader").SyncTime = null;
        it.Write(it.Leader, count: 5);
        it.Wait(100);
        Assert.Equal("leader", it.Leader);
    }

    [Fact]
    public void What_a_command_reads_is_read_before_its_turn_and_the_loop_reads_nothing()
    {
        var it = new Scenario();
        it.Write("leader", count: 3);
        it.Wait(2); // Until it is in the state.
        var leader = it.World.GetMachine("leader");
        var answer = (WriteResult?)null;
        var before = leader.Disk.ReadCount;

        leader.Propose(
            new SimulatedCommand(99, [("cold", KeyOperation.PutIfAbsent), ("cold too", KeyOperation.PutIfAbsent)])
                .ToPendingCommand(),
            result => answer = result);
        leader.Pause(TimeSpan.FromSeconds(1)); // Its loop alone.
        it.Wait(0.5);

        Assert.Equal(before + 2, leader.Disk.ReadCount);
        Assert.Null(answer);
        it.Wait(2);
        Assert.IsType<WriteResult.Success>(answer);
        Assert.Equal(before + 2, leader.Disk.ReadCount);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(4_000)]
    public void A_leader_that_is_about_to_stop_hands_over_and_its_writes_succeed(int lagMs)
    {
        var it = new Scenario(lagMs: lagMs);
        it.Write("leader", count: 5);
        var writes = it.World.Counts.Get("write Success");
        it.World.GetMachine("leader").Post(replica => replica.Raft.TransferLeadership());
        it.Wait(0.5);

        Assert.NotEqual("leader", it.Leader);
        it.Write(it.Leader);
        it.Wait(10);
        Assert.Equal(6, it.World.Counts.Get("write Success"));
        Assert.True(writes <= 5);
        Assert.Equal(0, it.World.Counts.Get("write Unknown"));
    }

    [Fact]
    public void What_an_old_leader_cannot_know_it_does_not_say()
    {
        // The others have committed a write that it lacks, in the place of one of its own.
        var it = new Scenario();
        it.Partition("leader | follower1 follower2 follower3 follower4 follower5");
        it.Write("leader", count: 3);
        it.Wait(10);
        it.Write(it.Leader, count: 3);
        var old = it.World.GetMachine("leader").Replica!.Raft;
        var now = it.World.Leader!.Replica!.Raft;
        var lost = new LogPosition(1, old.LastIndex);
        var kept = new LogPosition(now.Term, now.LastIndex);

        Assert.Equal((true, null), (old.ContainsEntry(lost), old.ContainsEntry(kept)));
        Assert.Equal((false, true), (now.ContainsEntry(lost), now.ContainsEntry(kept)));
        Assert.True(old.IsIsolated);

        it.Heal();
        it.Wait(3);
        Assert.Equal((false, true), (old.ContainsEntry(lost), old.ContainsEntry(kept)));
    }
}
