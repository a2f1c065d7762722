using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Tests.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Operational scenarios and regression tests on a simulated cluster.</summary>
public sealed class ScenarioTests
{
    [Fact]
    public void A_restored_snapshot_bootstraps_a_cluster_with_five_empty_nodes()
    {
        // Only two of six nodes survive. follower1 has an uncommitted entry, which its backup includes.
        var oldCluster = new Scenario();
        oldCluster.Write("leader", count: 5);
        oldCluster.Partition("leader follower1 | follower2 follower3 follower4 follower5");
        oldCluster.Write("leader");
        var disk = oldCluster.World.GetMachine("follower1").Disk;
        var restored = new MemoryDisk();
        using (var store = NodeStore.Open(new MemoryEngine(disk), nodeId: null, new Random(1)))
        using (var backup = store.OpenBackup(store.Bounds.TimeMs, chunkBytes: 32 << 10))
        using (var empty = NodeStore.Open(new MemoryEngine(restored), nodeId: null, new Random(2)))
        {
            empty.Restore(backup.ReadChunk());
        }

        // A different seed gives different IDs.
        var cluster = new Scenario(
            restored: restored, seed: 2, prepare: world => world.Time.RunUntil(oldCluster.World.Time.Now));
        cluster.Write("leader");
        Simulation.AssertConvergence(cluster.World);

        var follower = cluster.GetRaft("follower5");
        Assert.NotEqual(oldCluster.GetRaft("leader").ClusterId, follower.ClusterId);

        // The new entries are the leader's configuration entry and the write.
        Assert.Equal(oldCluster.LastIndexOf("leader") + 2, follower.LastIndex);
    }

    [Fact]
    public void A_node_from_another_cluster_rejects_the_leader_with_an_explanation()
    {
        var otherCluster = new Scenario();
        otherCluster.Write("leader");
        var cluster = new Scenario(seed: 2);
        cluster.Write("leader");
        cluster.Crash("follower3");
        cluster.World.GetMachine("follower3").Disk = otherCluster.World.GetMachine("follower3").Disk;
        cluster.Start("follower3");
        cluster.Wait(2);

        var peer = cluster.GetRaft("leader").Peers.Single(peer => peer.Id == "follower3");
        Assert.Contains("start it with an empty DATA_DIR", peer.RejectionReason);
    }

    [Fact]
    public void A_stale_store_gets_a_new_ID_catches_up_and_becomes_a_voter_again()
    {
        var cluster = new Scenario();
        cluster.Write("leader", count: 2);
        var follower = cluster.World.GetMachine("follower1");
        var staleCopy = follower.CopyDisk();
        var oldStoreId = follower.Replica!.Status.StoreId;
        cluster.Write("leader", count: 5);
        cluster.Crash("follower1");
        follower.RollBackDisk(staleCopy);
        cluster.Start("follower1");
        cluster.Wait(10);

        Assert.NotEqual(oldStoreId, follower.Replica!.Status.StoreId);
        Assert.Equal(cluster.LastIndexOf("leader"), cluster.LastIndexOf("follower1"));
        Assert.True(follower.Replica.Raft.State.IsStoreListed);
        Assert.Null(follower.Replica.Status.Problem);
    }

    [Fact]
    public void A_leader_elected_by_a_delayed_vote_may_lack_entries_committed_in_a_later_term()
    {
        var cluster = new Scenario();
        var delayed = new List<(string From, Message Message)>();
        cluster.World.Network.Filter = (from, to, message) =>
        {
            delayed.AddRange(to == "follower1" && message is VoteResponse ? [(from, message)] : []);
            return to != "follower1";
        };
        cluster.ForceCampaign("follower1");
        cluster.Wait(3);

        var candidate = cluster.World.GetMachine("follower1");
        delayed.ForEach(vote => candidate.Post(replica => replica.Receive(vote.From, vote.Message)));
        cluster.Wait(0.1);

        Assert.True(candidate.IsLeader);
        var latest = cluster.GetRaft(cluster.Leader);
        Assert.True(latest.Terms.TermAt(latest.CommitIndex) > candidate.Replica!.Raft.Term);
    }

    [Fact]
    public void A_pause_is_noticed_even_if_the_first_step_was_at_time_zero()
    {
        var cluster = new Scenario();
        cluster.Crash("follower1");
        cluster.Start("follower1");
        var raft = cluster.World.GetMachine("follower1").Replica!.RaftNode;

        raft.Tick(TimeSpan.Zero, cluster.World.Time.NowMs);
        raft.Tick(TimeSpan.FromSeconds(5), cluster.World.Time.NowMs + 5_000);

        Assert.True(raft.Status.State.WasProcessPaused);
    }

