using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Tests the bound on the entries that wait to be applied (Rule 12).</summary>
public sealed class ApplyBacklogTests
{
    private const string Follower = "follower1";
    private const int MaxBacklog = 320; // With the simulation's small batches.

    private readonly Scenario _cluster = new(
        limits: new RaftLimits(),
        configure: options => options with { IdleCacheRetention = TimeSpan.FromHours(1) });

    private ulong _lastCommandId = 1_000;

    [Theory]
    [InlineData("leader")]
    [InlineData(Follower)]
    public void The_log_of_a_node_stops_growing_while_it_has_too_much_to_apply(string name)
    {
        var state = _cluster.World.GetMachine(name).Store!.State;
        StallApplying(name);
        var lastIndex = _cluster.LastIndexOf("leader") + 600;

        _cluster.Update("leader", KeyOperation.Put, count: 600);

        Assert.InRange(_cluster.LastIndexOf(name) - state.ApplyingIndex, MaxBacklog, MaxBacklog + 10);
        _cluster.WaitUntil(() => state.AppliedIndex == lastIndex);
    }

    [Fact]
    public void Entries_count_while_a_comparison_keeps_them_from_being_applied()
    {
        var follower = _cluster.World.GetMachine(Follower);
        StallApplying(Follower);
        _cluster.Write("leader");
        _cluster.World.Leader!.Post(leader => leader.Comparison.RequestScrub());
        _cluster.WaitUntil(() => follower.Replica!.Comparison.Hasher.ApplyLimit < long.MaxValue);

        _cluster.Update("leader", KeyOperation.Put, count: 400);

        var backlog = _cluster.LastIndexOf(Follower) - follower.Store!.State.ApplyingIndex;
        Assert.InRange(backlog, MaxBacklog, MaxBacklog + 10);
    }

    [Fact]
    public void A_leader_that_steps_down_answers_the_waiting_writes_at_once()
    {
        var leader = _cluster.World.Leader!;
        StallApplying("leader");
        _cluster.Update("leader", KeyOperation.Put, count: MaxBacklog + 20);
        Assert.NotEqual(0, leader.PendingWriteCount);

        // No later message wakes its loop.
        _cluster.World.Network.Filter = (_, to, message) => to != "leader" || message is RequestVote;
        _cluster.ForceCampaign(Follower);
        _cluster.WaitUntil(() => !leader.IsLeader);
        _cluster.Wait(0.01);

        Assert.Equal(0, leader.PendingWriteCount);
    }

    [Fact]
    public void A_leader_that_shuts_down_passes_over_a_follower_with_too_much_to_apply()
    {
        StallApplying(Follower);
        WriteUntilFollowerIsBehind();

        _cluster.World.Leader!.Post(leader => leader.Policies.Leadership.Resign());
        _cluster.Wait(0.5);

        Assert.DoesNotContain(_cluster.Leader, (string[])["leader", Follower]);
    }

    [Fact]
    public void A_follower_with_too_much_to_apply_is_a_better_successor_than_those_that_lack_entries()
    {
        StallApplying(Follower);
        _cluster.World.Network.Filter =
            (_, to, message) => to is Follower or "follower2" || message is not AppendEntries { Count: > 0 };
        WriteUntilFollowerIsBehind();
        _cluster.Crash("follower2");
        _cluster.Wait(2);

        _cluster.World.Leader!.Post(leader => leader.Policies.Leadership.Resign());
        _cluster.Wait(0.5);

        Assert.Equal(Follower, _cluster.Leader);
    }

    [Fact]
    public void A_leader_that_cannot_apply_is_replaced_until_it_can()
    {
        StallApplying("leader", seconds: 40);
        _cluster.Update("leader", KeyOperation.Put, count: MaxBacklog + 20);

        _cluster.Wait(12);

        Assert.NotEqual("leader", _cluster.Leader);
        _cluster.AssertWritesResume();
        _cluster.Wait(40);
        Assert.Equal("leader", _cluster.Leader);
    }

    // The successor's campaign only deposes the leader, which wins the next election.
    [Fact]
    public void A_leader_that_cannot_apply_is_replaced_although_its_successor_reaches_no_other_node()
    {
        StallApplying("leader", seconds: 60);
        _cluster.World.Network.Filter = (from, to, _) => from == "leader" || to == "leader"
            || (from != Follower && to != Follower);
        _cluster.Update("leader", KeyOperation.Put, count: MaxBacklog + 20);

        _cluster.Wait(20);

        Assert.NotEqual("leader", _cluster.Leader);
        _cluster.AssertWritesResume();
    }

