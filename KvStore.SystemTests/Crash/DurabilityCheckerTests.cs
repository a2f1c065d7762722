namespace KvStore.SystemTests.Crash;

/// <summary>Checks that the <see cref="DurabilityChecker"/> detects each kind of violation.</summary>
public sealed class DurabilityCheckerTests
{
    private static readonly RecordedWrite Committed = new("k", "committed", ObservedOutcome.Committed, 5, 1, 1, 2);
    private static readonly RecordedWrite Unknown = new("k", "unknown", ObservedOutcome.Unknown, null, null, 3, 4);
    private static readonly RecordedWrite Rejected = new("k", "rejected", ObservedOutcome.Rejected, null, null, 5, 6);
    private static readonly VisibleState Empty = new([], []);

    [Theory]
    [InlineData("committed", 5, true)]
    [InlineData("unknown", 6, true)]
    [InlineData("unknown", 4, false)]
    [InlineData("rejected", 6, false)]
    [InlineData("never written", 6, false)]
    [InlineData(null, 0, false)]
    public void The_final_value_must_be_consistent_with_the_responses(string? value, long version, bool isValid)
    {
        var state = value is null ? Empty : new VisibleState(new() { ["k"] = value }, new() { ["k"] = version });

        Assert.Equal(isValid, !DurabilityChecker.FindViolations([Committed, Unknown, Rejected], "", state).Any());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Only_a_key_with_a_short_TTL_may_be_missing(bool expiresSoon)
    {
        var violations = DurabilityChecker.FindViolations([Committed with { ExpiresSoon = expiresSoon }], "", Empty);

        Assert.Equal(expiresSoon, !violations.Any());
    }

    [Fact]
    public void A_later_write_with_an_earlier_version_is_a_violation()
    {
        var later = new RecordedWrite("other", "later", ObservedOutcome.Committed, 4, 1, 3, 4);
        var state = new VisibleState(
            new() { ["k"] = "committed", ["other"] = "later" }, new() { ["k"] = 5, ["other"] = 4 });

        Assert.Single(DurabilityChecker.FindViolations([Committed, later], "", state));
    }
}
