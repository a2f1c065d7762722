namespace KvStore.Tests.Simulation;

/// <summary>Scenarios for the injected bugs that only delay the cluster, or keep it from removing a node.</summary>
internal static class LivenessScenarios
{
    public static void LoseLeaderForGood(Scenario cluster)
    {
        cluster.Crash("leader");
        CreateCheck(cluster, outside: "leader").RequireProgress();
    }

    public static void FreezeLeader(Scenario cluster)
    {
        cluster.World.GetMachine("leader").Pause(TimeSpan.FromSeconds(30));
        CreateCheck(cluster, outside: "leader").RequireProgress();
    }

    /// <summary>Needs W = 3. The leader reaches a majority, but its entries reach only two followers.</summary>
    public static void LeaveLeaderWithPoorQuorum(Scenario cluster)
    {
        cluster.World.Network.Filter = (from, to, message) =>
            from != "leader" || to is "follower1" or "follower2" || message is not AppendEntries { Count: > 0 };
        CreateCheck(cluster, outside: "leader").RequireProgress();
        cluster.World.Network.Filter = null;
    }

    /// <summary>Needs three nodes. follower2 is lost before the new store of follower1 has been promoted.</summary>
    public static void RemoveLostNodeDuringRebuild(Scenario cluster)
    {
        var rebuilt = cluster.World.GetMachine("follower1");
        cluster.Write("leader", count: 3);
        cluster.Wait(2);
        rebuilt.Replica!.Health.ReportDamage("Damaged.");
        cluster.WaitUntil(() => rebuilt.IsAwaitingPromotion);

        CreateCheck(cluster, outside: "follower2").RequireRemoval();
    }

    public static void LoseSnapshotChunk(Scenario cluster) => LoseSnapshotChunks(cluster, lostCount: 1);

    /// <summary>Sends follower1 a snapshot, of which the first attempts lose the fifth chunk.</summary>
    /// <returns>The virtual time in which the cluster has converged.</returns>
    public static TimeSpan LoseSnapshotChunks(Scenario cluster, int lostCount)
    {
        cluster.Crash("follower1");
        for (var i = 0; i < 200; i++)
        {
            cluster.Write("leader", key: $"key {i}");
        }

        var attemptCount = 0;
        cluster.World.Network.Filter =
            (_, _, message) => message is not InstallSnapshot { ChunkNumber: 4 } || ++attemptCount > lostCount;
        cluster.Start("follower1");
        var startedAt = cluster.World.Time.Now;
        Simulation.AssertConvergence(cluster.World);
        Assert.True(attemptCount > lostCount);
        return cluster.World.Time.Now - startedAt;
    }

    private static LivenessCheck CreateCheck(Scenario cluster, string outside) =>
        new(cluster.World, new HealthyCore(cluster.World, [cluster.World.GetMachine(outside)]));
}
