using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>The measurements of one target at one connection count, one per round.</summary>
internal sealed record BenchResult(string Name, List<Measurement> Rounds)
{
    /// <summary>Returns the median of a metric over the rounds.</summary>
    public double Median(Func<Measurement, double> metric) => SampleStatistics.Compute(Rounds.Select(metric)).Median;
}