    [Fact]
    public void Messages_that_are_read_just_after_a_pause_do_not_set_the_clock()
    {
        var cluster = new Scenario();
        List<Message> backlog = [];
        cluster.Crash("follower1");
        cluster.World.Network.Filter = (_, to, message) =>
        {
            var isHeld = to == "follower1" && message is AppendEntries;
            backlog.AddRange(isHeld ? [message] : []);
            return !isHeld;
        };
        cluster.Start("follower1");
        cluster.WaitUntil(() => backlog.Count > 0);
        var follower = cluster.World.GetMachine("follower1");
        follower.Pause(TimeSpan.FromSeconds(8));
        cluster.WaitUntil(() => cluster.GetRaft("follower1").State.WasProcessPaused);

        // The loop has resumed before the thread that reads the socket.
        follower.Post(replica => replica.Receive("leader", backlog[0]));
        cluster.Wait(0.1);

        Assert.InRange(follower.Replica!.NowMs - cluster.World.Time.NowMs, -100, 100);

        // A node whose wall clock agrees with no message still learns the time once the backlog is over.
        follower.WallClockSkew = TimeSpan.FromHours(1);
        cluster.Heal();
        cluster.WaitUntil(() => cluster.GetRaft("follower1").State.Clock.IsSynchronized);
    }

    [Fact]
    public void A_heartbeat_for_a_read_that_arrives_during_a_pause_has_the_time_after_the_pause()
    {
        var cluster = new Scenario();
        List<long> agesMs = [];
        cluster.World.Network.Filter = (_, _, message) =>
        {
            agesMs.AddRange(message is AppendEntries sent ? [cluster.World.Time.NowMs - sent.ClusterTimeMs] : []);
            return true;
        };
        cluster.World.Leader!.Pause(TimeSpan.FromSeconds(0.8));

        cluster.ReadLinearizable("leader");

        Assert.InRange(agesMs.Max(), -100, 100);
    }

    [Fact]
    public void Two_concurrent_settings_changes_both_take_effect()
    {
        var cluster = new Scenario();
        cluster.ChangeSettings(settings => settings with { WriteQuorum = 5 });
        cluster.ChangeSettings(settings => settings with { MaxDelayMs = 7 });
        cluster.Wait(2);

        var settings = cluster.World.GetMachine("leader").Replica!.Status.Settings!;
        Assert.Equal(5, settings.WriteQuorum);
        Assert.Equal(7, settings.MaxDelayMs);
    }

    [Fact]
    public void The_preferred_leader_regains_leadership_within_seconds_of_its_restart()
    {
        var cluster = new Scenario();
        cluster.Write("leader", count: 3);
        cluster.Crash("leader");
        cluster.Wait(7);
        Assert.NotEqual("leader", cluster.Leader);
        cluster.Write(cluster.Leader, count: 3);

        cluster.Start("leader");
        cluster.Wait(8);

        Assert.Equal("leader", cluster.Leader);
        Simulation.AssertConvergence(cluster.World);
        Assert.Equal(Role.Leader, cluster.GetRaft("leader").Role);
    }

    [Fact]
    public void Failback_to_a_crash_looping_preferred_leader_backs_off_until_the_operator_resets_it()
    {
        var cluster = new Scenario();
        for (var crash = 0; crash < 5; crash++)
        {
            cluster.Wait(40);
            Assert.Equal("leader", cluster.Leader);
            cluster.Crash("leader");
            cluster.Wait(7);
            cluster.Start("leader");
        }

        cluster.Wait(15);
        Assert.NotEqual("leader", cluster.Leader);

        cluster.World.Leader!.Post(replica => replica.RaftNode.ResetCooldowns());
        cluster.Wait(2);
        Assert.Equal("leader", cluster.Leader);
    }

    [Fact]
    public void A_failed_transfer_to_another_node_does_not_reset_the_failback_delay()
    {
        var cluster = new Scenario();
        for (var crash = 0; crash < 5; crash++)
        {
            cluster.Wait(40);
            cluster.Crash("leader");
            cluster.Wait(7);
            cluster.Start("leader");
        }

        var target = cluster.Leader == "follower1" ? "follower2" : "follower1";
        var failureCount = cluster.World.Counts.Get(nameof(RaftEvent.LeadershipTransferFailed));
        cluster.World.Network.Filter = (_, to, message) => to != target || message is not TimeoutNow;
        cluster.StartTransfer(target);
        cluster.Wait(15);

        Assert.Equal(failureCount + 1, cluster.World.Counts.Get(nameof(RaftEvent.LeadershipTransferFailed)));
        Assert.NotEqual("leader", cluster.Leader);
    }

