using KvStore.Client;

namespace KvStore.Tests.Client;

/// <summary>Points in time as people type them, and as other programs print them.</summary>
public sealed class TimeParserTests
{
    private static readonly DateTimeOffset Now = new(2026, 3, 1, 11, 0, 0, TimeSpan.Zero);

    [Theory]
    [InlineData("2026-03-01T09:30:00Z")]
    [InlineData("2026-03-01t09:30:00.25z", 250)]
    [InlineData("2026-03-01 11:30:00+02:00")]
    [InlineData("2026-03-01T04:30-0500")]
    [InlineData("2026-03-01 11:30:00 +0200")]
    [InlineData("2026-03-01 11:30:00.25+02", 250)]
    [InlineData("2026-03-01 15:00 +05:30")]
    [InlineData(" 2026-03-01  9:30 utc ")]
    [InlineData("2026-03-01 11:30 GMT+2")]
    [InlineData("2026-03-01T11:30:00,250000000+02:00", 250)]
    [InlineData("2026-03-01 11:30:00.25 +0200 EET", 250)]
    [InlineData("2026/03/01 09:30:00 UTC")]
    [InlineData("20260301T093000Z")]
    [InlineData("01 Mar 2026 09:30:00.250 UTC", 250)]
    [InlineData("Sun, 01 Mar 2026 09:30:00 GMT")]
    [InlineData("Sun Mar  1 09:30:00 UTC 2026")]
    [InlineData("Sun Mar  1 09:30:00 AM UTC 2026")]
    [InlineData("Sun Mar 1 11:30:00 2026 +0200")]
    [InlineData("1772357400")]
    [InlineData("@1772357400.25", 250)]
    [InlineData("1772357400250", 250)]
    [InlineData("90m")]
    [InlineData("1h30m")]
    [InlineData("1.5 hours ago")]
    [InlineData("-90m")]
    [InlineData("now-90m")]
    public void A_time_with_a_zone_a_Unix_time_and_a_duration_are_read(string text, int milliseconds = 0) =>
        Assert.Equal(new DateTimeOffset(2026, 3, 1, 9, 30, 0, milliseconds, default), TimeParser.Parse(text, Now));

    [Theory]
    [InlineData("2026-03-01T09:30:00", "has no time zone")]
    [InlineData("2026-03-01", "has no time zone")]
    [InlineData("2026-03-01 09:30 IST", "has the name of a time zone")]
    [InlineData("Sun Mar  1 09:30:00 CST 2026", "has the name of a time zone")]
    [InlineData("01/03/2026 09:30 UTC", "year, month, day")]
    [InlineData("09:30:00", "must be a time")]
    [InlineData("90", "must be a time")]
    [InlineData("2026030109", "must be a time")]
    [InlineData("2026-02-30T09:30:00Z", "must be a time")]
    [InlineData("2026-03-01T09:30:00+25:00", "must be a time")]
    [InlineData("0001-01-01T00:00+14:00", "must be a time")]
    [InlineData("999999d", "must be a time")]
    [InlineData("", "must be a time")]
    public void An_ambiguous_or_invalid_time_is_refused_with_its_cause(string text, string cause)
    {
        Assert.Null(TimeParser.Parse(text, Now));
        Assert.Contains(cause, TimeParser.DescribeProblem(text), StringComparison.Ordinal);
    }
}
