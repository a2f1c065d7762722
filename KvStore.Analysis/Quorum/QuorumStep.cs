using KvStore.Analysis.Common;

namespace KvStore.Analysis.Quorum;

/// <summary>One write as its client saw it.</summary>
/// <param name="SentAfterMs">When it was sent, since the first with this write quorum.</param>
/// <param name="LatencyMs">From then to its answer.</param>
/// <param name="Outcome"><c>success</c>, <c>unknown</c> or <c>rejected</c>.</param>
internal sealed record MeasuredWrite(double SentAfterMs, double LatencyMs, string Outcome)
{
    /// <summary>The outcome of a write that had its quorum.</summary>
    public const string Success = "success";
}

/// <summary>What was measured with one write quorum.</summary>
/// <param name="Writes">The writes, in the order of their answers.</param>
/// <param name="IdenticalAfterMs">
/// From the last answer until all replicas were identical; null when they did not become so.
/// </param>
internal sealed record QuorumStep(int WriteQuorum, IReadOnlyList<MeasuredWrite> Writes, double? IdenticalAfterMs)
{
    private const double StandardErrorsMax = 4;
    private const double WorkMsMax = 10;

    /// <summary>The latency of the successful writes.</summary>
    /// <exception cref="AnalysisException">There was none.</exception>
    public SampleStatistics Latency { get; } = Writes.Any(write => write.Outcome == MeasuredWrite.Success)
        ? SampleStatistics.Of(
            Writes.Where(write => write.Outcome == MeasuredWrite.Success).Select(write => write.LatencyMs))
        : throw new AnalysisException($"No write with W={WriteQuorum} succeeded.");

    /// <summary>
    /// Whether the mean agrees with the theory. Chance moves it both ways, by up to four standard errors. The store's
    /// own work, such as fsyncs, moves it upwards alone, by up to ten milliseconds.
    /// </summary>
    public bool Agrees(DelayTheory theory) => Latency.Mean - theory.MeanMs(WriteQuorum) is var above
        && above >= -StandardErrorsMax * Latency.StandardError
        && above <= (StandardErrorsMax * Latency.StandardError) + WorkMsMax;

    /// <summary>What is not as it must be, one sentence each.</summary>
    public IEnumerable<string> Faults(DelayTheory theory) => new[]
    {
        Agrees(theory) ? null
            : $"W={WriteQuorum}: the mean of {Latency.Mean:0.0} ms is too far from the theory's {theory.MeanMs(WriteQuorum):0.0} ms.",
        IdenticalAfterMs is not null ? null
            : $"W={WriteQuorum}: the replicas did not become identical. Compare the nodes' GET /state.",
    }.OfType<string>();
}
