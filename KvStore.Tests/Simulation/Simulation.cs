using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>What came of one seed.</summary>
/// <param name="Seed">The seed.</param>
/// <param name="Fault">The promise that was broken, in words; null when all were kept.</param>
/// <param name="Entries">How many entries were committed.</param>
/// <param name="Counts">How often what happened.</param>
/// <param name="Notes">What happened, when it was noted.</param>
internal sealed record SimulationResult(int Seed, string? Fault, long Entries, SimulationCounts Counts, IReadOnlyList<string> Notes);

/// <summary>Runs a cluster under faults, ends the faults, and requires that all is as promised.</summary>
internal static class Simulation
{
    private static readonly TimeSpan FaultsUntil = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan StuckAfter = TimeSpan.FromSeconds(90);
    private const long EndedKeptMs = 5_000;

    /// <summary>Runs one seed. The same seed does the same again.</summary>
    /// <param name="seed">The seed.</param>
    /// <param name="mistake">A mistake that the product is to make.</param>
    /// <param name="isNoting">Whether to note what happens.</param>
    public static SimulationResult Run(int seed, Mistake mistake = Mistake.None, bool isNoting = false)
    {
        var world = new World(seed, isNoting);
        var fault = FaultOf(mistake, () => Run(world, hasShortLog: seed % 5 == 0));
        return new SimulationResult(seed, fault, world.Oracle.CommitIndex, world.Counts, world.Notes);
    }

    /// <summary>Does something while the product makes a mistake.</summary>
    /// <returns>The promise that was broken, in words; null when all were kept.</returns>
    public static string? FaultOf(Mistake mistake, Action run)
    {
        Make(mistake);
        try
        {
            run();
            return null;
        }
        catch (BrokenPromiseException e)
        {
            return e.Message;
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return $"The code fails: {e}";
        }
        finally
        {
            Make(Mistake.None);
        }
    }

    /// <summary>SAME END: nodes that hear one leader become equal.</summary>
    public static void RequireSameEnd(World world)
    {
        var deadline = world.Time.Now + StuckAfter;
        while (Difference(world) is { } difference)
        {
            if (world.Time.Now >= deadline)
            {
                world.Oracle.Broken($"SAME END: after {StuckAfter.TotalSeconds} s without faults {difference}.");
            }

            var until = world.Time.Now + TimeSpan.FromMilliseconds(500);
            while (world.Time.Step(until))
            {
                // They come closer.
            }
        }
    }

    private static void Make(Mistake mistake)
    {
#if FAULT_POINTS
        Mistakes.Make(mistake);
#else
        Assert.Equal(Mistake.None, mistake);
#endif
    }

    private static void Run(World world, bool hasShortLog)
    {
        world.Options = world.Options with
        {
            WriteQuorum = world.Random.Next(1, 6),
            MaxDelayMs = world.Pick(0, 0, 300, 1000),
            Limits = world.Options.Limits with { OpenEntries = world.Pick(5, 60, 60) },
        };
        (world.Keys, world.ThinkTimeMaxMs, world.SyncMaxMs) = (world.Pick(1, 5, 30), world.Pick(40, 200, 1000), world.Pick(1, 5, 100));
        world.Network.Loss = world.Pick(0, 0, 0.01, 0.1);
        world.Network.Duplication = world.Pick(0, 0.01, 0.1);
        world.Network.DelayMaxMs = world.Pick(1, 10, 300);
        if (hasShortLog)
        {
            // Whoever was away needs a snapshot: one part, so that several come at once, or so many that faults come between them.
            var limits = world.Options.Limits with { LogBytes = 200, MessageBytes = world.Pick(30, 400, 1_500) };
            (world.Options, world.ReadMaxMs) = (world.Options with { Limits = limits }, world.Pick(20, 200));
        }

        world.Machines.ForEach(machine => machine.Format = world.Pick(0, Formats.Newest)); // An upgrade has begun.
        world.Machines.ForEach(machine => world.Time.After(TimeSpan.FromMilliseconds(world.Random.Next(2_000)), machine.Start));
        for (var client = 1; client <= world.Pick(1, 3, 8); client++)
        {
            new Client(world, client).Go();
        }

        var faults = new FaultSchedule(world);
        faults.Go();
        if (hasShortLog)
        {
            faults.AimAtSnapshots();
        }

        while (world.Time.Step(FaultsUntil))
        {
            // Faults, and the invariants that hold at every moment.
        }

        world.IsEnding = true;
        (world.Network.Loss, world.Network.Duplication, world.Network.DelayMaxMs) = (0, 0, 1);
        world.Machines.ForEach(machine => machine.Start());
        world.Network.Heal();
        world.Machines.ForEach(
            machine => machine.Do(replica => world.Machines.ForEach(other => replica.Raft.Pause(other.Name, isPaused: false))));
        RequireSameEnd(world);

        // What is only in memory does not count.
        world.Machines.ForEach(machine => machine.Upgrade());
        RequireSameEnd(world);
        if (world.Counts.Of("DiskRenewed") > 0)
        {
            world.Oracle.Broken("AVAILABLE: a disk was taken for an old copy, and lost its vote.");
        }
    }

