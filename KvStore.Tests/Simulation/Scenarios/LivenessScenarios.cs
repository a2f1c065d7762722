namespace KvStore.Tests.Simulation;

/// <summary>Scenarios for the injected bugs that only delay the cluster, or keep it from removing a node.</summary>
internal static class LivenessScenarios
{
    public static void LoseLeaderForGood(Scenario cluster)
    {
        cluster.Crash("leader");
        CreatePhase(cluster).RequireProgress(outside: [cluster.World.GetMachine("leader")]);
    }

    /// <summary>Needs three nodes. follower2 is lost before the new store of follower1 has been promoted.</summary>
    public static void RemoveLostNodeDuringRebuild(Scenario cluster)
    {
        var rebuilt = cluster.World.GetMachine("follower1");
        cluster.Write("leader", count: 3);
        cluster.Wait(2);
        rebuilt.Replica!.Health.ReportDamage("Damaged.");
        cluster.WaitUntil(() => rebuilt.IsAwaitingPromotion);

        CreatePhase(cluster).RemoveAsLost(outside: [cluster.World.GetMachine("follower2")]);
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

    private static LivenessPhase CreatePhase(Scenario cluster) => new(cluster.World, new FaultInjector(cluster.World));
}
