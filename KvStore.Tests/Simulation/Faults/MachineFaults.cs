namespace KvStore.Tests.Simulation;

/// <summary>Faults of a machine's process and disk. See <see cref="FaultKind.Inject"/>.</summary>
internal static class MachineFaults
{
    public static string Crash(FaultContext fault) => Crash(fault, fault.Victim);

    public static string Crash(FaultContext fault, Machine machine)
    {
        CrashAndRestart(fault, machine);
        return $"{machine.Name} crashes";
    }

    // A real node exits once the transfer has ended, so the time until then is short but varies.
    public static string? ShutDown(FaultContext fault)
    {
        var machine = fault.Victim;
        if (machine.Replica is not { } stopping)
        {
            return null;
        }

        machine.BeginShutdown();
        fault.ScheduleRepair(() =>
        {
            if (machine.Replica == stopping)
            {
                machine.Restart();
            }
        });
        fault.World.Time.Schedule(fault.Random.PickDuration(maxMs: 3_000), () =>
        {
            if (machine.Replica == stopping)
            {
                CrashAndRestart(fault, machine);
            }
        });
        return $"{machine.Name} shuts down";
    }

    public static string CrashAll(FaultContext fault)
    {
        fault.World.Machines.ForEach(machine => CrashAndRestart(fault, machine));
        return "all nodes crash";
    }

    public static string FailNextSync(FaultContext fault)
    {
        var outcome = fault.Random.Pick(SyncOutcome.CrashesBeforeSync, SyncOutcome.CrashesAfterSync, SyncOutcome.Fails);
        fault.Victim.Disk.FailNextSync(outcome);
        return $"the next fsync of {fault.Victim.Name} has the outcome {outcome}";
    }

    public static string? Wipe(FaultContext fault)
    {
        if (!fault.World.CanLoseStore(fault.Victim))
        {
            return null;
        }

        fault.Victim.Wipe();
        fault.ScheduleRepair(fault.Victim.Start);
        return $"{fault.Victim.Name} loses its disk and is down";
    }

    // A node can exit if an fsync takes 10 s, which other faults simulate.
    public static string SlowDownSyncs(FaultContext fault)
    {
        var syncTime = TimeSpan.FromSeconds(fault.Random.Pick(0.3, 1, 2, 5, 8));
        var isShared = fault.Random.OneIn(5); // As when the nodes share a storage system.
        var machines = isShared ? fault.World.Machines : [fault.Victim];
        machines.ForEach(machine => machine.SyncTime = syncTime);
        fault.ScheduleRepair(() => machines.ForEach(machine => machine.SyncTime = null));
        return $"every fsync of {(isShared ? "all nodes" : fault.Victim.Name)} takes {syncTime.TotalSeconds} s";
    }

    public static string Pause(FaultContext fault)
    {
        var duration = fault.PickDuration();
        fault.Victim.Pause(duration);
        return $"{fault.Victim.Name} pauses, for {duration.TotalSeconds:0.0} s";
    }

    // Faults at random times rarely hit a transfer.
    public static string InterruptSnapshotTransfers(FaultContext fault)
    {
        var world = fault.World;
        world.Network.Filter = (from, to, message) =>
        {
            if (message is InstallSnapshot chunk
                && !world.AreFaultsOver
                && fault.Random.OneIn(chunk.ChunkNumber == 0 ? 4 : 40))
            {
                var victim = world.GetMachine(fault.Random.Pick(from, to, to));
                world.Count("fault during snapshot");
                world.Time.Schedule(TimeSpan.Zero, () => CrashOrPause(fault, victim));
            }

            return true;
        };
        return "nodes crash or pause during snapshot transfers";
    }

    private static void CrashOrPause(FaultContext fault, Machine machine)
    {
        if (fault.World.HasDistantNodes && fault.Random.OneIn(2))
        {
            fault.World.Network.BreakConnections(machine, fault.Random.PickDuration(maxMs: 2_000));
        }
        else if (fault.Random.OneIn(3))
        {
            CrashAndRestart(fault, machine);
        }
        else
        {
            machine.Pause(fault.Random.PickDuration(maxMs: 10_000));
        }
    }

    private static void CrashAndRestart(FaultContext fault, Machine machine)
    {
        if (machine.IsRunning)
        {
            machine.Crash();
        }

        machine.Format = FormatVersions.Latest; // Restarts double as the steps of a rolling upgrade.
        fault.ScheduleRepair(machine.Start);
    }
}