    [Fact]
    public void A_leader_that_cannot_apply_is_replaced_although_its_successor_never_campaigns()
    {
        StallApplying("leader", seconds: 60);
        _cluster.World.Network.Filter = (_, to, message) => to != Follower || message is not TimeoutNow;
        _cluster.Update("leader", KeyOperation.Put, count: MaxBacklog + 20);

        _cluster.Wait(15);

        Assert.NotEqual("leader", _cluster.Leader);
    }

    [Fact]
    public void A_full_follower_is_a_better_successor_than_one_that_cannot_catch_up()
    {
        StallApplying(Follower, seconds: 60);
        _cluster.Update("leader", KeyOperation.Put, count: MaxBacklog + 100);
        _cluster.World.Machines[2..].ForEach(machine => machine.Disk.Volume = SimulatedVolume.Large.Fill(0));
        _cluster.Wait(3);

        _cluster.World.Leader!.Post(leader => leader.Policies.Leadership.AreClientsStalled = true);
        _cluster.Wait(5);

        Assert.DoesNotContain(_cluster.Leader, (string[])["leader", Follower]);
    }

    [Fact]
    public void A_full_leader_does_not_turn_to_a_full_follower_while_those_with_room_lack_entries()
    {
        var term = _cluster.GetRaft("leader").Term;
        _cluster.World.Network.Filter =
            (_, to, message) => to == Follower || message is not AppendEntries { Count: > 0 };
        _cluster.Write("leader");
        _cluster.World.GetMachine(Follower).Disk.Volume = SimulatedVolume.Large.Fill(0);
        _cluster.Wait(3);

        _cluster.World.Leader!.Disk.Volume = SimulatedVolume.Large.Fill(0);
        _cluster.Wait(5);

        Assert.Equal(term, _cluster.GetRaft("leader").Term);
    }

    [Theory]
    [InlineData(1 << 20, "leader")]
    [InlineData(1 << 30, Follower)]
    public void A_full_leader_turns_to_a_follower_with_a_backlog_only_if_it_has_ample_room(
        int capacityBytes, string expected)
    {
        var volume = new SimulatedVolume(1 << 30); // Ample headroom is then 4 MiB.
        _cluster.World.Machines.ForEach(machine => machine.Disk.Volume = volume);
        _cluster.World.GetMachine(Follower).Disk.Volume = new SimulatedVolume(capacityBytes);
        StallApplying(Follower, seconds: 60);

        // The only other follower with all entries is unfit to lead.
        _cluster.World.GetMachine("follower2").Post(node => node.Policies.Leadership.AreClientsStalled = true);
        _cluster.World.Network.Filter =
            (_, to, message) => to is Follower or "follower2" || message is not AppendEntries { Count: > 0 };
        WriteUntilFollowerIsBehind();

        _cluster.World.Leader!.Disk.Volume = volume with { ForeignBytes = volume.CapacityBytes };
        _cluster.Wait(2);

        Assert.Equal(expected, _cluster.Leader);
    }

    [Fact]
    public void A_leader_stays_if_no_node_can_apply()
    {
        var term = _cluster.GetRaft("leader").Term;
        StallApplying(_cluster.World.Machines, seconds: 60);
        _cluster.Update("leader", KeyOperation.Put, count: MaxBacklog + 20);

        _cluster.Wait(20);

        Assert.Equal(term, _cluster.GetRaft("leader").Term);
    }

    [Theory]
    [InlineData(0, "leader")]
    [InlineData(500_000, "follower2")]
    public void A_leader_that_cannot_apply_needs_a_successor_that_keeps_up_and_has_some_room(
        int spareBytes, string expected)
    {
        _cluster.World.Leader!.Disk.Volume = new SimulatedVolume(1 << 30); // Ample headroom is then 4 MiB.
        StallApplying("leader", seconds: 40);
        _cluster.World.Network.Filter =
            (_, to, message) => to != Follower || message is not AppendEntries { Count: > 0 };
        _cluster.Update("leader", KeyOperation.Put, count: MaxBacklog + 20);
        _cluster.World.Machines[2..].ForEach(machine => machine.Disk.Volume = SimulatedVolume.Large.Fill(spareBytes));

        _cluster.Wait(12);

        Assert.Equal(expected, _cluster.Leader);
    }

