namespace KvStore.Analysis.Quorum;

/// <summary>
/// What the simulated lag alone makes of a write's latency: the W-th smallest of n independent delays, uniform between
/// a minimum and a maximum. Scaled to 0..1 it has a Beta(W, n + 1 − W) distribution (H. A. David, H. N. Nagaraja, Order
/// Statistics, 3rd ed., section 2.3).
/// </summary>
internal sealed record DelayTheory(int Followers, double MinDelayMs, double MaxDelayMs)
{
    private const int BisectionSteps = 60;

    /// <summary>The mean, in milliseconds: min + (max − min) · W / (n + 1).</summary>
    public double MeanMs(int writeQuorum) => MinDelayMs + ((MaxDelayMs - MinDelayMs) * writeQuorum / (Followers + 1));

    /// <summary>What a share of the writes, between 0 and 1, does not exceed, in milliseconds.</summary>
    public double PercentileMs(int writeQuorum, double share)
    {
        var low = 0.0;
        var high = 1.0;
        for (var step = 0; step < BisectionSteps; step++)
        {
            var middle = (low + high) / 2;
            (low, high) = Below(writeQuorum, middle) < share ? (middle, high) : (low, middle);
        }

        return MinDelayMs + ((MaxDelayMs - MinDelayMs) * low);
    }

    // The W-th smallest is below x when at least W of n are, each with probability x.
    private double Below(int writeQuorum, double x) => Enumerable.Range(writeQuorum, Followers - writeQuorum + 1)
        .Sum(i => Choose(Followers, i) * Math.Pow(x, i) * Math.Pow(1 - x, Followers - i));

    private static double Choose(int n, int k) =>
        Enumerable.Range(1, k).Aggregate(1.0, (product, i) => product * (n - k + i) / i);
}
