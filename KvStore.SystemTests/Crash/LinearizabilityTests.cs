using static KvStore.SystemTests.Crash.OperationKind;

namespace KvStore.SystemTests.Crash;

/// <summary>Checks that the <see cref="LinearizabilityChecker"/> accepts exactly the linearizable histories.</summary>
public sealed class LinearizabilityTests
{
    [Theory]
    [InlineData("a", 5, 7, true)]
    [InlineData("b", 5, 7, true)]
    [InlineData("pending", 8, 9, true)]
    [InlineData("a", 8, 9, false)] // A stale read.
    [InlineData(null, 8, 9, false)]
    [InlineData("pending", 2, 3, false)] // The write had not been invoked yet.
    public void A_read_must_return_a_value_that_was_current_while_it_ran(
        string? value, long invokedAt, long completedAt, bool isValid)
    {
        Operation[] history =
        [
            new("k", Write, "a", null, 1, 2),
            new("k", Write, "b", null, 3, 6),
            new("k", Write, "pending", null, 4, null),
            new("k", Read, value, null, invokedAt, completedAt),
        ];

        Assert.Equal(isValid, IsLinearizable(history));
    }

    [Theory]
    [InlineData("21", true)]
    [InlineData("42", false)]
    public void Any_number_of_pending_increments_may_have_taken_effect(string result, bool isValid)
    {
        var pending = Enumerable.Range(0, 40).Select(time => new Operation("k", Increment, null, null, time, null));

        Assert.Equal(isValid, IsLinearizable([.. pending, new("k", Increment, result, null, 50, 51)]));
    }

    [Theory]
    [InlineData("b", true)]
    [InlineData("a", false)]
    public void Two_compare_and_sets_cannot_both_replace_the_same_value(string secondExpects, bool isValid)
    {
        Operation[] history =
        [
            new("k", Write, "a", null, 1, 2),
            new("k", CompareAndSet, "b", "a", 3, 6),
            new("k", CompareAndSet, "c", secondExpects, 4, 8),
        ];

        Assert.Equal(isValid, IsLinearizable(history));
    }

    [Theory]
    [InlineData(5, true)]
    [InlineData(7, false)]
    public void A_key_cannot_be_alive_after_a_read_has_found_it_expired(long invokedAt, bool isValid)
    {
        Operation[] history =
        [
            new("k", Write, "alive", null, 1, 2),
            new("k", Write, "expired", null, 3, null),
            new("k", Read, "expired", null, 4, 6),
            new("k", Read, "alive", null, invokedAt, 8),
        ];

        Assert.Equal(isValid, IsLinearizable(history));
    }

    [Fact]
    public void A_compare_and_set_cannot_fail_on_the_expected_value() => Assert.False(IsLinearizable(
        [new("k", Write, "a", null, 1, 2), new("k", CompareAndSet, "b", "a", 3, 4, ConditionFailed: true)]));

    [Fact]
    public void An_increment_cannot_be_lost_or_applied_twice()
    {
        Operation[] increments =
        [
            new("k", Increment, "1", null, 1, 4),
            new("k", Increment, "2", null, 2, 3),
            new("k", Increment, null, null, 5, null),
        ];

        Assert.True(IsLinearizable([.. increments, new("k", Read, "2", null, 6, 7)]));
        Assert.True(IsLinearizable([.. increments, new("k", Read, "3", null, 6, 7)]));
        Assert.False(IsLinearizable([.. increments, new("k", Read, "4", null, 6, 7)]));
        Assert.False(IsLinearizable([.. increments, new("k", Increment, "2", null, 6, 7)]));
    }

    [Fact]
    public void A_long_history_with_pending_writes_can_be_checked()
    {
        var history = new List<Operation>();
        for (var i = 0; i < 3_000; i++)
        {
            var time = 10 * i;
            var isPending = i % 100 == 0;
            history.Add(new("k", Write, $"{i}", null, time, isPending ? null : time + 12));
            history.Add(new("k", Read, isPending ? $"{i - 1}" : $"{i}", null, time + 13, time + 14));
        }

        history[1] = history[1] with { Value = null };
        Assert.True(IsLinearizable(history));
        Assert.False(IsLinearizable([.. history, new("k", Read, "7", null, 100_000, 100_001)]));
    }

    private static bool IsLinearizable(IEnumerable<Operation> history) =>
        LinearizabilityChecker.FindViolation(history) is null;
}
