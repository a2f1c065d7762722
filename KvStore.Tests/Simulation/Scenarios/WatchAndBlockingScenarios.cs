namespace KvStore.Tests.Simulation;

/// <summary>The scenarios in which <see cref="InjectedBug"/>s of watchers and of blocked clients show.</summary>
internal static class WatchAndBlockingScenarios
{
    private const string LeaderWithOneFollower = "leader follower1 | follower2 follower3 follower4 follower5";
    private const int ConsumerId = 100;

    /// <summary>
    /// A watcher asks a node for a version that the node has not reached, and that is then written in a later term.
    /// </summary>
    public static void WatchAheadOfStaleFollower(Scenario cluster)
    {
        var watcher = new SimulatedWatcher(cluster.World);
        var subscription = new Subscription(Database: 0, Prefix: "") { FromIndex = cluster.LastIndexOf("leader") + 2 };
        cluster.Partition(LeaderWithOneFollower);
        cluster.Write("leader", count: 2);
        watcher.Connect(cluster.World.GetMachine("follower1"), subscription);
        cluster.Wait(10);
        cluster.Write(cluster.Leader, count: 2);
        watcher.Connect(cluster.World.GetMachine("follower2"));
        cluster.Wait(1);
        Assert.Equal(cluster.LastIndexOf("follower2"), subscription.SeenIndex);
    }

    /// <summary>A watched follower has visible entries that are never committed.</summary>
    public static void WatchFollowerInMinority(Scenario cluster)
    {
        new SimulatedWatcher(cluster.World).Connect(cluster.World.GetMachine("follower1"));
        cluster.Wait(0.1);
        cluster.Partition(LeaderWithOneFollower);
        cluster.Write("leader", count: 2);
        cluster.Wait(10);
    }

    public static void FlushWatchedDatabase(Scenario cluster)
    {
        new SimulatedWatcher(cluster.World).Connect(cluster.World.GetMachine("follower1"));
        cluster.Write("leader");
        cluster.Update("leader", KeyOperation.FlushDatabase, count: 1);
        cluster.Wait(5);
    }

    /// <summary>A client blocks on a key of database 1, into which a swap then brings a list.</summary>
    public static void SwapListIntoBlockedKey(Scenario cluster)
    {
        cluster.Update("leader", KeyOperation.Push, count: 1);
        new SimulatedQueueClient(cluster.World, ConsumerId).Pop(cluster.World.GetMachine("leader"), ["1/key"]);
        cluster.Wait(0.5);
        cluster.Update("leader", KeyOperation.SwapDatabase, count: 1);
        cluster.Wait(1);
    }

    public static void DeposeLeaderWithBlockedClient(Scenario cluster)
    {
        var leader = cluster.World.GetMachine("leader");
        new SimulatedQueueClient(cluster.World, ConsumerId).Pop(leader, ["queue"]);
        leader.ChangeSettings(settings => settings with { PreferredLeader = "follower1" });
        cluster.Wait(20);
    }
}
