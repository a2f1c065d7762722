using System.CommandLine;
using System.CommandLine.Parsing;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary>An option that takes a point in time, as <see cref="TimeParser"/> reads it.</summary>
internal sealed class TimeOption : Option<DateTimeOffset?>
{
    public TimeOption(string name, string description)
        : base(name)
    {
        Description = $"{description} Examples: 2026-03-01T09:30:00Z, '2026-03-01 11:30 +0200', or 1h30m for that "
            + "long ago.";
        HelpName = "time";
        Arity = ArgumentArity.ExactlyOne;
        CustomParser = Parse;
    }

    private DateTimeOffset? Parse(ArgumentResult result)
    {
        var text = result.Tokens[0].Value;
        var time = TimeParser.Parse(text, DateTimeOffset.UtcNow);
        if (time is null)
        {
            result.AddError($"{Name} {TimeParser.DescribeProblem(text)}");
        }

        return time;
    }
}
