namespace KvStore.Tests.Simulation;

/// <summary>The result of simulating one seed.</summary>
/// <param name="Failure">A description of the violated guarantee or unhandled exception; null on success.</param>
/// <param name="CommittedEntries">The number of entries that were committed.</param>
/// <param name="Duration">The simulated time.</param>
/// <param name="Faults">The faults that had an effect, in order.</param>
/// <param name="Counts">How often each kind of event occurred.</param>
/// <param name="Trace">The events in order; empty unless tracing was enabled.</param>
internal sealed record SimulationResult(
    string? Failure,
    long CommittedEntries,
    TimeSpan Duration,
    IReadOnlyList<InjectedFault> Faults,
    SimulationCounts Counts,
    IReadOnlyList<string> Trace)
{
    /// <summary>The longest time without a successful write in the liveness phase; null without that phase.</summary>
    public TimeSpan? LongestOutage { get; init; }
}
