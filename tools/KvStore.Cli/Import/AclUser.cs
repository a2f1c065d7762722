using KvStore.Cli.Infrastructure;
using KvStore.Resp;

namespace KvStore.Cli.Import;

/// <summary>A user, as a line of <c>ACL LIST</c> or of an ACL file describes it.</summary>
/// <param name="Rules">The arguments of <c>ACL SETUSER</c> after the name. They can include passwords.</param>
internal sealed record AclUser(string Name, string[] Rules)
{
    private static readonly string[] OpenRules =
    [
        "on", "nopass", "~*", "allkeys", "&*", "allchannels", "+@all", "allcommands", "alldbs", "sanitize-payload",
        "skip-sanitize-payload",
    ];

    /// <summary>Whether this is the user of the clients that name none.</summary>
    public bool IsDefault => Name == "default";

    /// <summary>Whether this is the default user as a new server has it: without a password or a restriction.</summary>
    public bool IsOpenDefault => IsDefault
        && Rules.Contains("on", StringComparer.OrdinalIgnoreCase)
        && Rules.Contains("nopass", StringComparer.OrdinalIgnoreCase)
        && Rules.Intersect(["+@all", "allcommands"], StringComparer.OrdinalIgnoreCase).Any()
        && Rules.Intersect(["~*", "allkeys"], StringComparer.OrdinalIgnoreCase).Any()
        && !Rules.Except(OpenRules, StringComparer.OrdinalIgnoreCase).Any();

    /// <summary>Returns the users in a reply to <c>ACL LIST</c>; none if it is an error.</summary>
    public static List<AclUser> FromReply(Reply reply) =>
        [.. (reply.Items ?? []).Select(line => Parse(line.ToText())).OfType<AclUser>()];

    /// <summary>Reads an ACL file, which may have empty lines and comments.</summary>
    /// <exception cref="CliException">A line is no user, a user occurs twice, or there is none.</exception>
    public static List<AclUser> ReadFile(TextReader file)
    {
        var users = new OrderedDictionary<string, AclUser>();
        for (var number = 1; file.ReadLine()?.Trim(' ', '\t') is { } line; number++)
        {
            if (line is "" or ['#', ..])
            {
                continue;
            }

            // The line is not quoted, because it may contain a password.
            var user = Parse(line) ?? throw new CliException(
                $"Line {number} is not of the form 'user NAME RULE ...', as in an ACL file. No user was imported.");
            if (!users.TryAdd(user.Name, user))
            {
                throw new CliException($"Line {number} repeats a user. Keep one of its lines. No user was imported.");
            }
        }

        return users.Count > 0 ? [.. users.Values] : throw new CliException("The file has no users.");
    }

    private static AclUser? Parse(string line) =>
        line.Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries) is [var keyword, var name, .. var rules]
        && keyword.Equals("user", StringComparison.OrdinalIgnoreCase)
            ? new AclUser(name, rules)
            : null;
}