    // Reads that meet an expiry wait for an exclusive command.
    [Fact]
    public void An_exclusive_command_that_has_started_does_not_wait_for_the_backlog()
    {
        var leader = _cluster.World.Leader!;
        StallApplying("leader");
        _cluster.Update("leader", KeyOperation.Put, count: MaxBacklog - 10);
        _cluster.World.Machines[1..].ForEach(follower => follower.Pause(TimeSpan.FromSeconds(0.5)));
        _cluster.Update("leader", KeyOperation.Put, count: 20); // These count once they are committed.
        var conflictCount = 0;
        var put = new SimulatedCommand(++_lastCommandId, [("key", KeyOperation.Put)]).ToPendingCommand();
        var command = new PendingCommand(key: default, arrivedAt: 1)
        {
            Execute = ConflictTwice + put.Execute,
            Fingerprint = put.Fingerprint,
        };
        WriteResult? result = null;

        leader.LongRunningTime = TimeSpan.Zero;
        leader.Propose(command, outcome => result = outcome);
        _cluster.WaitUntil(() => leader.Replica!.Raft.IsApplyBehind);
        Assert.Equal(ExecutionMode.Exclusive, command.Mode);
        _cluster.Wait(1);

        Assert.IsType<WriteResult.Success>(result);

        void ConflictTwice(Transaction txn)
        {
            txn.Budget.Steps += ExecutionPolicy.MaxSharedThreadSteps + 1;
            if (++conflictCount <= ExecutionPolicy.ConflictsBeforeExclusive)
            {
                leader.LongRunningTime = TimeSpan.FromSeconds(conflictCount - 1);
                throw new ExecutionInterruptedException(Interruption.Conflict);
            }
        }
    }

    [Fact]
    public void A_failback_waits_until_the_preferred_leader_has_applied_its_backlog()
    {
        StallApplying(Follower);
        _cluster.Update("leader", KeyOperation.Put, count: MaxBacklog - 10);
        _cluster.ChangeSettings(settings => settings with { PreferredLeader = Follower });
        WriteUntilFollowerIsBehind();

        _cluster.Wait(5);

        Assert.Equal("leader", _cluster.Leader);
        _cluster.WaitUntil(() => _cluster.World.Leader?.Name == Follower);
    }

    private void StallApplying(string name, int seconds = 12) =>
        StallApplying([_cluster.World.GetMachine(name)], seconds);

    // Keeps the nodes' workers busy with one batch.
    private void StallApplying(List<Machine> machines, int seconds)
    {
        // A follower without readers would apply the small batch below on its loop.
        var states = machines.ConvertAll(machine => machine.Store!.State);
        states.ForEach(state => state.Visible.Read("key"u8));
        string[] keys = ["key", "b", "c", "d"];
        Array.ForEach(keys, key => _cluster.Write("leader", key: key));
        _cluster.Wait(1);

        // So many rows are ingested as a file, which a worker writes.
        machines.ForEach(machine => machine.WorkerTime = TimeSpan.FromSeconds(seconds));
        _cluster.Submit("leader", new(++_lastCommandId, [.. keys.Select(key => (key, KeyOperation.Put))]));
        _cluster.WaitUntil(() => states.TrueForAll(state => state.ApplyingIndex > state.AppliedIndex));
        machines.ForEach(machine => machine.WorkerTime = null);
    }

    // The follower still gets the whole log, so only its backlog speaks against it.
    private void WriteUntilFollowerIsBehind()
    {
        var state = _cluster.World.GetMachine(Follower).Store!.State;
        while (_cluster.LastIndexOf("leader") - state.ApplyingIndex < MaxBacklog)
        {
            _cluster.Update("leader", KeyOperation.Put, count: 1);
        }

        var progress = _cluster.GetRaft("leader").Followers.Single(follower => follower.Peer.Id == Follower);
        _cluster.WaitUntil(() => progress.LastResponse!.IsApplyBehind);
        Assert.Equal(_cluster.LastIndexOf("leader"), progress.MatchIndex);
    }
}
