namespace KvStore.Tests.Simulation;

/// <summary>Injects random faults at random intervals, and repairs most of them after a while.</summary>
internal sealed class FaultInjector(World world)
{
    // After this time no node remembers a reading of a clock that has been corrected.
    private static readonly TimeSpan ClockSettleTime = TimeSpan.FromSeconds(10);

    private readonly int _maxIntervalMs = world.Pick(1_000, 4_000, 12_000);
    private TimeSpan _clocksCorrectedAt;

    /// <summary>Schedules faults until <see cref="World.IsStopping"/> is set.</summary>
    public void Start() => world.Time.Schedule(world.PickDuration(_maxIntervalMs), () =>
    {
        if (!world.IsStopping)
        {
            InjectRandomFault();
            Start();
        }
    });

    /// <summary>Also crashes or pauses nodes during snapshot transfers, which random faults rarely hit.</summary>
    public void TargetSnapshotTransfers() => world.Network.Filter = (from, to, message) =>
    {
        if (!world.IsStopping && message is InstallSnapshot chunk && world.OneIn(chunk.ChunkNumber == 0 ? 4 : 40))
        {
            InterruptSnapshotTransfer(victim: world.GetMachine(world.Pick(from, to, to)));
        }

        return true;
    };

    private void InterruptSnapshotTransfer(Machine victim)
    {
        world.Count("fault during snapshot");
        if (world.OneIn(3))
        {
            world.Time.Schedule(TimeSpan.Zero, () => CrashAndRestart(victim));
        }
        else
        {
            world.Time.Schedule(TimeSpan.Zero, () => victim.Pause(world.PickDuration(maxMs: 10_000)));
        }
    }

    private void InjectRandomFault()
    {
        var victim = world.OneIn(3) && world.Leader is { } leader ? leader : world.PickMachine();
        switch (world.Random.Next(24))
        {
            case < 3:
                CrashAndRestart(victim);
                break;
            case 3:
                world.Machines.ForEach(CrashAndRestart);
                break;
            case 4 or 5:
                victim.Disk.FailNextSync(
                    world.Pick(SyncOutcome.CrashesBeforeSync, SyncOutcome.CrashesAfterSync, SyncOutcome.Fails));
                break;
            case 6 or 7:
                WipeAndRestart(victim);
                break;
            case 8 or 9:
                victim.Pause(PickFaultDuration());
                break;
            case 10 or 11:
                world.Network.Isolate(victim.Name);
                ScheduleRepair(world.Network.Heal);
                break;
            case 12 or 13:
                BlockOneDirection(victim);
                break;
            case 14:
                SplitCluster();
                break;
            case 15:
                var followerId = world.PickMachine().Name;
                SetReplicationPaused(followerId, isPaused: true);
                ScheduleRepair(() => SetReplicationPaused(followerId, isPaused: false));
                break;
            case 16 or 17:
                ChangeWriteQuorumAndLag();
                break;
            case 18 or 19:
                SkewOrCorrectClocks(victim);
                break;
            case 20 or 21:
                DriftClocks(slow: victim);
                break;
            default:
                ChangePreferredLeader();
                break;
        }
    }

    private void CrashAndRestart(Machine machine)
    {
        if (machine.IsRunning)
        {
            machine.Crash();
        }

        machine.Format = FormatVersions.Latest; // Restarts double as the steps of a rolling upgrade.
        ScheduleRepair(machine.Start);
    }

    // A committed entry may be on as few as three disks, so at most two may be wiped before they are voters again.
    private void WipeAndRestart(Machine machine)
    {
        if (world.Machines.Count(other => other != machine && other.IsAwaitingPromotion) < 2)
        {
            machine.Wipe();
            ScheduleRepair(machine.Start);
        }
    }

    private void BlockOneDirection(Machine sender)
    {
        var receiver = world.Machines.Find(other => other != sender && world.OneIn(3)) ?? world.Machines[^1];
        world.Network.BlockOneWay(sender.Name, receiver.Name);
        ScheduleRepair(world.Network.Heal);
    }

    // The old leader may end up on the minority side and keep acting as leader.
    private void SplitCluster()
    {
        var side = world.Machines.FindAll(_ => world.OneIn(2));
        foreach (var inside in side)
        {
            foreach (var outside in world.Machines.Except(side))
            {
                world.Network.BlockOneWay(inside.Name, outside.Name);
                world.Network.BlockOneWay(outside.Name, inside.Name);
            }
        }

        ScheduleRepair(world.Network.Heal);
    }

    private void SetReplicationPaused(string followerId, bool isPaused)
    {
        if (world.Leader is { } leader && leader.Name != followerId)
        {
            leader.Post(replica => replica.Raft.SetReplicationPaused(followerId, isPaused));
        }
    }

    private void ChangeWriteQuorumAndLag()
    {
        var writeQuorum = world.Random.Next(1, 6);
        var maxDelayMs = world.Pick(0, 300, 1_000);
        world.Count("settings changed");
        world.Leader?.ChangeSettings(settings => settings with { WriteQuorum = writeQuorum, MaxDelayMs = maxDelayMs });
    }

    // Keeps at most one wall clock wrong at a time, which the oracle's clock check relies on.
    private void SkewOrCorrectClocks(Machine victim)
    {
        if (world.Machines.Exists(machine => machine.WallClockSkew != TimeSpan.Zero))
        {
            world.Machines.ForEach(machine => machine.WallClockSkew = TimeSpan.Zero);
            _clocksCorrectedAt = world.Time.Now;
        }
        else if (world.Time.Now - _clocksCorrectedAt > ClockSettleTime)
        {
            victim.WallClockSkew = TimeSpan.FromSeconds(world.Pick(0, 0, 10, -10, 3_600, -3_600));
            world.Count("clock jump");
        }
    }

    // The worst case for a lease is that its holder's clock is slow and all others are fast.
    private void DriftClocks(Machine slow)
    {
        world.Count("clock drift");
        world.Machines.ForEach(machine => machine.ClockDrift = (machine == slow ? -1 : 1) * LeaderLease.MaxClockDrift);
        ScheduleRepair(() => world.Machines.ForEach(machine => machine.ClockDrift = 0));
    }

    private void ChangePreferredLeader()
    {
        var target = world.PickMachine().Name;
        if (world.Leader is { } leader && leader.Name != target)
        {
            leader.ChangeSettings(settings => settings with { PreferredLeader = target });
        }
    }

    private void ScheduleRepair(Action repair) => world.Time.Schedule(PickFaultDuration(), repair);

    private TimeSpan PickFaultDuration() => world.PickDuration(maxMs: world.Pick(500, 5_000, 20_000));
}
