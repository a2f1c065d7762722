namespace KvStore.Tests.Simulation;

/// <summary>Faults of the wall clocks and the monotonic clocks. See <see cref="FaultKind.Inject"/>.</summary>
internal static class ClockFaults
{
    // Of two clocks the cluster follows the earlier one, even if that one is wrong (Rule 15).
    private const int MinVotersWithClockBehind = 4;

    // After this time no node remembers a reading of a clock that has been corrected.
    private static readonly TimeSpan SettleTime = TimeSpan.FromSeconds(10);

    /// <summary>Whether a cluster of this size outvotes the wall clock that is wrong, or has just been.</summary>
    public static bool AreTolerated(World world, int voterCount)
    {
        var skew = world.Machines.Select(machine => machine.WallClockSkew).MaxBy(skew => skew.Duration());
        var isSettling = world.WallClocksCorrectedAt > TimeSpan.Zero
            && world.Time.Now - world.WallClocksCorrectedAt <= SettleTime;
        return skew < TimeSpan.Zero || isSettling
            ? voterCount >= MinVotersWithClockBehind
            : skew == TimeSpan.Zero || voterCount > 1;
    }

    // Keeps at most one wall clock wrong at a time, which the oracle's clock check relies on.
    public static string? SkewOrCorrect(FaultContext fault)
    {
        var world = fault.World;
        if (world.Machines.Find(machine => machine.WallClockSkew != TimeSpan.Zero) is { } skewed)
        {
            skewed.WallClockSkew = TimeSpan.Zero;
            world.WallClocksCorrectedAt = world.Time.Now;
            return $"the wall clock of {skewed.Name} is corrected";
        }

        var seconds = fault.Random.Pick(0, 0, 10, -10, 3_600, -3_600);
        var voterCount = world.Oracle.PossibleConfigs.SelectMany(config => config.Halves).Min(half => half.Length);
        if (voterCount < MinVotersWithClockBehind)
        {
            seconds = Math.Abs(seconds);
        }

        if (seconds == 0 || voterCount == 1 || world.Time.Now - world.WallClocksCorrectedAt <= SettleTime)
        {
            return null;
        }

        fault.Victim.WallClockSkew = TimeSpan.FromSeconds(seconds);
        return $"the wall clock of {fault.Victim.Name} jumps by {seconds} s";
    }

    // As after a laptop's sleep, or when a time server is corrected. The machines that miss a step make it later.
    public static string KeepStepping(FaultContext fault)
    {
        var world = fault.World;
        var step = TimeSpan.Zero;
        ScheduleStep();
        return "the wall clocks keep making steps";

        void ScheduleStep() => world.Time.Schedule(fault.PickDuration(), () =>
        {
            world.Machines.ForEach(machine => machine.WallClockStep = step);
            if (world.AreFaultsOver)
            {
                return;
            }

            step += TimeSpan.FromSeconds(fault.Random.Pick(2, -2, 60, -60, 8 * 3_600, -2 * 3_600));
            var count = fault.Random.OneIn(2) ? world.Machines.Count : (world.Machines.Count / 2) + 1;
            var stepping = world.Machines.OrderBy(_ => fault.Random.Next()).Take(count).ToList();
            stepping.ForEach(machine => machine.WallClockStep = step);
            world.Trace($"The wall clocks of {string.Join(", ", stepping.Select(m => m.Name))} step to {step}");
            ScheduleStep();
        });
    }

    // The worst case for a lease is that its holder's clock is slow and all others are fast.
    public static string Drift(FaultContext fault)
    {
        var machines = fault.World.Machines;
        var slow = fault.Victim;
        machines.ForEach(machine => machine.ClockDrift = (machine == slow ? -1 : 1) * LeaderLease.MaxClockDrift);
        fault.ScheduleRepair(() => machines.ForEach(machine => machine.ClockDrift = 0));
        return $"the monotonic clock of {slow.Name} is slow and all others are fast";
    }
}
