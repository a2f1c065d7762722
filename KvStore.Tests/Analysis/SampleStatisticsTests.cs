using KvStore.Analysis.Common;

namespace KvStore.Tests.Analysis;

public class SampleStatisticsTests
{
    [Fact]
    public void Percentiles_of_1_to_100_equal_their_ranks()
    {
        var random = new Random(3);
        var shuffled = Enumerable.Range(1, 100).Select(value => (double)value).OrderBy(_ => random.Next());

        var statistics = SampleStatistics.Compute(shuffled);

        Assert.Equal((100, 50.5), (statistics.Count, statistics.Mean));
        Assert.Equal((50, 95, 99), (statistics.Median, statistics.P95, statistics.P99));
        Assert.Equal((1, 100), (statistics.Min, statistics.Max));
    }

    [Fact]
    public void The_standard_error_is_the_standard_deviation_over_the_square_root_of_the_count()
    {
        Assert.Equal(Math.Sqrt(32.0 / 7 / 8), SampleStatistics.Compute([2, 4, 4, 4, 5, 5, 7, 9]).StandardError, 12);
        Assert.Equal(double.NaN, SampleStatistics.Compute([7]).StandardError);
    }

    [Theory]
    [InlineData(1, 1)]
    [InlineData(25, 1)]
    [InlineData(26, 2)]
    [InlineData(75, 3)]
    [InlineData(100, 4)]
    public void Percentiles_use_the_nearest_rank(int percent, double expected) =>
        Assert.Equal(expected, SampleStatistics.Percentile([1, 2, 3, 4], percent));
}
