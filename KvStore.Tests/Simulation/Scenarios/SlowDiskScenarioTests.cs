using KvStore.Node.Execution;
using KvStore.Node.Replication;

namespace KvStore.Tests.Simulation;

/// <summary>Rule 13 with slow disks, as one client sees it that writes one key after another.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class SlowDiskScenarioTests
{
    private static readonly TimeSpan Normal = TimeSpan.FromMilliseconds(50);

    private readonly List<(TimeSpan EndedAt, TimeSpan Latency)> _writes = [];
    private Scenario _cluster = null!;
    private ulong _lastCommandId = 1_000;
    private int _errorCount;
    private bool _isWriting = true;

    /// <summary>Sizes of clusters and election timeouts. Nothing depends on the timeout, even if it is short.</summary>
    public static TheoryData<int, double> Clusters => new() { { 3, 6 }, { 6, 6 }, { 3, 0.8 }, { 6, 0.8 } };

    private World World => _cluster.World;

    private long Term => World.Leader!.Replica!.Raft.Term;

    private LeaderChange? Change => World.Leader?.Replica!.Status.LeaderChange;

    [Theory]
    [MemberData(nameof(Clusters))]
    public void A_slow_follower_holds_nobody_up(int nodeCount, double timeoutSeconds)
    {
        Start(nodeCount, timeoutSeconds);

        SetSyncSeconds(1, "follower1");
        _cluster.Wait(30);

        Assert.All(_writes, write => Assert.True(write.Latency < Normal));
        Assert.True(World.Time.Now - _writes[^1].EndedAt < 2 * Normal);
        Assert.Equal((1, 0), (Term, _errorCount));
    }

    [Theory]
    [MemberData(nameof(Clusters))]
    public void A_slow_leader_yields_within_ten_seconds_and_returns_only_with_a_good_disk(
        int nodeCount, double timeoutSeconds)
    {
        foreach (var syncSeconds in (double[])[0.2, 1])
        {
            Start(nodeCount, timeoutSeconds);
            var startedAt = World.Time.Now;

            SetSyncSeconds(syncSeconds, "leader");
            _cluster.Wait(60);

            Assert.InRange((_writes.FindLast(write => write.Latency > Normal).EndedAt - startedAt).TotalSeconds, 2, 10);
            Assert.Equal((2, 0), (Term, _errorCount));
            Assert.Equal(LeaderChangeReason.SlowDisk, Change?.Reason);
            Assert.EndsWith($"ms, leader in {syncSeconds * 1_000}", Change!.Description, StringComparison.Ordinal);
            Assert.All(World.Machines, machine => Assert.Equal(Change, machine.Replica!.Status.LeaderChange));

            World.GetMachine("leader").SyncTime = null;
            _cluster.WaitUntil(() => Change?.Reason == LeaderChangeReason.Preferred);
        }
    }

    [Fact]
    public void A_follower_gives_up_on_a_hanging_leader_that_has_missed_its_reports()
    {
        Start(nodeCount: 3, timeoutSeconds: 6);
        World.Network.Filter = (from, to, message) => (from, to, message) is not ("follower2", "leader", FitnessReport);
        _cluster.Wait(3.5);

        SetSyncSeconds(9, "leader");
        _cluster.Wait(3.3);

        Assert.Equal(LeaderChangeReason.HungDisk, Change?.Reason);
    }

    [Theory]
    [MemberData(nameof(Clusters))]
    public void A_leader_whose_disk_hangs_is_replaced_within_four_seconds(int nodeCount, double timeoutSeconds)
    {
        Start(nodeCount, timeoutSeconds);

        SetSyncSeconds(9, "leader");
        _cluster.Wait(3.3);

        Assert.Equal(LeaderChangeReason.HungDisk, Change?.Reason);
        Assert.True(_cluster.AssertWritesResume() <= 0.5);
    }

    [Theory]
    [MemberData(nameof(Clusters))]
    public void Slow_shared_storage_slows_writes_but_causes_no_election_or_error(int nodeCount, double timeoutSeconds)
    {
        Start(nodeCount, timeoutSeconds);

        World.Machines.ForEach(machine => machine.SyncTime = TimeSpan.FromSeconds(2));
        _cluster.Wait(60);

        Assert.True(_writes[^1].Latency >= TimeSpan.FromSeconds(2));
        Assert.True(World.Time.Now - _writes[^1].EndedAt < World.Options.WriteTimeout);
        Assert.Equal((1, 0), (Term, _errorCount));
    }

    // An ingestion blocks the loop before it has read the reports that have arrived.
    [Theory]
    [MemberData(nameof(Clusters))]
    public void Ingestions_on_slow_shared_storage_cause_no_election(int nodeCount, double timeoutSeconds)
    {
        Start(nodeCount, timeoutSeconds);
        World.Machines.ForEach(machine => machine.SyncTime = TimeSpan.FromSeconds(2));

        for (var i = 1UL; i <= 60; i++)
        {
            _cluster.Submit("leader", new SimulatedCommand(
                3 * i, [("a", KeyOperation.Put), ("b", KeyOperation.Put), ("c", KeyOperation.Put)]));
            _cluster.Wait(2);
        }

        Assert.All(World.Machines, machine => Assert.Equal(1, machine.Replica!.Raft.Term));
        Assert.Equal(0, World.Counts.Get(nameof(RaftEvent.LeadershipTransferStarted)));
    }

    [Fact]
    public void One_lost_message_on_slow_shared_storage_changes_nothing()
    {
        Start(nodeCount: 3);
        _cluster.ChangeSettings(settings => settings with { WriteQuorum = 2, IsWriteQuorumDefault = false });
        World.Machines.ForEach(machine => machine.SyncTime = TimeSpan.FromSeconds(1));
        _cluster.Write("leader", count: 50);
        var sentCount = 0;

        World.Network.Filter = (_, _, message) => message is not AppendEntries { Count: > 0 } || ++sentCount > 1;
        _cluster.Write("leader", count: 300);

        Assert.Equal(0, World.Counts.Get(nameof(RaftEvent.LeadershipTransferStarted)));
    }

    [Fact]
    public void A_snapshot_does_not_start_over_while_its_receiver_waits_for_its_disk()
    {
        var cluster = new Scenario(retainedLogBytes: 100);
        cluster.Crash("follower1");
        cluster.Write("leader", count: 50);
        cluster.World.GetMachine("follower1").SyncTime = TimeSpan.FromSeconds(5);

        cluster.Start("follower1");
        cluster.Wait(120);

        Assert.Equal(cluster.LastIndexOf("leader"), cluster.LastIndexOf("follower1"));
        Assert.Equal(1, cluster.World.Counts.Get(nameof(RaftEvent.SnapshotSendStarted)));
    }

    [Fact]
    public void A_snapshot_that_has_lost_a_chunk_starts_over_even_if_the_disks_are_always_busy()
    {
        var timeouts = new RaftTimeouts(RaftTimeouts.Min);
        var cluster = new Scenario(retainedLogBytes: 100, configure: options => options with { Timeouts = timeouts });
        cluster.Crash("follower1");
        cluster.Write("leader", count: 50);
        cluster.World.Machines.ForEach(machine => machine.SyncTime = TimeSpan.FromSeconds(2));
        cluster.World.Network.Filter = (_, _, message) => message is not InstallSnapshot;

        cluster.Start("follower1");
        cluster.Write("leader", count: 900);

        Assert.InRange(cluster.World.Counts.Get(nameof(RaftEvent.SnapshotSendStarted)), 2, int.MaxValue);
    }

    [Fact]
    public void A_transfer_that_allows_for_slow_disks_ends_as_soon_as_its_target_is_gone()
    {
        Start();
        World.Network.Filter = (_, _, message) => message is not TimeoutNow;
        var syncTime = TimeSpan.FromSeconds(2);
        World.Leader!.Post(leader =>
            leader.RaftNode.TransferLeadership("follower1", LeaderChange.Unknown, syncTime, syncTime));
        _cluster.Wait(0.5);

        _cluster.Crash("follower1");

        Assert.True(_cluster.AssertWritesResume() <= 0.5);
    }

    // Seed 831535.
    [Fact]
    public void A_transfer_that_allows_for_slow_disks_does_not_wait_that_long_for_a_lost_message()
    {
        Start();
        var sentCount = 0;
        World.Network.Filter = (_, _, message) => message is not TimeoutNow || ++sentCount > 1;
        var syncTime = TimeSpan.FromSeconds(5);

        World.Leader!.Post(leader =>
            leader.RaftNode.TransferLeadership("follower1", LeaderChange.Unknown, syncTime, syncTime));
        _cluster.Wait(1);

        Assert.Equal("follower1", _cluster.Leader);
    }

    // The shutdown does not wait for as long as this transfer takes.
    [Fact]
    public void On_slow_shared_storage_a_leader_that_exits_during_its_transfer_is_replaced()
    {
        Start(nodeCount: 3);
        World.Machines.ForEach(machine => machine.SyncTime = TimeSpan.FromSeconds(2));
        _cluster.Wait(10);

        World.Leader!.BeginShutdown();
        _cluster.Wait(3);
        _cluster.Crash("leader");

        _cluster.WaitUntil(() => World.Leader?.Replica!.Raft.State.Leader!.HasCommittedInTerm == true);
    }

    [Fact]
    public void The_leader_stays_if_writes_stop_just_after_shared_storage_has_slowed_down()
    {
        for (var seconds = 0.5; seconds < 3; seconds += 0.1)
        {
            _isWriting = true;
            Start(nodeCount: 3);
            World.Machines.ForEach(machine => machine.SyncTime = TimeSpan.FromSeconds(0.2));
            _cluster.Wait(seconds);

            _isWriting = false;
            _cluster.Wait(10);

            Assert.Equal(1, Term);
        }
    }

    [Fact]
    public void A_throttled_disk_is_slow_although_most_of_its_fsyncs_are_fast()
    {
        var disk = new SyncMonitor();
        var now = TimeSpan.Zero;

        for (var i = 1; i <= 300; i++)
        {
            var duration = TimeSpan.FromMilliseconds(i % 100 == 0 ? 1_900 : 2);
            now += duration;
            disk.Record(duration, now);
        }

        Assert.InRange(disk.SyncMs, 1_500, 1_900);
    }

    [Fact]
    public void One_fsync_that_counts_as_a_hang_costs_one_election_and_one_failback()
    {
        Start();
        var leader = World.Leader!;

        leader.SyncTime = TimeSpan.FromSeconds(3.5);
        leader.DuringNextSync = () => leader.SyncTime = null;
        _cluster.Wait(60);

        Assert.Equal((3, LeaderChangeReason.Preferred), (Term, Change?.Reason));
    }

    [Theory]
    [InlineData(3)]
    [InlineData(6)]
    public void On_slow_shared_storage_a_transfer_and_a_failback_take_one_election_each(int nodeCount)
    {
        Start(nodeCount);
        World.Machines.ForEach(machine => machine.SyncTime = TimeSpan.FromSeconds(2));
        _cluster.Wait(10);

        World.Leader!.BeginShutdown();
        _cluster.Wait(30);
        Assert.Equal((2, LeaderChangeReason.Stopping), (Term, Change?.Reason));

        World.GetMachine("leader").Restart();
        _cluster.Wait(60);
        Assert.Equal((3, LeaderChangeReason.Preferred), (Term, Change?.Reason));
    }

    [Fact]
    public void The_leader_stays_if_shared_storage_recovers_while_nothing_is_written()
    {
        Start();
        World.Machines.ForEach(machine => machine.SyncTime = TimeSpan.FromSeconds(1));
        SetSyncSeconds(2.5, "leader"); // Its next sample is then due several seconds after theirs.
        _cluster.Wait(20);
        _isWriting = false;
        _cluster.Wait(3);

        World.Machines.ForEach(machine => machine.SyncTime = null);
        _cluster.Wait(60);

        Assert.Equal(1, Term);
    }

    // The followers have had nothing to write, so their latest fsyncs were fast.
    [Fact]
    public void Followers_try_their_own_disks_before_they_replace_a_leader_that_waits_for_its_disk()
    {
        Start();
        _isWriting = false;
        _cluster.Wait(5);

        World.Machines.ForEach(machine => machine.SyncTime = TimeSpan.FromSeconds(8));
        World.Leader!.Post(leader => leader.Store.RequestSync());
        _cluster.Wait(30);

        Assert.All(World.Machines, machine => Assert.Equal(1, machine.Replica!.Raft.Term));
    }

    [Theory]
    [MemberData(nameof(Clusters))]
    public void One_slow_fsync_now_and_then_changes_nothing(int nodeCount, double timeoutSeconds)
    {
        Start(nodeCount, timeoutSeconds);
        var leader = World.Leader!;

        for (var i = 0; i < 10; i++)
        {
            leader.SyncTime = TimeSpan.FromSeconds(1);
            leader.DuringNextSync = () => leader.SyncTime = null;
            _cluster.Wait(7.3);
        }

        Assert.Equal(10, _writes.Count(write => write.Latency > Normal));
        Assert.Equal(1, Term);
    }

    [Fact]
    public void A_leader_yields_if_every_other_fsync_is_slow()
    {
        Start();
        var leader = World.Leader!;
        Alternate();

        _cluster.Wait(30);

        Assert.Equal((2, LeaderChangeReason.SlowDisk), (Term, Change?.Reason));

        void Alternate()
        {
            leader.SyncTime = leader.SyncTime is null ? TimeSpan.FromSeconds(0.5) : null;
            leader.DuringNextSync = Alternate;
        }
    }

    [Theory]
    [InlineData(0.002)]
    [InlineData(0.1)]
    [InlineData(1)]
    public void Disks_that_differ_by_a_factor_of_two_change_nothing(double syncSeconds)
    {
        Start();

        World.Machines.ForEach(machine => machine.SyncTime = TimeSpan.FromSeconds(syncSeconds));
        SetSyncSeconds(2 * syncSeconds, "leader");
        _cluster.Wait(60);

        Assert.Equal(1, Term);
    }

    [Fact]
    public void A_preferred_leader_with_a_slow_disk_does_not_return_after_a_restart()
    {
        Start();
        SetSyncSeconds(0.2, "leader");
        _cluster.Wait(10);
        _isWriting = false;
        _cluster.Wait(5);

        World.GetMachine("leader").Restart();
        _cluster.Wait(30);

        Assert.Equal(2, Term);
    }

    // Its writes commit, because that takes two followers, but they time out, because W is 3.
    [Fact]
    public void A_leader_that_needs_a_slow_follower_for_its_write_quorum_yields_to_one_that_does_not()
    {
        Start();
        SetSyncSeconds(8, "follower1");
        World.Network.BlockLink("leader", "follower4", isSilent: true);
        World.Network.BlockLink("leader", "follower5", isSilent: false);

        _cluster.Wait(9);
        _cluster.AssertWritesResume();
        _cluster.Wait(60);

        Assert.Equal((2, LeaderChangeReason.PoorQuorum), (Term, Change?.Reason));
    }

    [Theory]
    [InlineData("simulated lag")]
    [InlineData("paused followers")]
    [InlineData("crashed follower")]
    [InlineData("frozen follower")]
    public void Writes_that_would_be_as_late_under_any_leader_change_nothing(string cause)
    {
        Start();
        _cluster.ChangeSettings(settings => settings with { WriteQuorum = 5, IsWriteQuorumDefault = false });
        _cluster.Wait(1);

        switch (cause)
        {
            case "simulated lag":
                _cluster.ChangeSettings(settings => settings with { MinDelayMs = 4_500, MaxDelayMs = 4_900 });
                break;
            case "paused followers":
                World.Leader!.Post(leader => leader.Raft.Peers.ToList()
                    .ForEach(peer => leader.RaftNode.SetReplicationPaused(peer.Id, peer.Id != "follower1")));
                break;
            case "crashed follower":
                _cluster.Crash("follower5");
                break;
            default:
                World.GetMachine("follower5").Pause(TimeSpan.FromSeconds(30));
                break;
        }

        _cluster.Wait(60);

        Assert.Equal(1, Term);
    }

    [Theory]
    [InlineData(LeaderChangeReason.Disconnected, "the connection to leader closed")]
    [InlineData(LeaderChangeReason.Silent, "leader sent nothing for an election timeout")]
    [InlineData(LeaderChangeReason.Stopping, "leader was shutting down")]
    public void Every_node_knows_why_the_leader_has_changed(LeaderChangeReason reason, string description)
    {
        Start();
        Assert.Equal(LeaderChangeReason.NoLeader, Change?.Reason);
        var leader = World.Leader!;

        Action fail = reason switch
        {
            LeaderChangeReason.Disconnected => leader.Crash,
            LeaderChangeReason.Silent => () => leader.Pause(TimeSpan.FromSeconds(20)),
            _ => leader.BeginShutdown,
        };
        fail();
        _cluster.Wait(9);

        var expected = new LeaderChange(reason, description);
        Assert.All(World.Machines[1..], machine => Assert.Equal(expected, machine.Replica!.Status.LeaderChange));
    }

    private void Start(int nodeCount = 6, double timeoutSeconds = 0.8)
    {
        var timeouts = new RaftTimeouts(TimeSpan.FromSeconds(timeoutSeconds));
        _cluster = new Scenario(
            writeQuorum: null,
            limits: new RaftLimits(),
            configure: options => options with { Timeouts = timeouts, WriteTimeout = TimeSpan.FromSeconds(5) },
            nodeCount: nodeCount);
        _writes.Clear();
        WriteNext(_cluster);
        _cluster.Wait(5);
    }

    private void SetSyncSeconds(double seconds, string name) =>
        World.GetMachine(name).SyncTime = TimeSpan.FromSeconds(seconds);

    // Like the primary endpoint, it waits for a leader, and repeats a write that a former leader has turned away.
    private void WriteNext(Scenario cluster, TimeSpan? retriedSince = null)
    {
        var time = cluster.World.Time;
        var startedAt = retriedSince ?? time.Now;
        if (cluster.World.Leader is not { } leader || !_isWriting)
        {
            time.Schedule(Normal, () => WriteNext(cluster, startedAt));
            return;
        }

        _lastCommandId++;
        cluster.Submit(leader.Name, new SimulatedCommand(_lastCommandId, [("key", KeyOperation.Put)]), result =>
        {
            if (result is WriteResult.NotLeader)
            {
                time.Schedule(Normal, () => WriteNext(cluster, startedAt));
                return;
            }

            _errorCount += result is WriteResult.Success ? 0 : 1;
            _writes.Add((time.Now, time.Now - startedAt));
            time.Schedule(Normal, () => WriteNext(cluster));
        });
    }
}
