using System.Text.RegularExpressions;

namespace KvStore.Client;

/// <summary>
/// Parses the values of settings and arguments as people write them for Redis, Docker, Kubernetes and .NET. Letters can
/// have any case. Each method returns null for a text that is invalid or ambiguous.
/// </summary>
public static partial class ValueParser
{
    // Without a thousands separator, because 1,500 means 1.5 in much of the world. Helm writes a million as 1e+06.
    private const NumberStyles Number = NumberStyles.Float;

    /// <summary>Parses <c>true</c>, <c>yes</c>, <c>on</c> or <c>1</c>, or one of their opposites.</summary>
    public static bool? ParseSwitch(string text) => text.Trim().ToLowerInvariant() switch
    {
        "true" or "yes" or "y" or "on" or "1" => true,
        "false" or "no" or "n" or "off" or "0" => false,
        _ => null,
    };

    /// <summary>Parses a number such as <c>5</c>, <c>0.25</c> or <c>1e+06</c>.</summary>
    public static decimal? ParseNumber(string text) =>
        decimal.TryParse(text, Number, CultureInfo.InvariantCulture, out var number) ? number : null;

    /// <summary>Parses a number without a fraction.</summary>
    public static long? ParseInteger(string text) =>
        ParseNumber(text) is { } number and >= long.MinValue and <= long.MaxValue && decimal.IsInteger(number)
            ? (long)number
            : null;

    /// <summary>
    /// Parses a size such as <c>64mb</c>, <c>1.5 GiB</c> or <c>1Gi</c>. As in Redis and Kubernetes, <c>1g</c> is 10⁹
    /// bytes. As in Redis, <c>1gb</c> is 2³⁰.
    /// </summary>
    /// <param name="text">The size.</param>
    /// <param name="unitBytes">The unit of a number without one.</param>
    /// <returns>The number of bytes, rounded up.</returns>
    public static long? ParseSize(string text, long unitBytes = 1)
    {
        var match = SizePattern().Match(text.Trim().ToLowerInvariant());
        var (prefix, suffix) = (match.Groups["prefix"].Value, match.Groups["suffix"].Value);
        var unit = prefix != "" ? Math.Pow(suffix == "" ? 1000 : 1024, 1 + "kmgt".IndexOf(prefix[0]))
            : suffix != "" ? 1
            : unitBytes;
        return Multiply(match.Groups["number"].Value, (long)unit);
    }

    /// <summary>Parses a duration such as <c>500ms</c>, <c>1h30m</c>, <c>2 days</c> or <c>00:05:00</c>.</summary>
    /// <param name="text">The duration.</param>
    /// <param name="unit">The unit of a number without one; null if it must have one.</param>
    public static TimeSpan? ParseDuration(string text, TimeSpan? unit = null)
    {
        // With fewer than three parts, 1:30 could be minutes or hours.
        string[] clockFormats = [@"h\:mm\:ss", @"h\:mm\:ss\.FFFFFFF", @"d\.hh\:mm\:ss"];
        text = text.Trim().ToLowerInvariant();
        if (TimeSpan.TryParseExact(text, clockFormats, CultureInfo.InvariantCulture, out var clock))
        {
            return clock;
        }

        var groups = DurationPattern().Match(text).Groups;
        var parts = groups["number"].Captures
            .Zip(groups["unit"].Captures, (number, name) => Multiply(number.Value, GetTicks(name.Value)))
            .DefaultIfEmpty(Multiply(text, unit?.Ticks))
            .ToList();
        return !parts.Contains(null) && parts.Sum(part => (decimal)part!) is var ticks and <= long.MaxValue
            ? new TimeSpan((long)ticks)
            : null;
    }

    /// <summary>Returns the one of some names that a text spells, with <c>-</c> and <c>_</c> alike.</summary>
    public static string? ParseName(string text, params IEnumerable<string> names) => names.FirstOrDefault(name =>
        name.Replace('_', '-').Equals(text.Trim().Replace('_', '-'), StringComparison.OrdinalIgnoreCase));

    /// <summary>Replaces a leading <c>~</c> with the home directory, which no shell does after <c>NAME=</c>.</summary>
    /// <returns>Null if the path starts with something else that only a shell expands, such as <c>$HOME</c>.</returns>
    public static string? ParsePath(string text) => text switch
    {
        ['~'] or ['~', '/' or '\\', ..] =>
            Environment.GetFolderPath(Environment.SpecialFolder.UserProfile) is [_, ..] home ? home + text[1..] : null,
        ['~' or '$' or '%', ..] => null,
        _ => text,
    };

    private static long? Multiply(string number, long? unit) =>
        ParseNumber(number) is { } value and >= 0 && value <= long.MaxValue / unit
            ? (long)Math.Ceiling(value * unit!.Value)
            : null;

    private static long? GetTicks(string unit) => unit switch
    {
        "ms" or "msec" or "millisecond" or "milliseconds" => TimeSpan.TicksPerMillisecond,
        "s" or "sec" or "secs" or "second" or "seconds" => TimeSpan.TicksPerSecond,
        "m" or "min" or "mins" or "minute" or "minutes" => TimeSpan.TicksPerMinute,
        "h" or "hr" or "hrs" or "hour" or "hours" => TimeSpan.TicksPerHour,
        "d" or "day" or "days" => TimeSpan.TicksPerDay,
        "w" or "week" or "weeks" => 7 * TimeSpan.TicksPerDay,
        _ => null,
    };

    [GeneratedRegex(@"^(?<number>[0-9.e+]+) ?((?<prefix>[kmgt])(?<suffix>i|ib|b)?|(?<suffix>b))?$")]
    private static partial Regex SizePattern();

    [GeneratedRegex(@"^((?<number>[0-9.]+) ?(?<unit>[a-z]+) ?)+$")]
    private static partial Regex DurationPattern();
}
