using KvStore.Node.Redis.Metadata;
using KvStore.Resp;

namespace KvStore.Node.Redis.Acl;

/// <summary>
/// Whether a user may call a command, or a part of one, or a category of them: <c>+get</c>, <c>-config|set</c>,
/// <c>+@read</c>.
/// </summary>
/// <param name="Name">Behind the sign, in small letters.</param>
/// <param name="Categories">Of a command none.</param>
internal sealed record CommandRule(bool IsAllowed, string Name, AclCategories Categories)
{
    private const string Unknown = "Unknown command or category name in ACL";

    /// <summary>The categories that there are.</summary>
    public static IReadOnlyList<AclCategories> AllCategories { get; } = Enum.GetValues<AclCategories>()[1..];

    /// <summary>Of <c>config|get</c> the first word.</summary>
    private ReadOnlySpan<char> CommandName =>
        Name.AsSpan(0, Name.IndexOf('|', StringComparison.Ordinal) is > 0 and var end ? end : Name.Length);

    /// <returns>Null when it is none; <paramref name="fault"/> says why.</returns>
    public static CommandRule? Parse(string rule, out string? fault)
    {
        var isAllowed = rule[0] == '+';
        var name = rule[1..];
        if (name is ['@', ..])
        {
            var category = CategoryOf(name[1..]);
            fault = category == AclCategories.None ? Unknown : null;
            return fault is null ? new(isAllowed, name, category) : null;
        }

        var words = name.Split('|');
        var command = Command.Find(Encoding.UTF8.GetBytes(words[0]));
        var isPart = command is { Subcommands: [_, ..] parts }
            ? words.Length == 1 || Array.Exists(parts, part => part.Name == words[1])
            : words.Length == 1 || isAllowed; // A first argument can be allowed, and not refused.
        fault = words.Length > 2 ? "Allowing first-arg of a subcommand is not supported"
            : !isPart || (command is null && UnsupportedCommands.Find(words[0]) is null) ? Unknown
            : null;
        return fault is null ? new(isAllowed, name, AclCategories.None) : null;
    }

    /// <summary>None for a name that nobody knows.</summary>
    public static AclCategories CategoryOf(string name) =>
        AllCategories.FirstOrDefault(category => NameOf(category).Equals(name, StringComparison.OrdinalIgnoreCase));

    public static string NameOf(AclCategories category) => category.ToString().ToLowerInvariant();

    /// <summary>What a request calls, as rules name it.</summary>
    public static string NameOf(Command command, Arguments request) =>
        command.PartOf(request) is { } part ? $"{command.Name}|{part.Name}" : command.Name;

    public bool IsAbout(Command command, Arguments request) => Categories != AclCategories.None
        ? ((command.PartOf(request)?.Categories ?? command.Categories) & Categories) != 0
        : CommandName.SequenceEqual(command.Name)
            && (CommandName.Length == Name.Length
                || (request.Count > 1 && Ascii.EqualsIgnoreCase(request[1].Span, Name.AsSpan(CommandName.Length + 1))));

    /// <summary>Whether an older rule says nothing any more.</summary>
    public bool Replaces(CommandRule older) =>
        older.Name == Name || older.Name.StartsWith($"{Name}|", StringComparison.Ordinal);

    public override string ToString() => $"{(IsAllowed ? '+' : '-')}{Name}";
}
