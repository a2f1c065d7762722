using KvStore.Node.Replication;

namespace KvStore.Tests.Simulation;

/// <summary>Tests the leader's list of the followers to which proxies send readers.</summary>
public sealed class ReadableFollowersTests
{
    private static readonly string[] All = ["follower1", "follower2", "follower3", "follower4", "follower5"];

    [Fact]
    public void A_frozen_follower_is_dropped_and_listed_again()
    {
        var cluster = new Scenario();
        cluster.World.GetMachine("follower1").Pause(TimeSpan.FromSeconds(3));

        cluster.Wait(2);
        Assert.Equal(All[1..], GetStatus(cluster).ReadableFollowers);
        cluster.Wait(3);
        Assert.Equal(All, GetStatus(cluster).ReadableFollowers);
    }

    [Fact]
    public void A_follower_is_dropped_while_its_replication_is_paused()
    {
        var cluster = new Scenario();
        cluster.World.Leader!.Post(leader => leader.RaftNode.SetReplicationPaused("follower1", isPaused: true));
        cluster.Wait(0.5);
        Assert.Equal(All[1..], GetStatus(cluster).ReadableFollowers);

        cluster.Write("leader", count: 20);
        cluster.World.Leader!.Post(leader => leader.RaftNode.SetReplicationPaused("follower1", isPaused: false));
        cluster.Wait(2);
        Assert.Equal(All, GetStatus(cluster).ReadableFollowers);
    }

    [Fact]
    public void A_follower_that_responds_but_falls_behind_is_dropped()
    {
        var cluster = new Scenario();
        cluster.World.Network.Filter =
            (_, to, message) => to != "follower1" || message is not EntriesMessage { Count: > 0 };

        cluster.Write("leader", count: 20);

        Assert.Equal(All[1..], GetStatus(cluster).ReadableFollowers);
    }

    [Fact]
    public void Simulated_lag_drops_no_follower()
    {
        var cluster = new Scenario(lagMs: 3_000);

        AssertAllStayListed(cluster, () => cluster.Write("leader", count: 50));
    }

    [Theory]
    [InlineData(false, 1.5)]
    [InlineData(false, 5)]
    [InlineData(true, 1.5)]
    public void A_stall_of_the_leader_drops_no_follower(bool isFsync, double seconds)
    {
        var cluster = new Scenario();
        var leader = cluster.World.Leader!;
        cluster.World.Network.Filter = (_, _, message) => message is not PreVote;

        AssertAllStayListed(cluster, () =>
        {
            leader.SyncTime = TimeSpan.FromSeconds(isFsync ? seconds : 0);
            leader.Pause(TimeSpan.FromSeconds(isFsync ? 0 : seconds));
            cluster.Write("leader");
            leader.SyncTime = null;
        });
    }

    private static ReplicaStatus GetStatus(Scenario cluster) => cluster.World.GetMachine("leader").Replica!.Status;

    // The version reveals even the shortest change of the list.
    private static void AssertAllStayListed(Scenario cluster, Action action)
    {
        var before = GetStatus(cluster);
        Assert.Equal(All, before.ReadableFollowers);

        action();
        cluster.Wait(10);

        Assert.Equal(before.Version, GetStatus(cluster).Version);
    }
}
