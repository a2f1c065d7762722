using KvStore.Commands;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// An ACL rule that allows or denies a command, a subcommand or a category: <c>+get</c>, <c>-config|set</c>,
/// <c>+@read</c>.
/// </summary>
/// <param name="Name">The rule without its leading plus or minus, in lower case.</param>
/// <param name="Category">The category that the rule names; none if it names a command.</param>
internal sealed record CommandRule(bool IsAllowed, string Name, AclCategories Category)
{
    private const string UnknownName = "Unknown command or category name in ACL";

    /// <summary>Every individual category.</summary>
    public static IReadOnlyList<AclCategories> AllCategories { get; } = Enum.GetValues<AclCategories>()[1..];

    /// <summary>Parses a lower-case rule that starts with a plus or a minus. See <see cref="Validate"/>.</summary>
    public static CommandRule Parse(string rule) =>
        new(IsAllowed: rule[0] == '+', rule[1..], rule is [_, '@', ..] ? ParseCategory(rule[2..]) : AclCategories.None);

    /// <summary>Returns the category with the given name, or none if the name is unknown.</summary>
    public static AclCategories ParseCategory(string name) => AllCategories.FirstOrDefault(
        category => GetCategoryName(category).Equals(name, StringComparison.OrdinalIgnoreCase));

    public static string GetCategoryName(AclCategories category) => category.ToString().ToLowerInvariant();

    /// <summary>Returns whether the rule applies to a request.</summary>
    public bool Matches(Command command, Arguments request)
    {
        if (Category != AclCategories.None)
        {
            var categories = command.FindSubcommand(request)?.Categories ?? command.Categories;
            return (categories & Category) != 0;
        }

        var separator = Name.IndexOf('|', StringComparison.Ordinal);
        if (separator < 0)
        {
            return Name == command.Name;
        }

        return Name.AsSpan(0, separator).SequenceEqual(command.Name)
            && request.Count > 1
            && Ascii.EqualsIgnoreCase(request[1].Span, Name.AsSpan(separator + 1));
    }

    /// <summary>Returns whether this rule makes an earlier one redundant.</summary>
    public bool Supersedes(CommandRule earlier) =>
        earlier.Name.StartsWith(Name, StringComparison.Ordinal)
        && (earlier.Name.Length == Name.Length || earlier.Name[Name.Length] == '|');

    public override string ToString() => $"{(IsAllowed ? '+' : '-')}{Name}";

    /// <summary>Returns why the rule is invalid, or null if it is valid.</summary>
    public string? Validate(CommandTable commands)
    {
        if (Name.StartsWith('@'))
        {
            return Category == AclCategories.None ? UnknownName : null;
        }

        var words = Name.Split('|');
        if (words.Length > 2)
        {
            return "Allowing first-arg of a subcommand is not supported";
        }

        var command = commands.Find(Encoding.UTF8.GetBytes(words[0]));
        if (command is null && UnsupportedCommands.FindAdvice(words[0]) is null)
        {
            return UnknownName;
        }

        if (words.Length == 1)
        {
            return null;
        }

        // For a command without subcommands, the second word is a first argument, which can be allowed but not denied.
        var isValid = command is { Subcommands.Count: > 0 }
            ? command.Subcommands.Any(subcommand => subcommand.Name == words[1])
            : IsAllowed;
        return isValid ? null : UnknownName;
    }
}