    // One more entry would outdate the log of the target, which would depose the leader and then lose its election.
    [Theory]
    [InlineData("full queue")]
    [InlineData("new store")]
    [InlineData("new format")]
    public void A_leader_appends_nothing_while_its_successor_campaigns(string cause)
    {
        var cluster = new Scenario(writeQuorum: 1, limits: new RaftLimits { MaxPendingEntries = 5 }, nodeCount: 3);
        if (cause == "new format")
        {
            cluster.World.Machines.ForEach(machine => machine.Format = FormatVersions.Latest + 1);
            cluster.Crash("leader", "follower1", "follower2");
            cluster.Start("leader");
            cluster.Start("follower1");
            cluster.AssertWritesResume();
        }

        var isSent = false;
        cluster.World.Network.Filter = (_, _, message) =>
        {
            isSent |= message is TimeoutNow;
            return message is not TimeoutNow;
        };
        cluster.StartTransfer("follower1");
        cluster.WaitUntil(() => isSent);
        var lastIndex = cluster.LastIndexOf("leader");

        switch (cause)
        {
            case "full queue":
                cluster.Update("leader", KeyOperation.Put, count: 5);
                break;
            case "new store":
                cluster.RestartWithEmptyDisk("follower2");
                break;
            default:
                cluster.Start("follower2");
                break;
        }

        cluster.WaitUntil(() => cluster.LastIndexOf("leader") > lastIndex);
        Assert.False(cluster.GetRaft("leader").IsTransferringLeadership);
    }

