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
            cluster.Write("leader");
            cluster.World.Network.MaxDelayMs = 40; // Longer than the turns, which have not adapted yet.

            // A node that misses a rival's pre-vote does not give way to it.
            cluster.World.Network.Filter = (from, to, message) =>
                from != "leader" && to != "leader" && !(message is PreVote && to[^1] == from[^1] + 1);

            cluster.Wait(2.9);

            Assert.NotEqual("leader", cluster.Leader);
            splitCount += cluster.GetRaft(cluster.Leader).Term > 2 ? 1 : 0;
        }

        Assert.NotEqual(0, splitCount);
    }

    // With four voters of six, two candidates always split the vote.
    [Fact]
    public void Nodes_that_time_out_together_do_not_split_the_vote()
    {
        var splitSeeds = Enumerable.Range(1, 40).Where(seed =>
        {
            var cluster = new Scenario(seed: seed);
            cluster.World.Network.MaxDelayMs = 20;
            cluster.World.Machines.ForEach(machine => machine.SyncTime = TimeSpan.FromMilliseconds(100));
            cluster.Crash("leader", "follower4");

            cluster.Wait(9);

            return cluster.GetRaft(cluster.Leader).Term > 2;
        });

        Assert.Empty(splitSeeds);
    }
}
