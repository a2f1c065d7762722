using System.CommandLine;
using System.CommandLine.Parsing;
using System.Text.RegularExpressions;

namespace KvStore.Cli.Commands;

/// <summary>An option that takes an RFC 3339 time, or a duration that stands for that long ago.</summary>
/// <remarks>
/// A time without a zone is refused. The tool often runs in a container whose zone differs from the operator's, and a
/// wrong guess would restore the data of hours earlier or later.
/// </remarks>
internal sealed partial class TimeOption : Option<DateTimeOffset?>
{
    private static readonly string[] Formats = ["yyyy-MM-dd'T'HH:mm:ss.FFFFFFFzzz", "yyyy-MM-dd'T'HH:mmzzz"];

    public TimeOption(string name, string description)
        : base(name)
    {
        Description = $"{description} Examples: 2026-03-01T09:30:00Z, 2026-03-01T11:30+02:00, or 15m for 15 minutes "
            + "ago (also s, h and d).";
        HelpName = "time";
        Arity = ArgumentArity.ExactlyOne;
        CustomParser = Parse;
    }

    /// <summary>Returns the time that a text stands for, or null if it is invalid or has no time zone.</summary>
    public static DateTimeOffset? Parse(string text, DateTimeOffset now)
    {
        if (DurationPattern().Match(text) is { Success: true } duration)
        {
            var unitSeconds = duration.Groups[2].Value switch { "s" => 1, "m" => 60, "h" => 3600, _ => 86_400 };
            return now.AddSeconds(-long.Parse(duration.Groups[1].Value, CultureInfo.InvariantCulture) * unitSeconds);
        }

        // `date --rfc-3339` prints a space instead of the T.
        var normalized = text.ToUpperInvariant().Replace(' ', 'T').Replace("Z", "+00:00", StringComparison.Ordinal);
        var invariant = CultureInfo.InvariantCulture;
        return DateTimeOffset.TryParseExact(normalized, Formats, invariant, DateTimeStyles.None, out var time)
            ? time.ToUniversalTime()
            : null;
    }

    private DateTimeOffset? Parse(ArgumentResult result)
    {
        var text = result.Tokens[0].Value;
        var now = DateTimeOffset.UtcNow;
        if (Parse(text, now) is { } time)
        {
            return time;
        }

        result.AddError(Parse($"{text}Z", now) is null
            ? $"{Name} must be a time such as 2026-03-01T09:30:00Z, or a duration such as 15m, not '{text}'."
            : $"{Name} '{text}' has no time zone. Append Z for UTC, or an offset such as +02:00.");
        return null;
    }

    [GeneratedRegex(@"^([0-9]{1,5})([smhd])\z")]
    private static partial Regex DurationPattern();
}
