namespace KvStore.Analysis.Common;

/// <summary>Summary statistics of a sample.</summary>
/// <param name="StandardError">
/// The standard error of the mean: the sample standard deviation divided by √n. NaN for a single value.
/// </param>
public sealed record SampleStatistics(
    int Count, double Mean, double StandardError, double Median, double P95, double P99, double Min, double Max)
{
    /// <summary>Computes the statistics of one or more values.</summary>
    public static SampleStatistics Compute(IEnumerable<double> values)
    {
        double[] sorted = [.. values.Order()];
        var count = sorted.Length;
        var mean = sorted.Average();
        var variance = sorted.Sum(value => (value - mean) * (value - mean)) / (count - 1);
        return new SampleStatistics(
            count,
            mean,
            StandardError: Math.Sqrt(variance / count),
            Median: Percentile(sorted, 50),
            P95: Percentile(sorted, 95),
            P99: Percentile(sorted, 99),
            Min: sorted[0],
            Max: sorted[^1]);
    }

    /// <summary>Formats the median and the range of some values, as in <c>1.20 (1.10 to 1.45)</c>.</summary>
    public static string FormatRange(IEnumerable<double> values)
    {
        var statistics = Compute(values);
        return $"{statistics.Median:0.00} ({statistics.Min:0.00} to {statistics.Max:0.00})";
    }

    /// <summary>
    /// Returns the nearest-rank percentile: the smallest value that is greater than or equal to at least
    /// <paramref name="percent"/> percent of the values.
    /// </summary>
    public static double Percentile(IReadOnlyList<double> sorted, int percent)
    {
        var rank = (((long)sorted.Count * percent) + 99) / 100;
        return sorted[(int)rank - 1];
    }
}
