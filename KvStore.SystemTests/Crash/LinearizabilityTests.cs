namespace KvStore.SystemTests.Crash;

/// <summary>The check finds what no order can explain, and nothing else.</summary>
public sealed class LinearizabilityTests
{
    private static readonly Operation[] Writes =
    [
        new("k", OperationKind.Write, "a", null, 1, 2),
        new("k", OperationKind.Write, "b", null, 3, 6),
        new("k", OperationKind.Write, "open", null, 4, null),
    ];

    [Theory]
    [InlineData("a", 5, 7, true)]
    [InlineData("b", 5, 7, true)]
    [InlineData("open", 8, 9, true)]
    [InlineData("a", 8, 9, false)] // A stale read.
    [InlineData(null, 8, 9, false)]
    [InlineData("open", 2, 3, false)] // Nobody had written it.
    public void A_read_shows_what_may_have_been_there(string? value, long begunAt, long endedAt, bool isRight) =>
        Assert.Equal(
            isRight,
            LinearizabilityChecker.FindViolation(
                [.. Writes, new("k", OperationKind.Read, value, null, begunAt, endedAt)]) is null);

    [Theory]
    [InlineData("21", true)]
    [InlineData("42", false)]
    public void Of_many_increments_that_nobody_knows_of_any_may_have_happened(string counted, bool isRight) =>
        Assert.Equal(
            isRight,
            LinearizabilityChecker.FindViolation(
            [
                .. Enumerable.Range(0, 40)
                    .Select(at => new Operation("k", OperationKind.Increment, null, null, at, null)),
                new("k", OperationKind.Increment, counted, null, 50, 51),
            ]) is null);

    [Theory]
    [InlineData("a", "b", true)]
    [InlineData("b", "a", true)]
    [InlineData("a", "a", false)]
    public void Of_two_that_replace_the_same_value_one_may_succeed(string expected, string then, bool isRight) =>
        Assert.Equal(
            isRight,
            LinearizabilityChecker.FindViolation(
            [
                new("k", OperationKind.Write, expected, null, 1, 2),
                new("k", OperationKind.CompareAndSet, then == expected ? "c" : then, expected, 3, 6),
                new("k", OperationKind.CompareAndSet, "d", then, 4, 8),
            ]) is null);

    [Fact]
    public void A_condition_fails_only_on_another_value() => Assert.NotNull(LinearizabilityChecker.FindViolation(
        [
            new("k", OperationKind.Write, "a", null, 1, 2),
            new("k", OperationKind.CompareAndSet, "b", "a", 3, 4, ConditionFailed: true)
        ]));

    [Fact]
    public void No_count_is_lost_and_none_is_made_twice()
    {
        Operation[] counts =
        [
            new("k", OperationKind.Increment, "1", null, 1, 4),
            new("k", OperationKind.Increment, "2", null, 2, 3),
            new("k", OperationKind.Increment, null, null, 5, null)
        ];

        Assert.Null(LinearizabilityChecker.FindViolation([.. counts, new("k", OperationKind.Read, "2", null, 6, 7)]));
        Assert.Null(LinearizabilityChecker.FindViolation([.. counts, new("k", OperationKind.Read, "3", null, 6, 7)]));
        Assert.NotNull(
            LinearizabilityChecker.FindViolation([.. counts, new("k", OperationKind.Read, "4", null, 6, 7)]));
        Assert.NotNull(
            LinearizabilityChecker.FindViolation([.. counts, new("k", OperationKind.Increment, "2", null, 6, 7)]));
    }

    [Fact]
    public void A_long_history_with_open_writes_is_checked_too()
    {
        var history = new List<Operation>();
        for (var i = 0; i < 3_000; i++)
        {
            var at = 10 * i;
            history.Add(new("k", OperationKind.Write, $"{i}", null, at, i % 100 == 0 ? null : at + 12));
            history.Add(new("k", OperationKind.Read, i % 100 == 0 ? $"{i - 1}" : $"{i}", null, at + 13, at + 14));
        }

        history[1] = history[1] with { Value = null };
        Assert.Null(LinearizabilityChecker.FindViolation(history));
        Assert.NotNull(LinearizabilityChecker.FindViolation(
            [.. history, new("k", OperationKind.Read, "7", null, 100_000, 100_001)]));
    }
}
