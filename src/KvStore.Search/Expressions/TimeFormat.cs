namespace KvStore.Search;

/// <summary>Formats and parses times with the directives of C's <c>strftime</c>, in English and in UTC.</summary>
internal static class TimeFormat
{
    private static readonly long MinSeconds = DateTimeOffset.MinValue.ToUnixTimeSeconds();
    private static readonly long MaxSeconds = DateTimeOffset.MaxValue.ToUnixTimeSeconds();

    /// <summary>Converts Unix seconds, or returns null if they are not in the years 1 to 9999.</summary>
    public static DateTimeOffset? ToTime(double seconds) =>
        seconds >= MinSeconds && seconds <= MaxSeconds ? DateTimeOffset.FromUnixTimeSeconds((long)seconds) : null;

    public static string Format(DateTimeOffset time, string format) =>
        time.ToString(Translate(format, time), CultureInfo.InvariantCulture);

    /// <summary>Returns the time, or null if the text does not have the format.</summary>
    public static DateTimeOffset? Parse(string text, string format)
    {
        // .NET would take a missing year from today's date, and C takes 1900.
        var pattern = Translate(format, time: null);
        var hasYear = Array.Exists(["%Y", "%y", "%F", "%D", "%x"], format.Contains);
        return DateTimeOffset.TryParseExact(
            hasYear ? text : $"1900 {text}",
            hasYear ? pattern : $"yyyy {pattern}",
            CultureInfo.InvariantCulture,
            DateTimeStyles.AssumeUniversal,
            out var time)
            ? time
            : null;
    }

    // Returns .NET's pattern. What that has no directive for is written out, and so cannot be parsed.
    private static string Translate(string format, DateTimeOffset? time)
    {
        var pattern = new StringBuilder("''"); // A pattern of one letter would be a standard one.
        for (var i = 0; i < format.Length; i++)
        {
            if (format[i] != '%' || i + 1 == format.Length)
            {
                pattern.Append('\\').Append(format[i]);
                continue;
            }

            pattern.Append("''").Append((format[++i], time) switch
            {
                ('Y', _) => "yyyy",
                ('y', _) => "yy",
                ('m', _) => time is null ? "M" : "MM",
                ('d', _) => time is null ? "d" : "dd",
                ('H', _) => time is null ? "H" : "HH",
                ('I', _) => "hh",
                ('M', _) => "mm",
                ('S', _) => "ss",
                ('p', _) => "tt",
                ('a', _) => "ddd",
                ('A', _) => "dddd",
                ('b' or 'h', _) => "MMM",
                ('B', _) => "MMMM",
                ('F', _) => "yyyy-MM-dd",
                ('D' or 'x', _) => "MM/dd/yy",
                ('T' or 'X', _) => "HH:mm:ss",
                ('R', _) => "HH:mm",
                ('z', null) => "K",
                ('z', _) => "'+0000'",
                ('Z', _) => "'GMT'",
                ('%', _) => "'%'",
                ('e', { } known) => $"'{known.Day,2}'",
                ('j', { } known) => $"'{known.DayOfYear:000}'",
                ('s', { } known) => $"'{known.ToUnixTimeSeconds()}'",
                ('w', { } known) => $"'{(int)known.DayOfWeek}'",
                ('V', { } known) => $"'{ISOWeek.GetWeekOfYear(known.UtcDateTime):00}'",
                var (directive, _) => throw new CommandException($"Unsupported time directive %{directive}"),
            });
        }

        return pattern.ToString();
    }
}
