using System.CommandLine;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary>Creates the options that take a number in a range.</summary>
internal static class NumberOption
{
    public static Option<long?> CreatePositive(string name, string description) =>
        Create<long>(name, description, "number", "a whole number from 1", number => number > 0);

    public static Option<int?> CreateDatabase(string name, string description)
    {
        const int Max = DatabaseCatalog.DatabaseCount - 1;
        return Create<int>(name, description, "number", $"a number from 0 to {Max}", value => value is >= 0 and <= Max);
    }

    public static Option<double?> CreateSeconds(string name, string description, int max)
    {
        var expected = $"a positive number of seconds up to {max}";
        return Create<double>(name, description, "seconds", expected, seconds => seconds > 0 && seconds <= max);
    }

    /// <param name="expected">A phrase that describes the valid values, for the error message.</param>
    private static Option<T?> Create<T>(
        string name, string description, string helpName, string expected, Func<T, bool> isValid)
        where T : struct, IParsable<T>
    {
        return new Option<T?>(name)
        {
            Description = description,
            HelpName = helpName,
            Arity = ArgumentArity.ExactlyOne,
            CustomParser = result =>
            {
                var text = result.Tokens[0].Value;
                if (T.TryParse(text, CultureInfo.InvariantCulture, out var number) && isValid(number))
                {
                    return number;
                }

                result.AddError($"{name} must be {expected}, not '{text}'.");
                return null;
            },
        };
    }
}
