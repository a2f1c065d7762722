using KvStore.Storage;
using KvStore.Tests.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Tests clusters whose nodes support different format versions (Rule 16 in docs/replication.md).</summary>
public sealed class FormatTests
{
    private const int Next = FormatVersions.Latest + 1;

    [Fact]
    public void The_format_is_upgraded_only_after_the_last_node()
    {
        var cluster = new Scenario();
        var machines = cluster.World.Machines;
        foreach (var machine in machines)
        {
            Assert.Equal(FormatVersions.Latest, cluster.GetRaft(cluster.Leader).Format);
            Install(machine, Next);
            cluster.Wait(7);
            cluster.Write(cluster.Leader, count: 2);
        }

        Assert.All(machines, machine => Assert.Equal(Next, machine.Replica!.Raft.Format));
        Assert.All(machines, machine => Assert.Equal(Next, machine.Store!.State.LogTail.Format));
        Simulation.AssertConvergence(cluster.World);
    }

    [Fact]
    public void The_format_is_not_upgraded_while_a_node_is_down_so_a_rollback_is_still_possible()
    {
        var cluster = new Scenario();
        cluster.Crash("follower5");
        cluster.World.Machines.ForEach(machine => Install(machine, Next));
        cluster.Crash("follower5");
        cluster.Wait(30);
        Assert.Equal(FormatVersions.Latest, cluster.GetRaft(cluster.Leader).Format);

        cluster.World.Machines.ForEach(machine => Install(machine, FormatVersions.Latest));
        cluster.Wait(7);

        cluster.Write(cluster.Leader);
        Simulation.AssertConvergence(cluster.World);
    }

    [Fact]
    public void A_node_that_cannot_read_the_format_receives_nothing_and_does_not_disturb_the_cluster()
    {
        var cluster = new Scenario();
        cluster.World.Machines.ForEach(machine => Install(machine, Next));
        cluster.Wait(30);
        var outdated = cluster.World.GetMachine("follower3");
        outdated.Disk = new MemoryDisk(); // The node would refuse to start on a store with the newer format.
        Install(outdated, FormatVersions.Latest);
        cluster.Write("leader", count: 5);
        cluster.Wait(30);

        Assert.Equal(0, outdated.Replica!.Raft.LastIndex);
        Assert.Null(outdated.Replica.Raft.ActiveLeaderId);
        Assert.Equal("leader", cluster.Leader);
        Assert.Equal(0, cluster.World.Counts.Get("write Unknown"));
    }

    [Fact]
    public void A_store_or_snapshot_with_a_newer_format_is_refused_before_anything_is_written()
    {
        var disk = new MemoryDisk();
        using (var newer = NodeStore.Open(new MemoryEngine(disk), nodeId: null, new Random(1)))
        {
            newer.Commit(new HardState(Format: Next));
        }

        var syncCount = disk.SyncCount;
        var exception = Assert.Throws<StorageException>(
            () => NodeStore.Open(new MemoryEngine(disk), "leader", new Random(1)));
        Assert.Contains("was written by a newer release", exception.Message, StringComparison.Ordinal);
        Assert.Equal(syncCount, disk.SyncCount);

        using var empty = NodeStore.Open(new MemoryEngine(new MemoryDisk()), nodeId: null, new Random(1));
        Assert.Throws<StorageException>(
            () => empty.Restore(new SnapshotChunk { Format = Next, IsLast = true }));
        Assert.Equal(0, empty.State.AppliedIndex);
    }

    private static void Install(Machine machine, int format)
    {
        machine.Format = format;
        machine.Restart();
    }
}
