namespace KvStore.Analysis.Quorum;

/// <summary>
/// The theoretical write latency from the simulated lag alone: the W-th smallest of n independent delays, each uniform
/// between a minimum and a maximum. Scaled to [0, 1], this order statistic has a Beta(W, n + 1 − W) distribution
/// (H. A. David and H. N. Nagaraja, Order Statistics, 3rd ed., section 2.3).
/// </summary>
internal sealed record DelayTheory(int Followers, double MinDelayMs, double MaxDelayMs)
{
    private const int BisectionSteps = 60;

    /// <summary>Returns the mean latency: min + (max − min) · W / (n + 1).</summary>
    public double MeanMs(int writeQuorum) => MinDelayMs + ((MaxDelayMs - MinDelayMs) * writeQuorum / (Followers + 1));

    /// <summary>Returns a quantile of the latency, such as the median for a probability of 0.5.</summary>
    public double QuantileMs(int writeQuorum, double probability)
    {
        var low = 0.0;
        var high = 1.0;
        for (var step = 0; step < BisectionSteps; step++)
        {
            var middle = (low + high) / 2;
            if (CumulativeProbability(writeQuorum, middle) < probability)
            {
                low = middle;
            }
            else
            {
                high = middle;
            }
        }

        return MinDelayMs + ((MaxDelayMs - MinDelayMs) * low);
    }

    private static double BinomialCoefficient(int n, int k) =>
        Enumerable.Range(1, k).Aggregate(1.0, (product, i) => product * (n - k + i) / i);

    // The W-th smallest scaled delay is below x if at least W of the n delays are, and each is with probability x.
    private double CumulativeProbability(int writeQuorum, double x) =>
        Enumerable.Range(writeQuorum, Followers - writeQuorum + 1)
            .Sum(k => BinomialCoefficient(Followers, k) * Math.Pow(x, k) * Math.Pow(1 - x, Followers - k));
}
