using KvStore.Tests.Integration;

namespace KvStore.SystemTests.Crash;

/// <summary>The check that the rounds rely on finds each kind of fault.</summary>
public sealed class DurabilityCheckerTests
{
    private static readonly RecordedWrite Committed = new("k", "committed", ObservedOutcome.Committed, 5, 1, 1, 2);
    private static readonly RecordedWrite Open = new("k", "open", ObservedOutcome.Unknown, null, null, 3, 4);
    private static readonly RecordedWrite Nowhere = new("k", "nowhere", ObservedOutcome.Rejected, null, null, 5, 6);

    [Theory]
    [InlineData("committed", 5, true)]
    [InlineData("open", 6, true)]
    [InlineData("open", 4, false)]
    [InlineData("nowhere", 6, false)]
    [InlineData("never written", 6, false)]
    [InlineData(null, 0, false)]
    public void What_is_there_in_the_end_must_follow_from_the_answers(string? value, long version, bool isRight)
    {
        var state = value is null
            ? new StateResponse([], [])
            : new StateResponse(new() { ["k"] = value }, new() { ["k"] = version });

        Assert.Equal(isRight, !DurabilityChecker.FindViolations([Committed, Open, Nowhere], "", state).Any());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Only_a_short_value_may_be_missing(bool isShort) =>
        Assert.Equal(
            isShort,
            !DurabilityChecker.FindViolations([Committed with { ExpiresSoon = isShort }], "", new StateResponse([], []))
                .Any());

    [Fact]
    public void A_later_write_with_an_earlier_version_is_found()
    {
        var later = new RecordedWrite("other", "later", ObservedOutcome.Committed, 4, 1, 3, 4);
        var state =
            new StateResponse(new() { ["k"] = "committed", ["other"] = "later" }, new() { ["k"] = 5, ["other"] = 4 });

        Assert.Single(DurabilityChecker.FindViolations([Committed, later], "", state));
    }
}
