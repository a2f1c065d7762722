using KvStore.Commands;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>The <c>COMMAND</c> command, which describes the command table to clients.</summary>
internal static class IntrospectionCommands
{
    // A description can have kilobytes, so a request that repeats a name a million times would get gigabytes.
    private const int MaxInfoNames = 1_000;

    private const string ListUsage = "LIST [FILTERBY PATTERN <pattern>|ACLCAT <category>|MODULE <name>]";

    public static ConnectionCommand[] All { get; } =
    [
        new("command", arity: -1, Loading | Stale, AclCategories.Connection,
        [
            new("count", arity: 2, AclCategories.None, "COUNT",
                (connection, _) => connection.Server.Commands.All.Count),
            new("docs", arity: -2, AclCategories.None, "DOCS", Docs),
            new("getkeys", arity: -3, AclCategories.None, "GETKEYS <command>", GetKeys),
            new("getkeysandflags", arity: -3, AclCategories.None, "GETKEYSANDFLAGS <command>", GetKeysAndFlags),
            new("info", arity: -2, AclCategories.None, "INFO [<name> ...]", Info),
            new("list", arity: -2, AclCategories.None, ListUsage, List),
        ])
        {
            Fallback = (connection, request) =>
                request.Count == 1 ? DescribeAll(connection) : throw Subcommand.Unknown(request),
            ReportsSubcommandArity = true,
        },
    ];

    // The documentation only feeds interactive hints, and redis-cli works without it.
    private static Reply Docs(RedisConnection connection, Arguments request) => Reply.Map();

    private static Reply Info(RedisConnection connection, Arguments request)
    {
        var nameCount = request.Count - 2;
        CommandException.ThrowIf(
            nameCount > MaxInfoNames, $"ERR COMMAND INFO takes at most {MaxInfoNames} names. Omit them to get all.");
        return nameCount == 0
            ? DescribeAll(connection)
            : request.Rest.Skip(1).Select(name => Find(connection, name.Span)?.Info ?? Reply.Null).ToArray();
    }

    // The name of a subcommand has the form config|get.
    private static CommandDescription? Find(RedisConnection connection, ReadOnlySpan<byte> name)
    {
        var separator = name.IndexOf((byte)'|');
        if (connection.Server.Commands.Find(separator < 0 ? name : name[..separator]) is not { } command)
        {
            return null;
        }

        var description = CommandDescription.Of(command);
        return separator < 0 ? description : description.FindSubcommand(name[(separator + 1)..]);
    }

    private static Reply DescribeAll(RedisConnection connection) =>
        connection.Server.Commands.All.Select(command => CommandDescription.Of(command).Info).ToArray();

    private static Reply List(RedisConnection connection, Arguments request)
    {
        var budget = new MatchBudget(MatchBudget.BaseOperations);
        var names = connection.Server.Commands.All
            .Select(CommandDescription.Of)
            .SelectMany(command => command.Subcommands.Prepend(command))
            .Where(ParseFilter(request, budget))
            .Select(command => (Reply)command.Name)
            .ToArray();
        budget.ThrowIfExhausted();
        return names;
    }

    private static Func<CommandDescription, bool> ParseFilter(Arguments request, MatchBudget budget)
    {
        if (request.Count == 2)
        {
            return _ => true;
        }

        CommandException.ThrowIf(request.Count != 5 || !request.Is(2, "FILTERBY"u8));
        if (request.Is(3, "PATTERN"u8))
        {
            var pattern = Encoding.UTF8.GetBytes(request.GetString(4).ToLowerInvariant());
            return command => Glob.IsMatch(pattern, Encoding.ASCII.GetBytes(command.Name), budget);
        }

        if (request.Is(3, "ACLCAT"u8))
        {
            var category = CommandRule.ParseCategory(request.GetExcerpt(4));
            return command => (command.Categories & category) != 0;
        }

        CommandException.ThrowIf(!request.Is(3, "MODULE"u8));
        return _ => false;
    }

    private static Reply GetKeys(RedisConnection connection, Arguments request) =>
        FindKeys(connection, request.Slice(2)).Select(found => (Reply)found.Key.ToArray()).ToArray();

    private static Reply GetKeysAndFlags(RedisConnection connection, Arguments request) =>
        FindKeys(connection, request.Slice(2))
            .Select(found => (Reply)new Reply[] { found.Key.ToArray(), found.Flags })
            .ToArray();

    private static List<(ReadOnlyMemory<byte> Key, Reply Flags)> FindKeys(
        RedisConnection connection, Arguments inspected)
    {
        const string InvalidCommand = "ERR Invalid command specified";
        var command = connection.Server.Commands.Find(inspected[0].Span) ?? throw new CommandException(InvalidCommand);
        var description = CommandDescription.Of(command);
        if (command.Subcommands.Count > 0 && inspected.Count > 1)
        {
            description = description.FindSubcommand(inspected[1].Span) ?? throw new CommandException(InvalidCommand);
        }

        var spec = description.Keys;
        CommandException.ThrowIf(!spec.HasFixedKeys && !spec.HasFinder, "ERR The command has no key arguments");
        CommandException.ThrowIf(
            description.Arity > 0 ? inspected.Count != description.Arity : inspected.Count < -description.Arity,
            "ERR Invalid number of arguments specified for command");

        // A request can have a million keys, so their replies share the flags.
        var keys = spec.GetKeysWithAccess(inspected).ToList();
        var flags = keys
            .Select(found => found.Access)
            .Distinct()
            .ToDictionary(access => access, access => KeyFlags.ForRequest(description.Name, access, inspected));

        // Only a command with a finder, such as EVAL, can validly name no keys.
        CommandException.ThrowIf(keys.Count == 0 && !spec.HasFinder, "ERR Invalid arguments specified for command");
        return keys.ConvertAll(found => (found.Key, flags[found.Access]));
    }
}
