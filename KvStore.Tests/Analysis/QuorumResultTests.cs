using KvStore.Analysis.Common;
using KvStore.Analysis.Quorum;

namespace KvStore.Tests.Analysis;

/// <summary>Tests the criteria by which the quorum experiment passes or fails.</summary>
public class QuorumResultTests
{
    private static readonly DelayTheory Theory = new(5, 0, 1000); // With W = 3 the mean is 500 ms.

    [Theory]
    [InlineData(500, 5, true)]
    [InlineData(529, 5, true)] // Four standard errors, plus 9 ms of overhead.
    [InlineData(531, 5, false)]
    [InlineData(481, 5, true)]
    [InlineData(479, 5, false)] // Overhead cannot explain a mean that is too low.
    public void The_mean_may_deviate_by_four_standard_errors_plus_10_ms_of_overhead(
        double meanMs, double standardErrorMs, bool agrees)
    {
        // The standard error of two values is their distance from the mean.
        MeasuredWrite[] writes = [CreateWrite(meanMs - standardErrorMs), CreateWrite(meanMs + standardErrorMs)];
        var result = new QuorumResult(3, writes, ConvergenceMs: 1);

        Assert.Equal(agrees, result.AgreesWith(Theory));
        Assert.Equal(agrees ? 0 : 1, result.GetFailures(Theory).Count());
    }

    [Fact]
    public void Failed_writes_are_excluded_and_fewer_than_two_successes_fail_the_check()
    {
        MeasuredWrite[] failedWrites = [CreateWrite(5000, "unknown"), CreateWrite(1, "rejected")];
        var result = new QuorumResult(3, [CreateWrite(500), .. failedWrites], ConvergenceMs: 1);

        Assert.Equal(500, result.Latency.Mean);
        Assert.StartsWith("W=3: the mean", Assert.Single(result.GetFailures(Theory)), StringComparison.Ordinal);
        Assert.Throws<AnalysisException>(() => new QuorumResult(3, failedWrites, ConvergenceMs: 1));
    }

    [Fact]
    public void Replicas_that_do_not_converge_fail_the_check()
    {
        var result = new QuorumResult(3, [CreateWrite(495), CreateWrite(505)], ConvergenceMs: null);

        Assert.Contains("did not converge", Assert.Single(result.GetFailures(Theory)), StringComparison.Ordinal);
    }

    private static MeasuredWrite CreateWrite(double latencyMs, string outcome = MeasuredWrite.Success) =>
        new(SentAfterMs: 0, latencyMs, outcome);
}
