namespace KvStore.Tests.Simulation;

/// <summary>Faults that make the quota refuse writes. See <see cref="FaultKind.Inject"/>.</summary>
internal static class SpaceFaults
{
    // The nodes are full at once, or after some more writes.
    public static string ReduceFreeSpace(FaultContext fault)
    {
        var world = fault.World;
        var share = fault.Random.Pick(0, 0.5, 1);
        var victims = world.Machines.FindAll(machine => machine == fault.Victim || fault.Random.NextDouble() < share);
        world.HasLackedSpace = true;
        foreach (var disk in victims.Select(machine => machine.Disk))
        {
            disk.Volume = SimulatedVolume.Large.Fill(spareBytes: fault.Random.Next(40_000));
            fault.ScheduleRepair(() => disk.Volume = SimulatedVolume.Large);
        }

        return $"other programs nearly fill the disks of {string.Join(", ", victims.Select(machine => machine.Name))}";
    }
}
