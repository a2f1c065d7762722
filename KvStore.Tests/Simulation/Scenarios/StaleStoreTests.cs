namespace KvStore.Tests.Simulation;

/// <summary>What a node that restarts from an earlier copy of its disk can and cannot break.</summary>
public sealed class StaleStoreTests
{
    [Fact]
    public void A_late_duplicate_of_the_rejection_does_not_demote_the_repaired_store()
    {
        var cluster = new Scenario();
        var follower = cluster.World.GetMachine("follower1");
        Message? rejection = null;
        cluster.World.Network.Filter = (_, _, message) =>
        {
            rejection ??= message is Rejected { IsStaleStore: true } ? message : null;
            return true;
        };
        WriteAndRollBack(cluster, follower);
        cluster.Wait(10);
        var storeId = follower.Replica!.Status.StoreId;

        follower.Post(replica => replica.Receive("leader", rejection!));
        cluster.Wait(1);

        Assert.Equal(storeId, follower.Replica.Status.StoreId);
    }

    // This is the documented limit, and the reason for the precondition of StaleDiskFault.
    [Fact]
    public void A_stale_store_that_votes_before_the_leader_has_seen_it_can_lose_a_committed_write()
    {
        var failure = Simulation.CaptureFailure(InjectedBug.None, () =>
        {
            var cluster = new Scenario();
            cluster.Partition("leader follower1 follower2 | follower3 follower4 follower5");
            WriteAndRollBack(cluster, cluster.World.GetMachine("follower1"));
            cluster.Partition("follower1 follower3 follower4 follower5");
            cluster.Wait(10);
        });

        Assert.StartsWith("Leader Completeness:", failure);
    }

    private static void WriteAndRollBack(Scenario cluster, Machine machine)
    {
        var copy = machine.CopyDisk();
        cluster.Write("leader", count: 3);
        machine.Crash();
        machine.RollBackDisk(copy);
        machine.Start();
    }
}
