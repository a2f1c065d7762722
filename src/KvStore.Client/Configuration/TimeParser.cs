using System.Text.RegularExpressions;

namespace KvStore.Client;

/// <summary>
/// Parses a point in time as people type it and as logs print it: a date and time with a zone, a Unix time, or a
/// duration that stands for that long ago.
/// </summary>
/// <remarks>
/// A time without a zone is refused. A program often runs in a container whose zone differs from the operator's, and a
/// wrong guess would restore the data of hours earlier or later.
/// </remarks>
public static partial class TimeParser
{
    private static readonly string[] Clocks = ["H:mm:ss.FFFFFFF", "H:mm", "h:mm:ss tt", "h:mm tt"];

    // ISO 8601, Go's logs, Redis's log, RFC 2822, and what date and git print. None leaves the month in doubt.
    private static readonly string[] Formats =
    [
        "yyyy-M-d", "yyyyMMdd'T'HHmmss",
        .. from layout in (string[])
           [
               "yyyy-M-d'T'*", "yyyy-M-d *", "yyyy/M/d *", "d MMM yyyy *", "ddd, d MMM yyyy *", "ddd d MMM yyyy *",
               "ddd MMM d * yyyy", "ddd d MMM * yyyy",
           ]
           from clock in Clocks
           select layout.Replace("*", clock, StringComparison.Ordinal),
    ];

    /// <summary>Returns the time in UTC, or null if the text is invalid or ambiguous.</summary>
    /// <param name="text">Such as <c>2026-03-01 09:30:00 +0200</c>, <c>@1772350200</c> or <c>1h30m ago</c>.</param>
    /// <param name="now">The time from which a duration counts back.</param>
    public static DateTimeOffset? Parse(string text, DateTimeOffset now)
    {
        text = Normalize(text);
        if (text == "NOW")
        {
            return now;
        }

        if (UnixTimePattern().Match(text) is { Success: true, Groups: var groups })
        {
            return groups["ms"].Success
                ? DateTimeOffset.FromUnixTimeMilliseconds((long)ValueParser.ParseNumber(groups["ms"].Value)!)
                : DateTimeOffset.FromUnixTimeMilliseconds((long)(1000 * ValueParser.ParseNumber(groups["s"].Value))!);
        }

        if (ValueParser.ParseDuration(AgoPattern().Match(text).Groups["duration"].Value) is { } duration)
        {
            return duration <= now - DateTimeOffset.MinValue ? now - duration : null;
        }

        var zone = ZonePattern().Match(text);
        var sign = zone.Groups["sign"].Value == "-" ? -1 : 1;
        var offset = sign * new TimeSpan(GetNumber("hours"), GetNumber("minutes"), seconds: 0);
        return zone.Success && ParseLocal(text.Remove(zone.Index, zone.Length)) is { Year: > 1 and < 9999 } local
            ? new DateTimeOffset(local - offset, TimeSpan.Zero)
            : null;

        int GetNumber(string name) => (int)(ValueParser.ParseInteger(zone.Groups[name].Value) ?? 0);
    }

    /// <summary>Says why <see cref="Parse"/> has refused a text, in sentences that follow the option's name.</summary>
    public static string DescribeProblem(string text) => Normalize(text) switch
    {
        var normal when ParseLocal(normal) is not null =>
            $"'{text}' has no time zone. Append Z for UTC, or an offset such as +02:00.",
        var normal when ParseLocal(ZoneNamePattern().Replace(normal, "")) is not null =>
            $"'{text}' has the name of a time zone, which can be ambiguous. Use UTC, or an offset such as +02:00.",
        _ => "must be a time such as 2026-03-01T09:30:00Z (year, month, day, time and zone), or a duration such as "
            + $"1h30m, not '{text}'.",
    };

    private static string Normalize(string text) =>
        string.Join(' ', text.ToUpperInvariant().Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries));

    private static DateTime? ParseLocal(string text)
    {
        text = FractionPattern().Replace(text, ".$1");
        return DateTime.TryParseExact(text, Formats, CultureInfo.InvariantCulture, DateTimeStyles.None, out var time)
            ? time
            : null;
    }

    // Without the @, only from 2001 to 2033, so that a date such as 2026030109 does not pass for one.
    [GeneratedRegex(@"^(@(?<s>[0-9]{1,10}(\.[0-9]{1,9})?)|(?<s>1[0-9]{9}(\.[0-9]{1,9})?)|@?(?<ms>1[0-9]{12}))$")]
    private static partial Regex UnixTimePattern();

    // With a colon, 09:30:00 would be a time of day as well as a duration.
    [GeneratedRegex("^((NOW ?)?- ?)?(?<duration>[^:]+?)( AGO)?$")]
    private static partial Regex AgoPattern();

    // Go prints the zone's name after its offset, and date and git print the zone before the year.
    [GeneratedRegex(
        " ?((UTC|GMT)?(?<sign>[+-])(?<hours>0?[0-9]|1[0-4])(:?(?<minutes>[0-5][0-9]))?( [A-Z]{2,5})?|Z|UTC|GMT)"
        + "(?=( [0-9]{4})?$)")]
    private static partial Regex ZonePattern();

    [GeneratedRegex(" [A-Z][A-Z/_]+(?=( [0-9]{4})?$)")]
    private static partial Regex ZoneNamePattern();

    // .NET reads no comma there, and no more than seven digits.
    [GeneratedRegex("(?<=:[0-9]{2})[.,]([0-9]{1,7})[0-9]*")]
    private static partial Regex FractionPattern();
}
