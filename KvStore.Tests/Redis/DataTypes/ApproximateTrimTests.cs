namespace KvStore.Tests.Redis;

/// <summary>Trimming a stream with <c>~</c>, whose result depends on the size of the entries.</summary>
public sealed class ApproximateTrimTests
{
    /// <summary>The size of each value, a number of <c>XADD</c>s with their options, and a last command.</summary>
    public static TheoryData<int, int, string, string> Cases { get; } = new()
    {
        { 30, 105, "MAXLEN ~ 10", "XLEN s → :105" },
        { 30, 230, "MAXLEN ~ 10", "XLEN s → :30" },
        { 100, 105, "MAXLEN ~ 10", "XLEN s → :33" },
        { 500, 105, "MAXLEN ~ 10", "XLEN s → :14" },
        { 1_000, 105, "MAXLEN ~ 10", "XLEN s → :13" },
        { 2_000, 105, "MAXLEN ~ 10", "XLEN s → :11" },
        { 5_000, 105, "MAXLEN ~ 10", "XLEN s → :10" },
        { 1_000, 105, "MAXLEN ~ 10 LIMIT 3", "XLEN s → :105" },
        { 1_300, 105, "MAXLEN ~ 10 LIMIT 3", "XLEN s → :12" },
        { 1_000, 29, "", "XTRIM s MAXLEN ~ 10 → :16" },
        { 1_000, 29, "", "XTRIM s MAXLEN ~ 10 LIMIT 7 → :4" },
        { 1_000, 29, "", "XTRIM s MAXLEN ~ 0 → :29" },
        { 1_000, 29, "", "XTRIM s MAXLEN ~ 0 LIMIT 28 → :28" },
        { 1_000, 29, "", "XTRIM s MINID ~ 12 → :8" },
        { 1_000, 29, "", "XTRIM s MAXLEN ~ 10 ACKED → :19" },
        { 1_000, 29, "", "XTRIM s MAXLEN ~ 10 LIMIT 19 DELREF → :16" },
        { 1_000, 29, "", "XTRIM s MAXLEN ~ 10 LIMIT 20 DELREF → :19" },
        { 5_000, 29, "", "XTRIM s MAXLEN ~ 10 LIMIT 1 → :1" },
        { 5_000, 29, "", "XTRIM s MINID ~ 12 → :11" },
        { 5_000, 29, "", "XTRIM s MINID ~ 12 LIMIT 9 → :9" },
        { 1, 250, "", "XTRIM s MINID ~ 6 LIMIT 100 DELREF → :5" },
    };

    [Theory]
    [MemberData(nameof(Cases))]
    public void A_trim_removes_as_many_entries_as_in_Redis(int valueBytes, int count, string options, string lastRow) =>
        CommandHarness.AssertReplies($"{valueBytes} bytes", CreateTable(valueBytes, count, options, lastRow));

    [Fact]
    public void Most_appends_of_small_entries_cost_no_more_than_below_the_threshold()
    {
        using var harness = new CommandHarness();
        var costlierCount = 0;
        for (var i = 1; i <= 100; i++)
        {
            harness.Run("XADD", "a", "MAXLEN", "~", "1000", $"{i}-0", "f", "v");
            var steps = harness.Steps;
            harness.Run("XADD", "b", "MAXLEN", "~", "10", $"{i}-0", "f", "v");
            costlierCount += harness.Steps > steps ? 1 : 0;
        }

        Assert.InRange(costlierCount, 1, 10);
    }

    [Fact]
    public void Appends_of_small_entries_trim_the_large_ones_before_them()
    {
        using var harness = new CommandHarness();
        for (var i = 1; i <= 20; i++)
        {
            harness.Run("XADD", "s", "MAXLEN", "~", "10", $"{i}-0", "f", new string('x', i <= 10 ? 5_000 : 1));
        }

        Assert.Equal(10, harness.Execute("XLEN", "s").Number);
    }

    /// <summary>Returns the <see cref="ReplyTable"/> for one of the <see cref="Cases"/>.</summary>
    internal static string CreateTable(int valueBytes, int count, string options, string lastRow) => string.Join(
        '\n',
        Enumerable.Range(1, count)
            .Select(i => $"{i}-0")
            .Select(id => $"XADD s {options} {id} f {new string('x', valueBytes)} → ${id.Length} {id}")
            .Append(lastRow));
}
