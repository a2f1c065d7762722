using KvStore.Analysis.Common;

namespace KvStore.Tests.Analysis;

/// <summary>Statistics of samples whose statistics are known.</summary>
public class SampleStatisticsTests
{
    [Fact]
    public void Percentiles_of_one_to_a_hundred_are_the_ranks_themselves()
    {
        var random = new Random(3);
        var summary =
            SampleStatistics.Of(Enumerable.Range(1, 100).Select(value => (double)value).OrderBy(_ => random.Next()));

        Assert.Equal((100, 50.5, 50, 95), (summary.Count, summary.Mean, summary.Median, summary.P95));
        Assert.Equal((99, 1, 100), (summary.P99, summary.Min, summary.Max));
    }

    [Fact]
    public void The_standard_error_is_the_deviation_over_the_root_of_the_count()
    {
        Assert.Equal(Math.Sqrt(32.0 / 7 / 8), SampleStatistics.Of([2, 4, 4, 4, 5, 5, 7, 9]).StandardError, 12);
        Assert.Equal(double.NaN, SampleStatistics.Of([7]).StandardError);
    }

    [Theory]
    [InlineData(1, 1)]
    [InlineData(25, 1)]
    [InlineData(26, 2)]
    [InlineData(75, 3)]
    [InlineData(100, 4)]
    public void A_percentile_is_the_smallest_value_that_the_share_does_not_exceed(int percent, double expected) =>
        Assert.Equal(expected, SampleStatistics.Percentile([1, 2, 3, 4], percent));
}
