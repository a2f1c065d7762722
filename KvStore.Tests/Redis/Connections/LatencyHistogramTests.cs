using KvStore.Node.Redis;

namespace KvStore.Tests.Redis;

/// <summary>Tests the buckets behind <c>INFO latencystats</c> and <c>LATENCY HISTOGRAM</c>.</summary>
public sealed class LatencyHistogramTests
{
    [Fact]
    public void A_duration_is_overstated_by_at_most_an_eighth()
    {
        for (var microseconds = 0L; microseconds < 1 << 30; microseconds += 1 + (microseconds / 50))
        {
            Assert.InRange(
                Create(microseconds).GetPercentile(50), microseconds + 1, microseconds + 1 + (microseconds / 8));
        }

        Assert.Equal(1 << 30, Create(long.MaxValue).GetPercentile(50));
    }

    [Fact]
    public void Percentiles_and_cumulative_counts_follow_the_distribution()
    {
        var histogram = Create([.. Enumerable.Repeat(2L, 98), 99, 1_000]);

        Assert.Equal([3L, 104, 1_024], ((double[])[50, 99, 99.9]).Select(histogram.GetPercentile));
        Assert.Equal([(4L, 98L), (128, 99), (1_024, 100)], histogram.GetCumulativeCounts());
    }

    private static LatencyHistogram Create(params long[] durations)
    {
        var counts = new long[LatencyHistogram.BucketCount];
        Array.ForEach(durations, microseconds => counts[LatencyHistogram.GetBucket(microseconds)]++);
        return new LatencyHistogram(counts);
    }
}
