namespace KvStore.Tests.Simulation;

/// <summary>The election timeout bounds a failover in virtual time, also when the first vote is split.</summary>
public sealed class ElectionTimeoutTests
{
    [Fact]
    public void With_a_timeout_of_two_seconds_a_frozen_leader_is_replaced_within_three()
    {
        var timeouts = new RaftTimeouts(TimeSpan.FromSeconds(2));
        var splitCount = 0;
        for (var seed = 1; seed <= 40; seed++)
        {
            var cluster = new Scenario(seed: seed, configure: options => options with { Timeouts = timeouts });
            cluster.World.Network.MaxDelayMs = 20;
            cluster.Write("leader");
            cluster.World.Network.Filter = (from, to, _) => from != "leader" && to != "leader";

            cluster.Wait(2.9);

            Assert.NotEqual("leader", cluster.Leader);
            splitCount += cluster.GetRaft(cluster.Leader).Term > 2 ? 1 : 0;
        }

        Assert.NotEqual(0, splitCount);
    }
}
