using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Nodes of two versions in one cluster (Rule 16).</summary>
public sealed class FormatTests
{
    [Fact]
    public void The_format_rises_when_the_last_node_is_upgraded_and_not_before()
    {
        var it = new Scenario(format: 0);
        foreach (var machine in it.World.Machines)
        {
            Assert.Equal(0, it.World.Leader!.Replica!.Raft.Format);
            machine.Upgrade();
            it.Wait(7);
            it.Write(it.Leader, count: 2);
        }

        Assert.All(it.World.Machines, machine => Assert.Equal(FormatVersions.Latest, machine.Replica!.Raft.Format));
        Assert.All(it.World.Machines, machine => Assert.Equal(FormatVersions.Latest, machine.Store!.LogTail.Format));
        Simulation.AssertConvergence(it.World);
    }

    [Fact]
    public void While_a_node_is_away_the_format_waits_for_it_so_that_all_can_go_back()
    {
        var it = new Scenario(format: 0);
        it.Crash("follower5");
        it.World.Machines.ForEach(machine => machine.Upgrade());
        it.Crash("follower5");
        it.Wait(30);
        Assert.Equal(0, it.World.Leader!.Replica!.Raft.Format);

        it.World.Machines.ForEach(machine => machine.Upgrade(format: 0));
        it.Wait(7);

        it.Write(it.Leader);
        Simulation.AssertConvergence(it.World);
    }

    [Fact]
    public void Once_it_has_risen_a_node_that_cannot_read_it_is_given_nothing_and_the_others_go_on()
    {
        var it = new Scenario();
        var old = it.World.GetMachine("follower3");
        old.Disk = new MemoryDisk(); // It would else refuse to start.
        old.Upgrade(format: 0);
        it.Write("leader", count: 5);
        it.Wait(30);

        Assert.Equal((0, null), (old.Replica!.Raft.LastIndex, old.Replica.Raft.ActiveLeaderId));
        Assert.Equal("leader", it.Leader);
        Assert.Equal(0, it.World.Counts.Get("write Unknown"));
    }

    [Fact]
    public void A_store_or_a_snapshot_of_a_newer_version_is_refused_before_anything_is_written()
    {
        var disk = new MemoryDisk();
        using (var newer = NodeStore.Open(new MemoryEngine(disk), nodeId: null, new Random(1)))
        {
            newer.Commit(new HardState(Format: FormatVersions.Latest + 1));
        }

        var syncs = disk.SyncCount;
        var fault =
            Assert.Throws<StorageException>(() => NodeStore.Open(new MemoryEngine(disk), "leader", new Random(1)));
        Assert.Contains("a newer version has written it", fault.Message, StringComparison.Ordinal);
        Assert.Equal(syncs, disk.SyncCount);

        using var empty = NodeStore.Open(new MemoryEngine(new MemoryDisk()), nodeId: null, new Random(1));
        Assert.Throws<StorageException>(() =>
            empty.Restore([new SnapshotChunk { Format = FormatVersions.Latest + 1, IsLast = true }]));
        Assert.Equal(0, empty.AppliedIndex);
    }
}
