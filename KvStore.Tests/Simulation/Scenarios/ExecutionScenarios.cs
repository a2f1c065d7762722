using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>The scenarios for the <see cref="InjectedBug"/>s in the execution of commands.</summary>
internal static class ExecutionScenarios
{
    // The log fills up after the first write, and has drained by the second.
    public static void PipelineReadIntoFullLog(Scenario cluster)
    {
        var gap = TimeSpan.FromSeconds(3);
        new SimulatedPipelineClient(cluster.World)
            .Send(cluster.World.Leader!, gap, KeyOperation.Put, KeyOperation.Get, KeyOperation.Put);
        cluster.Wait(0.1);
        cluster.DropEntriesAbove(cluster.LastIndexOf("leader"));
        for (var i = 0; i < cluster.World.Options.Limits.MaxPendingEntries; i++)
        {
            cluster.Update("leader", KeyOperation.Put, count: 1);
        }

        cluster.Wait(2.5);
        cluster.Heal();
        cluster.Wait(5);
    }

    // The counts in memory hide those that an apply has stored, until the node restarts.
    public static void CountKeysAfterRestart(Scenario cluster)
    {
        for (var i = 0; i < 3; i++)
        {
            cluster.Write("leader", key: $"key{i}");
            cluster.Wait(1);
        }

        cluster.Crash("follower1");
        cluster.Start("follower1");
        cluster.Wait(1);
        var follower = cluster.World.GetMachine("follower1");
        var txn = new Transaction(follower.Store!.State.Visible);
        txn.Begin(follower.Replica!.NowMs);
        cluster.World.Oracle.OnKeyspaceRead(
            follower, txn.Database, txn.NowMs, ["key0", "key1", "key2"], txn.Keyspace.Count());
    }

    // Each run of the read takes a second, in which keys come and go and reach the disk.
    public static void ScanWhileKeysChange(Scenario cluster)
    {
        var leader = cluster.World.Leader!;
        leader.LongRunningTime = TimeSpan.FromSeconds(1);
        cluster.Write("leader");
        new SimulatedScanClient(cluster.World).Scan(leader, ReadConsistency.Lease, isExpensive: true);
        for (var i = 0; i < 100; i++)
        {
            cluster.Write("leader", key: $"key{i}");
        }
    }

    // The renewal is validated 10 ms before the expiry, and its fsync ends after it.
    public static void RenewLockDuringSlowSync(Scenario cluster, bool isField)
    {
        var leader = cluster.World.Leader!;
        var client = new SimulatedLockClient(cluster.World, isField);
        client.Renew(leader, ttlMs: 1_000);
        cluster.Wait(0.99);
        leader.SyncTime = TimeSpan.FromMilliseconds(50);
        client.Renew(leader);
        cluster.Wait(1);
    }

    // The command finds the field alive while the loop is busy, and is validated after a reader has found it gone.
    public static void RenewFieldWhileLoopIsBusy(Scenario cluster)
    {
        var leader = cluster.World.Leader!;
        var client = new SimulatedLockClient(cluster.World, isField: true);
        client.Renew(leader, ttlMs: 1_000);
        cluster.Wait(0.9);
        leader.LongRunningTime = TimeSpan.FromMilliseconds(10);
        client.Renew(leader, isExpensive: true);
        cluster.Wait(0.005);
        leader.Pause(TimeSpan.FromMilliseconds(300));
        cluster.Wait(0.2);
        client.Read(leader);
        cluster.Wait(1);
    }

    // A new leader is elected at once, while the old one still has its lease and sees the lock expire.
    public static void RenewLockDuringPreviousLease(Scenario cluster)
    {
        var old = cluster.World.Leader!;
        var client = new SimulatedLockClient(cluster.World, isField: false);
        client.Renew(old, ttlMs: 70);
        cluster.Wait(0.02);
        cluster.ForceCampaign("follower1");
        cluster.Partition("leader | follower1 follower2 follower3 follower4 follower5");
        cluster.WaitUntil(() => cluster.Leader == "follower1");
        client.Renew(cluster.World.Leader!);
        for (var i = 0; i < 200; i++)
        {
            cluster.Wait(0.01);
            client.Read(old);
        }
    }

    // Both commands execute on workers in the same microsecond, and do not conflict.
    public static void ReadTimeConcurrently(Scenario cluster)
    {
        cluster.World.Leader!.LongRunningTime = TimeSpan.FromMilliseconds(10);
        cluster.Submit("leader", new SimulatedCommand(Id: 1_000, [("a", KeyOperation.Put)], IsExpensive: true));
        cluster.Submit("leader", new SimulatedCommand(Id: 1_010, [("b", KeyOperation.Put)], IsExpensive: true));
        cluster.Wait(1);
    }
}
