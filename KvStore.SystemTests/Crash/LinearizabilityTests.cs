namespace KvStore.SystemTests.Crash;

/// <summary>The check finds what no order can explain, and nothing else.</summary>
public sealed class LinearizabilityTests
{
    private static readonly Operation[] Writes =
    [
        new("k", Act.Write, "a", null, 1, 2),
        new("k", Act.Write, "b", null, 3, 6),
        new("k", Act.Write, "open", null, 4, null),
    ];

    [Theory]
    [InlineData("a", 5, 7, true)]
    [InlineData("b", 5, 7, true)]
    [InlineData("open", 8, 9, true)]
    [InlineData("a", 8, 9, false)] // A stale read.
    [InlineData(null, 8, 9, false)]
    [InlineData("open", 2, 3, false)] // Nobody had written it.
    public void A_read_shows_what_may_have_been_there(string? value, long begunAt, long endedAt, bool isRight) =>
        Assert.Equal(isRight, Linearizability.FaultOf([.. Writes, new("k", Act.Read, value, null, begunAt, endedAt)]) is null);

    [Theory]
    [InlineData("21", true)]
    [InlineData("42", false)]
    public void Of_many_increments_that_nobody_knows_of_any_may_have_happened(string counted, bool isRight) => Assert.Equal(
        isRight,
        Linearizability.FaultOf(
        [
            .. Enumerable.Range(0, 40).Select(at => new Operation("k", Act.Count, null, null, at, null)),
            new("k", Act.Count, counted, null, 50, 51),
        ]) is null);

    [Theory]
    [InlineData("a", "b", true)]
    [InlineData("b", "a", true)]
    [InlineData("a", "a", false)]
    public void Of_two_that_replace_the_same_value_one_may_succeed(string expected, string then, bool isRight) => Assert.Equal(
        isRight,
        Linearizability.FaultOf(
        [
            new("k", Act.Write, expected, null, 1, 2),
            new("k", Act.Replace, then == expected ? "c" : then, expected, 3, 6),
            new("k", Act.Replace, "d", then, 4, 8),
        ]) is null);

    [Fact]
    public void A_condition_fails_only_on_another_value() => Assert.NotNull(Linearizability.FaultOf(
        [new("k", Act.Write, "a", null, 1, 2), new("k", Act.Replace, "b", "a", 3, 4, IsRefused: true)]));

    [Fact]
    public void No_count_is_lost_and_none_is_made_twice()
    {
        Operation[] counts = [new("k", Act.Count, "1", null, 1, 4), new("k", Act.Count, "2", null, 2, 3), new("k", Act.Count, null, null, 5, null)];

        Assert.Null(Linearizability.FaultOf([.. counts, new("k", Act.Read, "2", null, 6, 7)]));
        Assert.Null(Linearizability.FaultOf([.. counts, new("k", Act.Read, "3", null, 6, 7)]));
        Assert.NotNull(Linearizability.FaultOf([.. counts, new("k", Act.Read, "4", null, 6, 7)]));
        Assert.NotNull(Linearizability.FaultOf([.. counts, new("k", Act.Count, "2", null, 6, 7)]));
    }

    [Fact]
    public void A_long_history_with_open_writes_is_checked_too()
    {
        var history = new List<Operation>();
        for (var i = 0; i < 3_000; i++)
        {
            var at = 10 * i;
            history.Add(new("k", Act.Write, $"{i}", null, at, i % 100 == 0 ? null : at + 12));
            history.Add(new("k", Act.Read, i % 100 == 0 ? $"{i - 1}" : $"{i}", null, at + 13, at + 14));
        }

        history[1] = history[1] with { Value = null };
        Assert.Null(Linearizability.FaultOf(history));
        Assert.NotNull(Linearizability.FaultOf([.. history, new("k", Act.Read, "7", null, 100_000, 100_001)]));
    }
}
