using KvStore.Node.Configuration;
using KvStore.Storage;
using KvStore.Tests.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>One incarnation of a shard in a <see cref="DisasterSimulation"/>.</summary>
internal sealed class SimulatedShard(World world, ShardOptions options)
{
    public World World => world;

    public string Name => Options.Name;

    /// <summary>The settings with which its nodes start.</summary>
    public ShardOptions Options { get; set; } = options;

    /// <summary>Where its address for each name leads. The operator corrects that late, or never.</summary>
    public Dictionary<string, SimulatedShard> Addresses { get; } = [];

    /// <summary>When its nodes were stopped; null while they run.</summary>
    public TimeSpan? StoppedAt { get; private set; }

    /// <summary>When the operator gave it up; null while it is current.</summary>
    public TimeSpan? RetiredAt { get; set; }

    /// <summary>When it has logged that it is replaced; null if it has not.</summary>
    public TimeSpan? FencedAt { get; set; }

    /// <summary>Whether it is restored from a shard that the restored cluster had left behind.</summary>
    public bool IsAbandoned { get; set; }

    /// <summary>Whether others served when it started, so that they decide whether it is a member.</summary>
    public bool HasSurvivors { get; init; }

    /// <summary>The slots that the operator has let it serve empty.</summary>
    public HashSet<int> AcceptedSlots { get; } = [];

    public SlotMap? StoredMap => world.Oracle.CommittedState.Catalog.Slots;

    public bool IsConfirmed => StoredMap is { ConfirmedBy: not "" } map && map.ConfirmedBy == world.ClusterId;

    public void Start()
    {
        StoppedAt = null;
        world.Machines.ForEach(machine => machine.Start());
    }

    public void Stop()
    {
        StoppedAt ??= world.Time.Now;
        world.Machines.ForEach(machine => machine.Crash());
    }

    /// <summary>Returns a snapshot of what the leader has applied; null unless that has a confirmed map.</summary>
    public SnapshotChunk? TryBackUp()
    {
        if (world.Leader?.Replica is not { Store: var store } leader
            || store.State.GetCatalogAt(store.State.AppliedIndex).Slots?.ConfirmedBy != world.ClusterId)
        {
            return null;
        }

        using var reader = store.OpenAppliedBackup(leader.NowMs, chunkBytes: 32 << 10);
        return reader.ReadChunk();
    }

    /// <summary>Gives the first node a restored store. Call it before the nodes start.</summary>
    public void Restore(SnapshotChunk backup)
    {
        var disk = new MemoryDisk();
        using (var empty = Open(disk))
        {
            empty.Restore(backup.Clone());
        }

        using var store = Open(disk.Copy());
        using var view = store.State.OpenAppliedView();
        world.Oracle.OnRestored(world.Machines[0], store.State.AppliedIndex, store.Log.Terms, view.AllRows());
        world.Machines[0].Disk = disk;

        NodeStore Open(MemoryDisk disk) =>
            NodeStore.Open(new MemoryEngine(disk), nodeId: null, world.Random, cacheBytes: world.CacheBytes);
    }

    public override string ToString() => world.Shard;
}
