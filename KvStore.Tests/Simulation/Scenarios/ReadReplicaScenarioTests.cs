using KvStore.Node.Execution;

namespace KvStore.Tests.Simulation;

/// <summary>Three voters and the read replica follower3 (Rule 22).</summary>
public sealed class ReadReplicaScenarioTests
{
    private const string Replica = "follower3";

    private readonly Scenario _cluster = new(writeQuorum: null, nodeCount: 3, spareCount: 1);

    public ReadReplicaScenarioTests()
    {
        Assert.True(_cluster.AddMember(Replica, isReadReplica: true));
        _cluster.WaitUntil(() => _cluster.GetRaft(Replica).IsCaughtUp);
    }

    [Fact]
    public void A_read_replica_serves_reads_but_is_never_promoted()
    {
        Simulation.AssertConvergence(_cluster.World);
        _cluster.Wait(5);

        var leader = _cluster.World.Leader!.Replica!;
        Assert.True(_cluster.World.Oracle.CommittedConfig.IsReadReplica(Replica));
        Assert.Equal((2, 1), (leader.Raft.FollowerCount, leader.Raft.Settings!.WriteQuorum));
        Assert.Contains(Replica, leader.Status.ReadableFollowers!);
        Assert.Null(_cluster.World.GetMachine(Replica).Replica!.Unavailability);
    }

    [Fact]
    public void A_read_replica_confirms_no_write_and_elects_no_leader()
    {
        WriteResult? result = null;
        _cluster.Crash("follower1", "follower2");
        _cluster.Submit("leader", new SimulatedCommand(1, [("key", KeyOperation.Put)]), outcome => result = outcome);
        _cluster.WaitUntil(() => result is not null);
        Assert.IsNotType<WriteResult.Success>(result);

        _cluster.World.GetMachine("leader").Restart();
        _cluster.Wait(20);
        Assert.Null(_cluster.World.Leader);
    }

    [Fact]
    public void A_read_replica_cannot_be_the_preferred_leader()
    {
        _cluster.ChangeSettings(settings => settings with { PreferredLeader = Replica });
        _cluster.Wait(10);

        Assert.Equal("leader", _cluster.Leader);
    }

    [Fact]
    public void A_demoted_leader_hands_over_and_keeps_serving()
    {
        _cluster.WaitUntil(() => _cluster.PromoteMember(Replica));
        _cluster.WaitUntil(() => _cluster.World.Oracle.CommittedConfig is { IsSettled: true, NewHalf.Length: 4 });

        _cluster.WaitUntil(() => _cluster.DemoteMember("leader"));
        _cluster.WaitUntil(() =>
        {
            Assert.Null(_cluster.World.GetMachine("leader").Replica!.Unavailability);
            return _cluster.World.Oracle.CommittedConfig.IsReadReplica("leader");
        });

        Assert.NotEqual("leader", _cluster.Leader);
        _cluster.AssertWritesResume();
        Simulation.AssertConvergence(_cluster.World);
    }

    [Fact]
    public void A_read_replica_that_is_down_is_not_promoted()
    {
        _cluster.Crash(Replica);

        Assert.False(_cluster.PromoteMember(Replica));
    }

    [Fact]
    public void The_last_voter_is_not_demoted()
    {
        foreach (var name in new[] { "follower1", "follower2" })
        {
            Assert.True(_cluster.DemoteMember(name));
            _cluster.WaitUntil(() => _cluster.World.Oracle.CommittedConfig.IsReadReplica(name));
        }

        Assert.False(_cluster.DemoteMember("leader"));
        _cluster.AssertWritesResume();
    }

    [Fact]
    public void A_demotion_must_leave_enough_voting_followers_for_the_write_quorum()
    {
        _cluster.ChangeSettings(settings => settings with { WriteQuorum = 2, IsWriteQuorumDefault = false });
        _cluster.Wait(1);

        Assert.False(_cluster.DemoteMember("follower1"));
    }

    [Fact]
    public void A_wiped_read_replica_returns_as_one()
    {
        _cluster.Write("leader", count: 3);

        _cluster.RestartWithEmptyDisk(Replica);

        Simulation.AssertConvergence(_cluster.World);
        _cluster.WaitUntil(() => _cluster.GetRaft(Replica).IsCaughtUp);
        Assert.True(_cluster.World.Oracle.CommittedConfig.IsReadReplica(Replica));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_leader_that_is_short_of_space_keeps_no_log_for_a_read_replica(bool isShort)
    {
        var disk = _cluster.World.Leader!.Disk;
        var position = _cluster.LastIndexOf(Replica);
        _cluster.World.Network.Filter = (_, to, message) =>
            to != Replica || message is not (AppendEntries { Count: > 0 } or InstallSnapshot);
        while (_cluster.GetRaft("leader").GetLogBytesAfter(position) < 6_000)
        {
            _cluster.Write("leader");
        }

        Assert.InRange(_cluster.GetRaft("leader").FirstIndex, 1, position + 1);
        if (isShort)
        {
            disk.Volume = SimulatedVolume.Large.Fill(spareBytes: 0);
        }

        _cluster.Wait(3);

        Assert.Equal(isShort, _cluster.GetRaft("leader").FirstIndex > position + 1);
    }
}
