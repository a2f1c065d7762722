namespace KvStore.Tests.Simulation;

/// <summary>Injects the faults of a schedule, and records what each of them did.</summary>
internal sealed class FaultInjector(World world)
{
    /// <summary>One row for each <see cref="Fault"/> except <see cref="Fault.Permanent"/>.</summary>
    public static readonly IReadOnlyList<FaultKind> Kinds =
    [
        new(Fault.Crash, Weight: 3, MachineFaults.Crash),
        new(Fault.PowerFailure, Weight: 1, MachineFaults.CrashAll),
        new(Fault.FailedSync, Weight: 2, MachineFaults.FailNextSync),
        new(Fault.Wipe, Weight: 2, MachineFaults.Wipe),
        new(Fault.FullDisk, Weight: 2, StorageFaults.FillDisk),
        new(Fault.FlippedBit, Weight: 2, StorageFaults.FlipBit),
        new(Fault.ReadErrors, Weight: 1, StorageFaults.FailReads),
        new(Fault.StaleDisk, Weight: 3, StaleDiskFault.Inject),
        new(Fault.SlowSync, Weight: 2, MachineFaults.SlowDownSyncs),
        new(Fault.Pause, Weight: 2, MachineFaults.Pause),
        new(Fault.Isolation, Weight: 2, NetworkFaults.Isolate),
        new(Fault.OneWayLink, Weight: 2, NetworkFaults.BlockOneDirection),
        new(Fault.Split, Weight: 1, NetworkFaults.Split),
        new(Fault.PausedReplication, Weight: 1, OperatorActions.PauseReplication),
        new(Fault.SettingsChange, Weight: 2, OperatorActions.ChangeWriteQuorumAndLag),
        new(Fault.ClockJump, Weight: 2, ClockFaults.SkewOrCorrect),
        new(Fault.ClockDrift, Weight: 2, ClockFaults.Drift),
        new(Fault.LeaderChange, Weight: 2, OperatorActions.ChangePreferredLeader),
        new(Fault.SilentDivergence, Weight: 1, Divergences.Inject),
        new(Fault.BackupTarget, Weight: 3, BackupWorkload.DisturbStorage),
        new(Fault.LowDiskSpace, Weight: 2, SpaceFaults.ReduceFreeSpace),
        new(Fault.Shutdown, Weight: 2, MachineFaults.ShutDown),
        new(Fault.MembershipChange, Weight: 8, MembershipFaults.Change),
        new(Fault.InterruptedChanges, FaultKind.Continuous, MembershipFaults.InterruptChanges),
        new(Fault.MessageLoss, FaultKind.Continuous, NetworkFaults.LoseMessages),
        new(Fault.MessageDuplication, FaultKind.Continuous, NetworkFaults.DuplicateMessages),
        new(Fault.InterruptedSnapshots, FaultKind.Continuous, MachineFaults.InterruptSnapshotTransfers),
        new(Fault.ClockSteps, FaultKind.Continuous, ClockFaults.KeepStepping),
    ];

    private readonly List<FaultContext> _contexts = [];

    /// <summary>The faults that have had an effect so far.</summary>
    public List<InjectedFault> Injected { get; } = [];

    /// <summary>Schedules the faults of the fault phase. Call it at time zero.</summary>
    public void Start(IEnumerable<PlannedFault> schedule)
    {
        foreach (var fault in schedule.Where(fault => fault.Kind != Fault.Permanent))
        {
            world.Time.Schedule(fault.At, () => Inject(fault, Kinds.Single(kind => kind.Fault == fault.Kind).Inject));
        }
    }

    /// <summary>Runs all repairs that are not due yet.</summary>
    public void RepairAll() => _contexts.ForEach(context => context.RepairNow());

    /// <summary>Injects a fault now.</summary>
    /// <param name="inject">See <see cref="FaultKind.Inject"/>.</param>
    public void Inject(PlannedFault fault, Func<FaultContext, string?> inject)
    {
        var context = new FaultContext(world, fault.Seed);
        _contexts.Add(context);
        if (inject(context) is { } effect)
        {
            var duration = context.Duration is { } time ? $", for {time.TotalSeconds:0.0} s" : "";
            Injected.Add(new InjectedFault(fault, effect + duration));
            world.Count(InjectedFault.GetCountName(fault.Kind));
            world.Trace($"Fault {fault.Number}: {effect}{duration}");
        }
    }
}