    private static string? Difference(World world)
    {
        if (world.Machines.Find(machine => !machine.IsRunning) is { } down)
        {
            return $"{down.Name} is down";
        }

        if (world.Machines.Find(machine => machine.WaitingClients > 0) is { } silent)
        {
            return $"{silent.WaitingClients} clients wait for an answer of {silent.Name}";
        }

        var cores = world.Machines.ConvertAll(machine => machine.Replica!.Raft);
        var leader = cores.MaxBy(core => core.Term)!;
        if (leader.LeaderId is null || cores.Exists(core => core.LeaderId != leader.LeaderId))
        {
            return "they follow " + string.Join(", ", cores.Select(core =>
                $"{core.LeaderId ?? "nobody"} (log {core.Terms.LastTerm}/{core.LastIndex}, committed {core.CommitIndex}"
                + $"{(core.IsVoter ? "" : ", new disk")})"));
        }

        if (leader.LeaderId != leader.Settings?.PreferredLeader)
        {
            return $"{leader.LeaderId} leads, and {leader.Settings?.PreferredLeader} is preferred";
        }

        var applied = world.Machines.ConvertAll(machine => machine.Replica!.Status.AppliedIndex);
        if (applied.Exists(index => index != cores.Max(core => core.LastIndex)))
        {
            return $"the log ends at {string.Join(", ", cores.Select(core => core.LastIndex))}, "
                + $"and they have applied {string.Join(", ", applied)}";
        }

        string? elements = null;
        var expected = string.Join(' ', world.Oracle.StateAtEnd().Select(row => $"{row.Key}={row.Value.Value}@{row.Value.Version}"));
        foreach (var machine in world.Machines)
        {
            using var view = machine.Replica!.OpenAppliedView();
            var state = string.Join(' ', view.Rows().Select(row =>
                $"{Encoding.UTF8.GetString(row.Key.Span)}={Encoding.UTF8.GetString(row.Value.Span)}@{row.Version}"));
            if (state != expected)
            {
                return $"{machine.Name} holds {state} in place of {expected}";
            }

            var own = string.Join(' ', view.AllRows().Where(row => ElementRow.IsOne(row.Key.Span)).Select(row =>
                $"{Convert.ToHexString(row.Key.Span)}={Convert.ToHexString(row.Value.Span)}@{row.Version}"));
            if (own != (elements ??= own))
            {
                return $"{machine.Name} holds the elements {own} in place of {elements}";
            }

            var count = view.Rows().Where(row => row.Kind != ValueKind.String)
                .Sum(row => CollectionHead.Parser.ParseFrom(row.Value.Span).Count);
            if (count != view.AllRows().Count(row => ElementRow.IsOne(row.Key.Span)))
            {
                return $"{machine.Name} counts {count} elements, and holds {own}";
            }

            if (view.Rows().Any(row => row.ExpiresAtMs > 0 && row.ExpiresAtMs < machine.Replica!.NowMs - EndedKeptMs))
            {
                return $"{machine.Name} keeps values that have ended long ago: {state}";
            }
        }

        return null;
    }
}
