using KvStore.Node.Integrity;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Full disks, flipped bits and read errors. See <see cref="FaultKind.Inject"/>.</summary>
internal static class StorageFaults
{
    private static readonly TimeSpan DiscoveryInterval = TimeSpan.FromSeconds(5);

    public static string FillDisk(FaultContext fault)
    {
        var machines = fault.Random.OneIn(4) ? fault.World.Machines : [fault.Victim];
        foreach (var machine in machines)
        {
            machine.Disk.Defects.IsFull = true;
            machine.Disk.Defects.KeepsFailedWrites = fault.Random.OneIn(2);
            fault.ScheduleRepair(() => machine.Disk.Defects.IsFull = false);
        }

        return machines is [var only] ? $"the disk of {only.Name} is full" : "all disks are full";
    }

    public static string? FlipBit(FaultContext fault)
    {
        var machine = fault.Victim;
        var family = fault.Random.OneIn(3)
            ? fault.Random.Pick(ColumnFamily.Log, ColumnFamily.Meta)
            : machine.Store?.State.Family ?? ColumnFamily.StateA;
        var rows = machine.Disk[family];
        if (rows.Count == 0 || !TryStartDamage(fault))
        {
            return null;
        }

        var defects = machine.Disk.Defects;
        if (fault.Random.OneIn(5))
        {
            defects.IsUnopenable = true;
            return $"a bit flips in the write-ahead log of {machine.Name}";
        }

        defects.CorruptRow = (family, rows[fault.Random.Next(rows.Count)].Key);
        defects.FailsCompaction = fault.Random.OneIn(4);
        return $"a bit flips in the column family {family} of {machine.Name}";
    }

    public static string? FailReads(FaultContext fault)
    {
        if (!TryStartDamage(fault))
        {
            return null;
        }

        var defects = fault.Victim.Disk.Defects;
        var oneIn = fault.Random.Pick(1, 10, 100);
        defects.FailsRead = () => fault.Random.OneIn(oneIn);
        fault.ScheduleRepair(() => defects.FailsRead = null);
        return $"one in {oneIn} reads of {fault.Victim.Name} fails";
    }

    /// <summary>Ends the damage of a machine's disk, and restarts the node if it has noticed any.</summary>
    public static void RepairByHand(Machine machine)
    {
        machine.Disk.Defects.RepairDamage();
        if (machine.Replica?.Health.Damage is not null)
        {
            Restart(machine);
        }
    }

    // More stores may be damaged than the cluster can rebuild. It must then keep them, until the operator repairs them.
    private static bool TryStartDamage(FaultContext fault)
    {
        var world = fault.World;
        var machine = fault.Victim;
        if (world.Oracle.CommitIndex == 0)
        {
            return false; // An unreadable store may belong to a cluster, and so prevents the bootstrap.
        }

        if (!world.CanLoseStore(machine) || !machine.HasIntactStore)
        {
            // The leader may not know yet of a store that was wiped or has diverged, and would count it as healthy.
            if (world.Members.Exists(other => other is { IsAwaitingPromotion: true, Disk.IsRebuilding: false }
                or { IsStoreDamaged: true }))
            {
                return false;
            }

            world.Count("more damage than the cluster can rebuild");
            fault.ScheduleRepair(() => world.Machines.ForEach(RepairByHand));
        }

        world.Time.Schedule(fault.PickDuration(), () => Discover(machine, machine.Disk, world));
        return true;
    }

    // Damage that no client meets is found by the scrub, or by the next restart. A crash makes the node forget it.
    private static void Discover(Machine machine, MemoryDisk disk, World world)
    {
        if (machine.Disk != disk || (!disk.Defects.HasDamage && machine.Replica?.Health.Damage is null))
        {
            return;
        }

        if (machine.Replica is { Health.Damage: null } replica)
        {
            if (disk.Defects.CorruptRow is not null)
            {
                replica.Health.ReportDamage("The scrub has met a simulated checksum mismatch.");
            }
            else if (disk.Defects.IsUnopenable)
            {
                Restart(machine);
            }
        }
        else if (machine.IsRunning && machine.RebuildCount >= StoreSupervisor.MaxRebuilds)
        {
            Restart(machine); // As the alarm tells the operator to.
        }

        world.Time.Schedule(DiscoveryInterval, () => Discover(machine, disk, world));
    }

    private static void Restart(Machine machine)
    {
        machine.Crash();
        machine.Start();
    }
}
