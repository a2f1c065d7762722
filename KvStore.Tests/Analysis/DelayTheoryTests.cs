using KvStore.Analysis.Common;
using KvStore.Analysis.Quorum;

namespace KvStore.Tests.Analysis;

/// <summary>Checks the order-statistic formulas against a Monte Carlo simulation.</summary>
public class DelayTheoryTests
{
    private const int SampleCount = 100_000;

    [Theory]
    [InlineData(1, 5, 0, 1000)]
    [InlineData(3, 5, 0, 1000)]
    [InlineData(5, 5, 0, 1000)]
    [InlineData(2, 3, 200, 300)]
    [InlineData(1, 1, 50, 150)]
    public void The_mean_and_quantiles_match_simulated_latencies(int quorum, int followers, int minMs, int maxMs)
    {
        var random = new Random(20);
        var delays = new double[followers];
        var simulated = SampleStatistics.Compute(Enumerable.Range(0, SampleCount).Select(_ => SimulateLatency()));
        var theory = new DelayTheory(followers, minMs, maxMs);
        var tolerance = (maxMs - minMs) * 0.006; // More than six standard errors of the mean.

        Assert.Equal(simulated.Mean, theory.MeanMs(quorum), tolerance);
        Assert.Equal(simulated.Median, theory.QuantileMs(quorum, 0.5), tolerance);
        Assert.Equal(simulated.P95, theory.QuantileMs(quorum, 0.95), tolerance);

        double SimulateLatency()
        {
            for (var i = 0; i < delays.Length; i++)
            {
                delays[i] = minMs + (random.NextDouble() * (maxMs - minMs));
            }

            Array.Sort(delays);
            return delays[quorum - 1];
        }
    }

    [Fact]
    public void A_constant_delay_gives_a_constant_latency()
    {
        var theory = new DelayTheory(5, 30, 30);

        Assert.Equal(30, theory.MeanMs(4));
        Assert.Equal(30, theory.QuantileMs(4, 0.95));
    }
}
