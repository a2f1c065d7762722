namespace KvStore.Analysis.Common;

/// <summary>What a sample says of the distribution that it comes from.</summary>
/// <param name="StandardError">
/// That of the mean: the standard deviation over √n. Not a number for a single value.
/// </param>
internal sealed record SampleStatistics(
    int Count, double Mean, double StandardError, double Median, double P95, double P99, double Min, double Max)
{
    /// <summary>Summarizes one value or more.</summary>
    public static SampleStatistics Of(IEnumerable<double> values)
    {
        double[] sorted = [.. values.Order()];
        var n = sorted.Length;
        var mean = sorted.Average();
        var variance = sorted.Sum(value => (value - mean) * (value - mean)) / (n - 1);
        return new(
            n, mean, StandardError: Math.Sqrt(variance / n),
            Percentile(sorted, 50), Percentile(sorted, 95), Percentile(sorted, 99), sorted[0], sorted[^1]);
    }

    /// <summary>
    /// The nearest-rank percentile: the smallest value that at least so many in a hundred do not exceed.
    /// </summary>
    public static double Percentile(IReadOnlyList<double> sorted, int percent) =>
        sorted[(int)((((long)sorted.Count * percent) + 99) / 100) - 1];
}
