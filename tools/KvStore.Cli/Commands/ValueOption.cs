using System.CommandLine;
using System.CommandLine.Parsing;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary>Connects options and arguments to the parsers of <see cref="ValueParser"/>.</summary>
internal static class ValueOption
{
    private static readonly string[] CompressedExtensions = [".gz", ".zst", ".xz", ".bz2", ".zip", ".tgz"];

    /// <param name="expected">A phrase that describes the valid values, for the error message.</param>
    /// <param name="parse">Returns null for an invalid text.</param>
    public static Option<T> Create<T>(
        string name,
        string description,
        string helpName,
        string expected,
        Func<string, T> parse,
        params string[] aliases) =>
        new(name, aliases)
        {
            Description = description,
            HelpName = helpName,
            Arity = ArgumentArity.ExactlyOne,
            CustomParser = result => Parse(result, name, expected, parse),
        };

    /// <summary>Parses the path of an option or an argument.</summary>
    public static string? ParsePath(ArgumentResult result) => Parse(
        result,
        result.Parent is OptionResult option ? option.Option.Name : $"<{result.Argument.Name}>",
        "a path that starts with no variable, and with ~ only for your own home directory",
        text => text == "" ? null : ValueParser.ParsePath(text));

    /// <summary>Parses the path of a file to create, whose name must not promise a compression.</summary>
    public static string? ParseOutputPath(ArgumentResult result)
    {
        var path = ParsePath(result);
        if (ValueParser.ParseName(Path.GetExtension(path) ?? "", CompressedExtensions) is { } extension)
        {
            result.AddError($"The command does not write {extension} files. Leave that out, and compress the result.");
        }

        return path;
    }

    private static T Parse<T>(ArgumentResult result, string name, string expected, Func<string, T> parse)
    {
        var text = result.Tokens[0].Value;
        var value = parse(text);
        if (value is null)
        {
            result.AddError($"{name} must be {expected}, not '{text}'.");
        }

        return value;
    }
}