    // Seed 901369: a leader with a slow disk stayed, because its successors seemed to have no fast quorum.
    [Fact]
    public void A_new_member_counts_on_a_follower_that_has_not_heard_of_it()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 3, spareCount: 1);
        cluster.World.Network.Filter =
            (_, to, message) => to != "follower2" || message is not (EntriesMessage { Count: > 0 } or InstallSnapshot);
        Assert.True(cluster.AddMember("follower3"));
        cluster.WaitUntil(() => cluster.GetRaft("follower3").IsStoreListed);

        cluster.Wait(3);

        Assert.Equal(3, cluster.GetRaft("follower2").Members.Count);
        var added = cluster.World.GetMachine("follower3").Replica!;
        Assert.Equal(3, added.Policies.Fitness.MeasureOwnFitness().ReachedCount);
    }

    // Seed 901973: the peers' readings had become too old, so the winner followed its own wrong wall clock.
    [Fact]
    public void A_long_campaign_still_starts_the_cluster_time_at_the_median_of_the_wall_clocks()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 3);
        var candidate = cluster.World.GetMachine("leader");
        string[] nodes = ["leader", "follower1", "follower2"];
        cluster.Crash(nodes);
        candidate.WallClockSkew = TimeSpan.FromHours(1);
        (string From, Message Message)? vote = null;
        cluster.World.Network.Filter = (from, _, message) =>
        {
            vote ??= message is VoteResponse ? (from, message) : null;
            return from == "leader" || message is not (PreVote or VoteResponse);
        };
        Array.ForEach(nodes, cluster.Start);
        cluster.WaitUntil(() => vote is not null);

        // Like a slow fsync, a pause extends the campaign.
        for (var i = 0; i < 3; i++)
        {
            candidate.Pause(TimeSpan.FromSeconds(3));
            cluster.Wait(3.01);
        }

        candidate.Post(replica => replica.Receive(vote!.Value.From, vote.Value.Message));
        cluster.Wait(0.1);

        Assert.True(candidate.IsLeader);
        Assert.InRange(candidate.Replica!.NowMs - cluster.World.Time.NowMs, -10_000, 10_000);
    }

    // Seed 840920: a follower that seemed full again for a moment was passed over as the successor.
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void A_delayed_response_does_not_replace_what_its_sender_has_reported_since(int writeCount)
    {
        var cluster = new Scenario();
        var follower = cluster.GetRaft("leader").FindFollower("follower1")!;
        var delayed = follower.LastResponse! with { IsApplyBehind = true, ProbeNumber = 0 };
        cluster.Write("leader", count: writeCount);
        cluster.Wait(1);
        bool? isBehind = null;

        cluster.World.Leader!.Post(leader =>
        {
            leader.RaftNode.Step("follower1", delayed);
            isBehind = follower.LastResponse!.IsApplyBehind;
        });
        cluster.WaitUntil(() => isBehind is not null);

        Assert.False(isBehind);
    }

    // The successor may well reach the majority that the leader has lost.
    [Fact]
    public void A_leader_without_a_quorum_releases_blocked_clients_once_its_successor_has_campaigned()
    {
        var cluster = new Scenario();
        var leader = cluster.World.Leader!;
        var raft = leader.Replica!.Raft;
        new SimulatedQueueClient(cluster.World, 1).Pop(leader, ["queue"]);
        cluster.Write("leader");
        cluster.Partition("leader follower1");
        cluster.Wait(0.5);
        cluster.World.Network.Filter = (_, _, message) => message is not TimeoutNow;
        cluster.StartTransfer("follower1");
        cluster.WaitUntil(() => raft.IsSuccessorCampaigning);
        var lastIndex = raft.LastIndex;

        cluster.Write("leader", count: 9);

        Assert.True(raft is { HasLostQuorum: true, IsSuccessorCampaigning: true });
        Assert.Equal(lastIndex, raft.LastIndex);
        cluster.Wait(0.2);
        Assert.Equal(0, leader.Replica.Writes.Queue.Blocked.Count);
    }

    [Fact]
    public void Writes_that_have_waited_for_a_failed_transfer_do_not_wait_for_a_heartbeat_too()
    {
        var cluster = new Scenario();
        cluster.Wait(5.3); // Between two heartbeats.
        cluster.World.Network.Filter = (_, _, message) => message is not TimeoutNow;
        cluster.StartTransfer("follower1");
        var lastIndex = cluster.LastIndexOf("leader");
        cluster.Write("leader");
        Assert.Equal(lastIndex, cluster.LastIndexOf("leader"));

        cluster.WaitUntil(() => !cluster.GetRaft("leader").IsTransferringLeadership);
        cluster.Wait(0.001);

        Assert.Equal(lastIndex + 1, cluster.LastIndexOf("leader"));
    }

    [Fact]
    public void A_leader_that_shuts_down_tries_a_third_follower_if_two_transfers_fail()
    {
        var cluster = new Scenario();
        var unresponsive = new HashSet<string>();
        cluster.World.Network.Filter = (_, to, message) =>
        {
            if (message is not TimeoutNow)
            {
                return true;
            }

            if (unresponsive.Count < 2)
            {
                unresponsive.Add(to);
            }

            return !unresponsive.Contains(to);
        };

        cluster.World.GetMachine("leader").Post(replica => replica.Policies.Leadership.Resign());
        cluster.Wait(2.5);

        Assert.Equal(2, unresponsive.Count);
        Assert.DoesNotContain(cluster.Leader, unresponsive.Append("leader"));
    }

    // Commands wait during a transfer, and a shutdown waits for them.
    [Fact]
    public void A_leader_that_shuts_down_gives_up_if_no_transfer_succeeds()
    {
        var cluster = new Scenario();
        cluster.World.Network.Filter = (_, _, message) => message is not TimeoutNow;

        cluster.World.Leader!.BeginShutdown();
        cluster.Wait(10);

        Assert.Equal(3, cluster.World.Counts.Get(nameof(RaftEvent.LeadershipTransferStarted)));
    }

    // A jump of the cluster time would make every lock with a TTL expire early by the same amount.
    [Fact]
    public void The_cluster_time_does_not_jump_ahead_when_pre_votes_are_delayed()
    {
        var cluster = new Scenario();
        var world = cluster.World;
        world.Network.Filter = (from, to, message) =>
        {
            if (message is PreVote && to != "leader")
            {
                world.Time.Schedule(
                    TimeSpan.FromSeconds(2),
                    () => world.GetMachine(to).Post(replica => replica.Receive(from, message)));
            }

            return message is not PreVote;
        };

        cluster.Crash("leader");
        cluster.Wait(10);

        Assert.InRange(world.Leader!.Replica!.NowMs - world.Time.NowMs, -50, 50);
    }

    [Fact]
    public void A_late_duplicate_of_a_probe_response_is_not_mistaken_for_a_stale_store()
    {
        var cluster = new Scenario();
        Message? probeResponse = null;
        cluster.World.Network.Filter = (from, _, message) =>
        {
            if (from == "follower1" && message is AppendResponse { ProbeNumber: > 0 })
            {
                probeResponse = message;
            }

            return true;
        };
        cluster.Crash("follower1");
        cluster.Start("follower1");
        cluster.Wait(1);
        cluster.Write("leader", count: 3);

        // The duplicate reports a lower match index than the follower has acknowledged since.
        cluster.World.Leader!.Post(replica =>
        {
            replica.SetConnected("follower1", false);
            replica.Receive("follower1", probeResponse!);
        });
        cluster.Wait(1);

        Assert.Equal(0, cluster.World.Counts.Get(nameof(RaftEvent.StaleStoreDetected)));
    }

    [Fact]
    public void An_entry_is_never_timestamped_before_its_execution_while_the_clock_slews_back()
    {
        var cluster = new Scenario();
        var store = cluster.World.GetMachine("leader").Store!;
        var backdatedByMs = new List<long>();
        cluster.World.Machines.ForEach(machine => machine.WallClockStep = TimeSpan.FromMilliseconds(-400));
        cluster.World.Machines.ForEach(machine => machine.SyncTime = TimeSpan.FromMilliseconds(3));
        for (var id = 1UL; id < 4_000; id++)
        {
            var command = new SimulatedCommand(id, [("key", KeyOperation.Put)]);
            cluster.Submit("leader", command, result =>
            {
                var entry = store.ReadEntry(((WriteResult.Success)result).Index)!;
                backdatedByMs.Add(command.ExecutedAtMs - entry.TimeMs);
            });
            cluster.Wait(0.001);
        }

        Assert.Equal(0, backdatedByMs.Max());
    }

    [Fact]
    public void A_retry_of_a_compacted_write_waits_for_the_original_write_quorum()
    {
        var cluster = new Scenario(writeQuorum: 5, retainedLogBytes: 200);
        var leader = cluster.World.GetMachine("leader");
        var command = new SimulatedCommand(99, [("once", KeyOperation.Put)], IsIdempotent: true);
        var results = new List<WriteResult>();
        cluster.Crash("follower1");
        leader.Propose(command.ToPendingCommand(), results.Add);
        cluster.Write("leader", count: 30);
        Assert.True(leader.Replica!.Raft.FirstIndex > 2);

        cluster.ChangeSettings(settings => settings with { WriteQuorum = 1 });
        cluster.Wait(1);
        leader.Propose(command.ToPendingCommand(), results.Add);
        cluster.Wait(1);
        Assert.Empty(results);

        cluster.Start("follower1");
        cluster.Wait(5);
        Assert.Equal([5, 5], results.Select(result => Assert.IsType<WriteResult.Success>(result).ReplicatedTo));
    }

    [Fact]
    public void A_retry_of_a_compacted_write_that_has_timed_out_waits_for_the_quorum_again()
    {
        var cluster = new Scenario(writeQuorum: 5, retainedLogBytes: 200);
        var leader = cluster.World.GetMachine("leader");
        var command = new SimulatedCommand(99, [("once", KeyOperation.Put)], IsIdempotent: true);
        var results = new List<WriteResult>();
        cluster.Crash("follower1");
        leader.Propose(command.ToPendingCommand(), results.Add);
        cluster.Write("leader", count: 30);
        cluster.Wait(60);

        leader.Propose(command.ToPendingCommand(), results.Add);
        cluster.Wait(61);

        var timeouts = results.Select(Assert.IsType<WriteResult.Unknown>);
        Assert.Equal([(4, 5), (4, 5)], timeouts.Select(timeout => (timeout.ReplicatedTo, timeout.WriteQuorum)));
    }

    [Fact]
    public void Changed_startup_settings_are_proposed_again_until_they_are_committed()
    {
        var cluster = new Scenario();
        cluster.Crash("leader");
        cluster.Wait(7);
        cluster.World.Options = cluster.World.Options with { WriteQuorum = 4 };
        cluster.DropEntriesAbove(cluster.LastIndexOf(cluster.Leader));
        cluster.Start("leader");
        cluster.Wait(8);
        Assert.Equal("leader", cluster.Leader); // The first entry of its term, with the new settings, is dropped.
        cluster.Crash("leader");
        cluster.Heal();
        cluster.Wait(10);

        cluster.Start("leader");
        cluster.Wait(10);

        Assert.Equal("leader", cluster.Leader);
        Assert.Equal(4, cluster.World.Leader!.Replica!.Status.Settings!.WriteQuorum);
    }

    [Fact]
    public void Each_new_preferred_leader_takes_over_within_seconds()
    {
        var cluster = new Scenario();
        foreach (var name in new[] { "follower2", "leader", "follower4", "leader" })
        {
            cluster.ChangeSettings(settings => settings with { PreferredLeader = name });
            cluster.Wait(6);

            Assert.Equal(name, cluster.Leader);
        }
    }

    [Fact]
    public void A_leader_with_a_slow_disk_gives_up_leadership_until_the_disk_recovers()
    {
        var cluster = new Scenario();
        var slowMachine = cluster.World.GetMachine("leader");
        slowMachine.SyncTime = TimeSpan.FromSeconds(1.9);
        cluster.Write("leader");
        cluster.Wait(5);
        Assert.Equal("leader", cluster.Leader); // A single slow fsync is tolerated, unless it counts as a hang.
        cluster.Write("leader", count: 3);
        cluster.Wait(20);

        Assert.NotEqual("leader", cluster.Leader);
        cluster.Write(cluster.Leader, count: 5);
        cluster.Wait(30);
        Assert.NotEqual("leader", cluster.Leader);

        slowMachine.SyncTime = null;
        cluster.Write(cluster.Leader, count: 5);
        cluster.Wait(100);
        Assert.Equal("leader", cluster.Leader);
    }

    [Fact]
    public void A_command_reads_from_disk_off_the_replication_loop()
    {
        var cluster = new Scenario();
        cluster.Write("leader", count: 3);
        cluster.Wait(2); // Lets the state machine apply the writes.
        var leader = cluster.World.GetMachine("leader");
        var readsBefore = leader.Disk.ReadCount;
        var command = new SimulatedCommand(
            99, [("cold", KeyOperation.PutIfAbsent), ("cold too", KeyOperation.PutIfAbsent)]);
        var results = new List<WriteResult>();

        leader.WorkerTime = TimeSpan.FromSeconds(0.1);
        leader.Propose(command.ToPendingCommand(), results.Add);
        cluster.Wait(0.05);
        Assert.Equal(readsBefore, leader.Disk.ReadCount);
        leader.Pause(TimeSpan.FromSeconds(0.51)); // Worker threads keep running.
        cluster.Wait(0.5);

        Assert.Equal(readsBefore + 2, leader.Disk.ReadCount);
        Assert.Empty(results);
        cluster.Wait(2);
        Assert.IsType<WriteResult.Success>(Assert.Single(results));
        Assert.Equal(readsBefore + 2, leader.Disk.ReadCount);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(4_000)]
    public void Pending_writes_succeed_across_a_leadership_transfer(int lagMs)
    {
        var cluster = new Scenario(lagMs: lagMs);
        var counts = cluster.World.Counts;
        cluster.Write("leader", count: 5);
        Assert.InRange(counts.Get("write Success"), 0, 5);
        cluster.World.GetMachine("leader").Post(replica => replica.Policies.Leadership.Resign());
        cluster.Wait(0.5);

        Assert.NotEqual("leader", cluster.Leader);
        cluster.Write(cluster.Leader);
        cluster.Wait(10);
        Assert.Equal(6, counts.Get("write Success"));
        Assert.Equal(0, counts.Get("write Unknown"));
    }

    [Fact]
    public void A_deposed_leader_does_not_report_an_entry_as_lost_until_it_rejoins()
    {
        // The majority commits different entries at the indexes of the isolated leader's writes.
        var cluster = new Scenario();
        cluster.Partition("leader | follower1 follower2 follower3 follower4 follower5");
        cluster.Write("leader", count: 3);
        cluster.Wait(10);
        cluster.Write(cluster.Leader, count: 3);
        var oldLeader = cluster.GetRaft("leader");
        var newLeader = cluster.GetRaft(cluster.Leader);
        var lost = new LogPosition(1, oldLeader.LastIndex);
        var committed = new LogPosition(newLeader.Term, newLeader.LastIndex);

        Assert.True(oldLeader.ContainsEntry(lost));
        Assert.Null(oldLeader.ContainsEntry(committed));
        Assert.False(newLeader.ContainsEntry(lost));
        Assert.True(newLeader.ContainsEntry(committed));
        Assert.True(oldLeader.HasLostQuorum);

        cluster.Heal();
        cluster.Wait(3);
        Assert.False(oldLeader.ContainsEntry(lost));
        Assert.True(oldLeader.ContainsEntry(committed));
    }
}
