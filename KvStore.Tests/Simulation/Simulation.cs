using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>What came of one seed.</summary>
/// <param name="Seed">The seed.</param>
/// <param name="Failure">The promise that was broken, in words; null when all were kept.</param>
/// <param name="CommittedEntries">How many entries were committed.</param>
/// <param name="Counts">How often what happened.</param>
/// <param name="Trace">What happened, when it was noted.</param>
internal sealed record SimulationResult(
    int Seed, string? Failure, long CommittedEntries, SimulationCounts Counts, IReadOnlyList<string> Trace);

/// <summary>Runs a cluster under faults, ends the faults, and requires that all is as promised.</summary>
internal static class Simulation
{
    private static readonly TimeSpan FaultsUntil = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan StuckAfter = TimeSpan.FromSeconds(90);
    private const long EndedKeptMs = 5_000;

    /// <summary>Runs one seed. The same seed does the same again.</summary>
    /// <param name="seed">The seed.</param>
    /// <param name="mistake">A mistake that the product is to make.</param>
    /// <param name="isTracing">Whether to note what happens.</param>
    public static SimulationResult Run(int seed, InjectedBug mistake = InjectedBug.None, bool isTracing = false)
    {
        var world = new World(seed, isTracing);
        var fault = CaptureFailure(mistake, () => Run(world, hasShortLog: seed % 5 == 0));
        return new SimulationResult(seed, fault, world.Oracle.CommitIndex, world.Counts, world.TraceLines);
    }

    /// <summary>Does something while the product makes a mistake.</summary>
    /// <returns>The promise that was broken, in words; null when all were kept.</returns>
    public static string? CaptureFailure(InjectedBug mistake, Action run)
    {
        Make(mistake);
        try
        {
            run();
            return null;
        }
        catch (GuaranteeViolationException e)
        {
            return e.Message;
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return $"The code fails: {e}";
        }
        finally
        {
            Make(InjectedBug.None);
        }
    }

    /// <summary>SAME END: nodes that hear one leader become equal.</summary>
    public static void AssertConvergence(World world)
    {
        var deadline = world.Time.Now + StuckAfter;
        while (Difference(world) is { } difference)
        {
            if (world.Time.Now >= deadline)
            {
                world.Oracle.Fail($"SAME END: after {StuckAfter.TotalSeconds} s without faults {difference}.");
            }

            var until = world.Time.Now + TimeSpan.FromMilliseconds(500);
            while (world.Time.Step(until))
            {
                // They come closer.
            }
        }
    }

    private static void Make(InjectedBug mistake)
    {
#if FAULT_POINTS
        BugInjection.Inject(mistake);
#else
        Assert.Equal(InjectedBug.None, mistake);
#endif
    }

    private static void Run(World world, bool hasShortLog)
    {
        world.Options = world.Options with
        {
            WriteQuorum = world.Random.Next(1, 6),
            MaxDelayMs = world.Pick(0, 0, 300, 1000),
            Limits = world.Options.Limits with { MaxPendingEntries = world.Pick(5, 60, 60) },
        };
        (world.KeyCount, world.MaxThinkTimeMs, world.MaxSyncMs) =
            (world.Pick(1, 5, 30), world.Pick(40, 200, 1000), world.Pick(1, 5, 100));
        world.Network.LossRate = world.Pick(0, 0, 0.01, 0.1);
        world.Network.DuplicationRate = world.Pick(0, 0.01, 0.1);
        world.Network.MaxDelayMs = world.Pick(1, 10, 300);
        if (hasShortLog)
        {
            // Whoever was away needs a snapshot: one part, so that several come at once, or so many that faults come
            // between them.
            var limits =
                world.Options.Limits with { RetainedLogBytes = 200, MaxMessageBytes = world.Pick(30, 400, 1_500) };
            (world.Options, world.MaxBackgroundWorkMs) = (world.Options with { Limits = limits }, world.Pick(20, 200));
        }

        // An upgrade has begun.
        world.Machines.ForEach(machine => machine.Format = world.Pick(0, FormatVersions.Latest));
        world.Machines.ForEach(machine =>
            world.Time.Schedule(TimeSpan.FromMilliseconds(world.Random.Next(2_000)), machine.Start));
        for (var client = 1; client <= world.Pick(1, 3, 8); client++)
        {
            new SimulatedClient(world, client).Start();
        }

        var faults = new FaultInjector(world);
        faults.Start();
        if (hasShortLog)
        {
            faults.TargetSnapshotTransfers();
        }

        while (world.Time.Step(FaultsUntil))
        {
            // Faults, and the invariants that hold at every moment.
        }

        world.IsStopping = true;
        world.Network.LossRate = 0;
        world.Network.DuplicationRate = 0;
        world.Network.MaxDelayMs = 1;
        world.Machines.ForEach(machine => machine.Start());
        world.Network.Heal();
        world.Machines.ForEach(
            machine => machine.Post(replica =>
                world.Machines.ForEach(other => replica.Raft.SetReplicationPaused(other.Name, isPaused: false))));
        AssertConvergence(world);

        // What is only in memory does not count.
        world.Machines.ForEach(machine => machine.Upgrade());
        AssertConvergence(world);
        if (world.Counts.Get("DiskRenewed") > 0)
        {
            world.Oracle.Fail("AVAILABLE: a disk was taken for an old copy, and lost its vote.");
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
        var expected = string.Join(
            ' ', world.Oracle.ExpectedState().Select(row => $"{row.Key}={row.Value.Value}@{row.Value.Version}"));
        foreach (var machine in world.Machines)
        {
            using var view = machine.Replica!.OpenAppliedView();
            var state = string.Join(' ', view.Rows().Select(row =>
                $"{Encoding.UTF8.GetString(row.Key.Span)}={Encoding.UTF8.GetString(row.Value.Span)}@{row.Index}"));
            if (state != expected)
            {
                return $"{machine.Name} holds {state} in place of {expected}";
            }

            var own = string.Join(' ', view.AllRows().Where(row => ElementRow.IsElementKey(row.Key.Span)).Select(row =>
                $"{Convert.ToHexString(row.Key.Span)}={Convert.ToHexString(row.Value.Span)}@{row.Index}"));
            if (own != (elements ??= own))
            {
                return $"{machine.Name} holds the elements {own} in place of {elements}";
            }

            var count = view.Rows().Where(row => row.Type != DataType.String)
                .Sum(row => CollectionMetadata.Parser.ParseFrom(row.Value.Span).Count);
            if (count != view.AllRows().Count(row => ElementRow.IsElementKey(row.Key.Span)))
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
