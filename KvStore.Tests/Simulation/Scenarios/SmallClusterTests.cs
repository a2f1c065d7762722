namespace KvStore.Tests.Simulation;

/// <summary>Scenarios in clusters whose election quorum is two nodes.</summary>
public sealed class SmallClusterTests
{
    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    public void One_wall_clock_that_is_ahead_does_not_set_the_cluster_time_after_a_restart(int nodeCount)
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: nodeCount);
        cluster.World.Machines.ForEach(machine => machine.Crash());
        cluster.World.GetMachine("follower1").WallClockSkew = TimeSpan.FromHours(1);

        cluster.Start("follower1");
        cluster.Start("leader");
        cluster.AssertWritesResume();

        Assert.InRange(cluster.World.Leader!.Replica!.NowMs - cluster.World.Time.NowMs, -100, 100);
    }
}
