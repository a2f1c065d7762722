using KvStore.Analysis.Common;
using KvStore.Analysis.Quorum;

namespace KvStore.Tests.Analysis;

/// <summary>Which runs are as they must be.</summary>
public class QuorumStepTests
{
    private static readonly DelayTheory Theory = new(5, 0, 1000); // With W = 3 the mean is 500 ms.

    [Theory]
    [InlineData(500, 5, true)]
    [InlineData(529, 5, true)] // Four errors and nine milliseconds of work.
    [InlineData(531, 5, false)]
    [InlineData(481, 5, true)]
    [InlineData(479, 5, false)] // Work makes no write faster.
    public void A_mean_may_be_off_by_four_standard_errors_and_above_by_ten_milliseconds_more(
        double mean, double error, bool agrees)
    {
        // Two values at that distance have that standard error.
        var step = new QuorumStep(3, [Write(mean - error), Write(mean + error)], IdenticalAfterMs: 1);

        Assert.Equal(agrees, step.Agrees(Theory));
        Assert.Equal(agrees ? 0 : 1, step.Faults(Theory).Count());
    }

    [Fact]
    public void Writes_that_failed_count_for_nothing_and_too_few_agree_with_nothing()
    {
        var step = new QuorumStep(3, [Write(500), Write(5000, "unknown"), Write(1, "rejected")], IdenticalAfterMs: 1);

        Assert.Equal(500, step.Latency.Mean);
        Assert.StartsWith("W=3: the mean", Assert.Single(step.Faults(Theory)), StringComparison.Ordinal);
        Assert.Throws<AnalysisException>(() => new QuorumStep(3, [Write(5000, "unknown")], IdenticalAfterMs: 1));
    }

    [Fact]
    public void Replicas_that_did_not_become_identical_are_a_fault()
    {
        var step = new QuorumStep(3, [Write(495), Write(505)], IdenticalAfterMs: null);

        Assert.Contains("identical", Assert.Single(step.Faults(Theory)), StringComparison.Ordinal);
    }

    private static MeasuredWrite Write(double latencyMs, string outcome = MeasuredWrite.Success) =>
        new(0, latencyMs, outcome);
}
