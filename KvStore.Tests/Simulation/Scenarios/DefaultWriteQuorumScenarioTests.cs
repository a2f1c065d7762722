using KvStore.Node.Execution;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>The default write quorum through membership changes, restarts and upgrades.</summary>
public sealed class DefaultWriteQuorumScenarioTests
{
    [Fact]
    public void The_default_is_half_of_the_voters_at_every_size()
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: 1, spareCount: 8);
        var names = cluster.World.Machines.ConvertAll(machine => machine.Name);
        List<int> quorums = [GetSettings(cluster).WriteQuorum];

        foreach (var name in names[1..])
        {
            Assert.True(cluster.AddMember(name));
            quorums.Add(Settle(cluster).WriteQuorum);
        }

        foreach (var name in names[..^1])
        {
            Assert.True(cluster.RemoveMember(name));
            quorums.Add(Settle(cluster).WriteQuorum);
        }

        Assert.Equal([0, 1, 1, 2, 2, 3, 3, 4, 4, 4, 3, 3, 2, 2, 1, 1, 0], quorums);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    [InlineData(5)]
    [InlineData(6)]
    public void Writes_in_flight_keep_the_follower_whose_removal_lowers_the_default(int seed)
    {
        var cluster = new Scenario(
            writeQuorum: null, nodeCount: 4, seed: seed, configure: options => options with { MaxDelayMs = 2_000 });
        cluster.Wait(3);
        cluster.Crash("follower1");
        cluster.Wait(5);
        List<WriteResult> results = [];
        for (var id = 1ul; id <= 5; id++)
        {
            cluster.Submit("leader", new SimulatedCommand(id, [($"key{id}", KeyOperation.Put)]), results.Add);
        }

        cluster.Wait(0.1);

        Assert.True(cluster.RemoveMember("follower3"));

        cluster.AssertAllWritesComplete();
        Assert.Equal(5, results.Count(result => result is WriteResult.Success { WriteQuorum: 2 }));
        Assert.Equal(1, GetSettings(cluster).WriteQuorum);
    }

    [Theory]
    [InlineData(4, "leader follower3")]
    [InlineData(6, "leader follower3 follower4")]
    public void A_write_that_meets_the_default_of_a_joint_configuration_still_needs_its_commit(int size, string group)
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: size);
        Assert.True(cluster.RemoveMember("follower3"));
        cluster.Partition(group);
        cluster.WaitUntil(() => cluster.GetRaft("leader") is { CanCommit: false, Settings.WriteQuorum: var quorum }
            && quorum < size / 2);
        List<WriteResult> results = [];

        cluster.Submit("leader", new SimulatedCommand(1, [("key", KeyOperation.Put)]), results.Add);

        cluster.AssertAllWritesComplete();
        var unknown = Assert.IsType<WriteResult.Unknown>(Assert.Single(results));
        Assert.Equal(unknown.WriteQuorum, unknown.ReplicatedTo);
    }

    [Fact]
    public void A_start_without_the_write_quorum_of_the_previous_start_restores_the_default()
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: 3);
        var original = GetSettings(cluster);
        RestartLeader(cluster, writeQuorum: 2);
        Assert.Equal(2, GetSettings(cluster).WriteQuorum);

        RestartLeader(cluster, writeQuorum: null);
        Assert.Equal(original, GetSettings(cluster));

        cluster.ChangeSettings(settings => settings with { WriteQuorum = 2, IsWriteQuorumDefault = false });
        var chosen = Settle(cluster);
        RestartLeader(cluster, writeQuorum: null);
        Assert.Equal(chosen, GetSettings(cluster));
    }

    [Fact]
    public void A_startup_write_quorum_that_was_kept_through_an_upgrade_can_be_removed_later()
    {
        var cluster = new Scenario(writeQuorum: 2, nodeCount: 3);
        StopLeaderAsEarlierRelease(cluster);
        RestartLeader(cluster, writeQuorum: 2);

        RestartLeader(cluster, writeQuorum: null);

        Assert.True(GetSettings(cluster).IsWriteQuorumDefault);
    }

    [Fact]
    public void A_store_of_an_earlier_release_keeps_its_settings()
    {
        // An earlier release stored its default of 2 for three nodes exactly like a chosen value.
        var cluster = new Scenario(writeQuorum: 2, nodeCount: 3);
        cluster.ChangeSettings(settings => settings with { MaxDelayMs = 7 });
        var before = Settle(cluster);
        StopLeaderAsEarlierRelease(cluster);

        RestartLeader(cluster, writeQuorum: null);

        Assert.Equal(before, GetSettings(cluster));
    }

    [Fact]
    public void A_leader_that_drops_the_marker_of_the_default_leaves_the_write_quorum_as_it_is()
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: 5, spareCount: 1);
        cluster.ChangeSettings(settings => settings with { IsWriteQuorumDefault = false });
        Settle(cluster);

        RestartLeader(cluster, writeQuorum: null);
        Assert.True(cluster.AddMember("follower5"));

        Assert.Equal(2, Settle(cluster).WriteQuorum);
    }

    [Fact]
    public void A_startup_setting_that_equals_the_default_stops_it_from_following()
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: 3, spareCount: 1);

        RestartLeader(cluster, writeQuorum: 1);
        Assert.True(cluster.AddMember("follower3"));

        Assert.Equal(1, Settle(cluster).WriteQuorum);
    }

    [Fact]
    public void A_changed_startup_lag_leaves_the_default_in_force()
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: 4);
        cluster.World.Options = cluster.World.Options with { MaxDelayMs = 7 };

        RestartLeader(cluster, writeQuorum: null);

        Assert.Equal(new ClusterSettings(2, 0, 7, "leader") { IsWriteQuorumDefault = true }, GetSettings(cluster));
    }

    private static ClusterSettings GetSettings(Scenario cluster) => cluster.GetRaft(cluster.Leader).Settings!;

    private static ClusterSettings Settle(Scenario cluster)
    {
        cluster.Wait(5);
        Simulation.AssertConvergence(cluster.World);
        cluster.AssertWritesResume();
        return GetSettings(cluster);
    }

    private static void StopLeaderAsEarlierRelease(Scenario cluster)
    {
        cluster.Crash("leader");
        var engine = new MemoryEngine(cluster.World.GetMachine("leader").Disk);
        using var store = NodeStore.Open(engine, "leader", new Random(1));
        store.Commit(store.Log.HardState with { IsStartupWriteQuorumChosen = false });
    }

    private static void RestartLeader(Scenario cluster, int? writeQuorum)
    {
        cluster.World.Options = cluster.World.Options with { WriteQuorum = writeQuorum };
        cluster.World.GetMachine("leader").Restart();
        Settle(cluster);
        Assert.Equal("leader", cluster.Leader);
    }
}
