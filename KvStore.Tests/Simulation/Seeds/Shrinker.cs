namespace KvStore.Tests.Simulation;

/// <summary>
/// Removes faults from a failing plan for as long as it still violates the same guarantee, by delta debugging (Zeller
/// and Hildebrandt, 2002).
/// </summary>
/// <remarks>
/// The remaining faults keep their times and choices, but every later latency and timeout changes. A failure that
/// depends on those can disappear although the removed fault was irrelevant, so other timings are tried as well.
/// </remarks>
internal sealed class Shrinker(SimulationPlan plan, SimulationResult result, InjectedBug bug)
{
    private const int MaxRuns = 300;
    private const int TimingCount = 4;

    private int _runCount;

    /// <summary>Returns the smallest failing plan that was found, and its result.</summary>
    public (SimulationPlan Plan, SimulationResult Result) Shrink()
    {
        // Faults that had no effect, or were due after the failure, go first.
        TryKeep([.. result.Faults.Select(fault => fault.Planned)], plan.Timing);
        for (var chunkSize = plan.Schedule.Count; chunkSize > 1; chunkSize = (chunkSize + 1) / 2)
        {
            RemoveChunks(chunkSize, timingCount: chunkSize > 4 ? 2 : 1);
        }

        while (RemoveChunks(chunkSize: 1, timingCount: 1) || RemoveChunks(chunkSize: 1, TimingCount))
        {
            // Without one fault, another may no longer be needed.
        }

        return (plan, result);
    }

    // A violation starts with the name of its guarantee.
    private static string? GetGuarantee(SimulationResult result) => result.Failure?.Split(':')[0];

    // Returns whether any fault was removed.
    private bool RemoveChunks(int chunkSize, int timingCount)
    {
        var countBefore = plan.Schedule.Count;
        foreach (var chunk in plan.Schedule.Chunk(chunkSize).Reverse())
        {
            var remaining = plan.Schedule.Except(chunk).ToList();
            _ = Enumerable.Range(plan.Timing, timingCount).Any(timing => TryKeep(remaining, timing));
        }

        return plan.Schedule.Count < countBefore;
    }

    private bool TryKeep(List<PlannedFault> schedule, int timing)
    {
        if (_runCount == MaxRuns)
        {
            return false;
        }

        _runCount++;
        var candidate = plan with { Schedule = schedule, Timing = timing };
        var candidateResult = Simulation.Run(candidate, bug);
        if (GetGuarantee(candidateResult) != GetGuarantee(result))
        {
            return false;
        }

        plan = candidate;
        result = candidateResult;
        return true;
    }
}
