using KvStore.Commands;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>The <c>COMMAND</c> command, which describes the command table to clients.</summary>
internal static class IntrospectionCommands
{
    // The flags that Redis has, in the order in which it reports them.
    private static readonly (CommandFlags Flag, string Name)[] ReportedFlags =
    [
        (Write, "write"),
        (ReadOnly, "readonly"),
        (DenyOom, "denyoom"),
        (Admin, "admin"),
        (CommandFlags.PubSub, "pubsub"),
        (NoScript, "noscript"),
        (Blocking, "blocking"),
        (Loading, "loading"),
        (Stale, "stale"),
        (Fast, "fast"),
        (NoAuth, "no_auth"),
        (MovableKeys, "movablekeys"),
    ];

    // A request can have a million keys, so their replies share these.
    private static readonly Dictionary<KeyAccess, Reply> AccessFlags = new()
    {
        [KeyAccess.None] = CreateFlags("RO"),
        [KeyAccess.Read] = CreateFlags("RO", "access"),
        [KeyAccess.Write] = CreateFlags("OW", "update"),
        [KeyAccess.ReadWrite] = CreateFlags("RW", "access", "update"),
    };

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
            new("list", arity: -2, AclCategories.None, "LIST [FILTERBY PATTERN <pattern>]", List),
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
        if (request.Count == 2)
        {
            return DescribeAll(connection);
        }

        // A request can repeat a name a million times, so each command is described once.
        var commands = request.Rest.Skip(1).Select(name => connection.Server.Commands.Find(name.Span)).ToList();
        var descriptions = commands.OfType<Command>().Distinct().ToDictionary(command => command, Describe);
        return commands.Select(command => command is null ? Reply.Null : descriptions[command]).ToArray();
    }

    private static Reply DescribeAll(RedisConnection connection) =>
        connection.Server.Commands.All.Select(Describe).ToArray();

    private static Reply Describe(Command command)
    {
        var flags = ReportedFlags.Where(flag => command.Has(flag.Flag)).Select(flag => Reply.Status(flag.Name));
        var categories = CommandRule.AllCategories
            .Where(category => command.Categories.HasFlag(category))
            .Select(category => Reply.Status($"@{CommandRule.GetCategoryName(category)}"));

        // Shard channels are no keys, but cluster clients route by them.
        var keys = command.Keys;
        var (first, last, step) = command.Name switch
        {
            "spublish" => (1, 1, 1),
            "ssubscribe" or "sunsubscribe" => (1, -1, 1),
            _ => keys.HasFixedKeys ? (keys.First, keys.Last, keys.Step) : (0, keys.Last, 0),
        };
        return new Reply[]
        {
            command.Name, command.Arity, Reply.Set([.. flags]), first, last, step, Reply.Set([.. categories]),

            // Tips, key specifications and subcommands. Jedis fails on a reply without their places.
            Reply.Set([]), Reply.Set([]), Reply.Set([]),
        };
    }

    private static Reply List(RedisConnection connection, Arguments request)
    {
        var hasPattern = request.Count == 5 && request.Is(2, "FILTERBY"u8) && request.Is(3, "PATTERN"u8);
        CommandException.ThrowIf(request.Count != 2 && !hasPattern);
        var budget = new MatchBudget(MatchBudget.BaseOperations);
        var names = connection.Server.Commands.All
            .Select(command => Encoding.ASCII.GetBytes(command.Name))
            .Where(name => !hasPattern || Glob.IsMatch(request[4].Span, name, budget))
            .Select(name => (Reply)name)
            .ToArray();
        budget.ThrowIfExhausted();
        return names;
    }

    private static Reply GetKeys(RedisConnection connection, Arguments request) =>
        FindKeys(connection, request.Slice(2)).Select(found => (Reply)found.Key.ToArray()).ToArray();

    private static Reply GetKeysAndFlags(RedisConnection connection, Arguments request) =>
        FindKeys(connection, request.Slice(2))
            .Select(found => (Reply)new Reply[] { found.Key.ToArray(), AccessFlags[found.Access] })
            .ToArray();

    private static List<(ReadOnlyMemory<byte> Key, KeyAccess Access)> FindKeys(
        RedisConnection connection, Arguments inspected)
    {
        var command = connection.Server.Commands.Find(inspected[0].Span)
            ?? throw new CommandException("ERR Invalid command specified");
        CommandException.ThrowIf(
            !command.Keys.HasFixedKeys && !command.Keys.HasFinder, "ERR The command has no key arguments");
        CommandException.ThrowIf(
            !command.AcceptsArgumentCount(inspected.Count), "ERR Invalid number of arguments specified for command");

        // Only a command with a finder, such as EVAL, can validly name no keys.
        var keys = command.Keys.GetKeysWithAccess(inspected).ToList();
        CommandException.ThrowIf(
            keys.Count == 0 && !command.Keys.HasFinder, "ERR Invalid arguments specified for command");
        return keys;
    }

    private static Reply CreateFlags(params string[] flags) => Reply.Set([.. flags.Select(Reply.Status)]);
}
