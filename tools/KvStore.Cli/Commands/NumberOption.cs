using System.CommandLine;
using KvStore.Client;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary>Creates the options that take a number in a range.</summary>
internal static class NumberOption
{
    public static Option<long?> CreatePositive(string name, string description) => ValueOption.Create<long?>(
        name,
        description,
        "number",
        "a whole number from 1",
        text => ValueParser.ParseInteger(text) is > 0 and var number ? number : null);

    public static Option<int?> CreateCount(string name, string description, int max) => ValueOption.Create(
        name,
        description,
        "number",
        $"a number from 1 to {max}",
        text => ValueParser.ParseInteger(text) is >= 1 and var number && number <= max ? (int?)number : null);

    public static Option<int?> CreateDatabase(string name, string description, params string[] aliases)
    {
        const int Max = DatabaseCatalog.DatabaseCount - 1;
        return ValueOption.Create(
            name,
            description,
            "number",
            $"a number from 0 to {Max}",
            text => ValueParser.ParseInteger(text) is >= 0 and <= Max and var number ? (int?)number : null,
            aliases);
    }

    /// <summary>Creates an option that takes a duration, and has it as a number of seconds.</summary>
    public static Option<double?> CreateSeconds(string name, string description, int max) =>
        ValueOption.Create<double?>(
            name,
            description,
            "duration",
            $"a positive number of seconds up to {max}, or a duration such as 500ms or 5m",
            text => ValueParser.ParseDuration(text, TimeSpan.FromSeconds(1))?.TotalSeconds is > 0 and var seconds
                && seconds <= max ? seconds : null);
}
