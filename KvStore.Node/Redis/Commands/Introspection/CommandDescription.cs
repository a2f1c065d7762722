using KvStore.Commands;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// A command or a subcommand as <c>COMMAND</c> reports it. It is derived from the declaration when a client first asks.
/// </summary>
/// <remarks>
/// A container is declared with the flags and the keys of its subcommands, because it executes them. Redis reports
/// those for each subcommand, and none for the container.
/// </remarks>
internal sealed class CommandDescription
{
    private const CommandFlags InheritedFlags = CommandFlags.NoScript | CommandFlags.Loading | CommandFlags.Stale;

    private static readonly ConcurrentDictionary<Command, CommandDescription> Descriptions = [];

    // The flags of a subcommand that follow from its categories.
    private static readonly (AclCategories Category, CommandFlags Flag)[] CategoryFlags =
    [
        (AclCategories.Write, CommandFlags.Write),
        (AclCategories.Read, CommandFlags.ReadOnly),
        (AclCategories.Admin, CommandFlags.Admin),
        (AclCategories.PubSub, CommandFlags.PubSub),
    ];

    // Redis's flags in the order in which it reports them. A command has one if it is declared with it, or is named
    // here. Those that cannot be declared have no effect on a node.
    private static readonly (string Name, CommandFlags Flag, string Commands)[] ReportedFlags =
    [
        ("write", CommandFlags.Write, ""),
        ("readonly", CommandFlags.ReadOnly, ""),
        ("denyoom", CommandFlags.DenyOom, "function|load function|restore xgroup|create xgroup|createconsumer"),
        ("admin", CommandFlags.Admin, ""),
        ("pubsub", CommandFlags.PubSub, ""),
        ("noscript", CommandFlags.NoScript, ""),
        ("blocking", CommandFlags.Blocking, ""),
        ("loading", CommandFlags.Loading, ""),
        ("stale", CommandFlags.Stale, "eval eval_ro evalsha evalsha_ro fcall fcall_ro script|load"),
        ("skip_monitor", CommandFlags.None, "eval eval_ro evalsha evalsha_ro fcall fcall_ro"),
        ("skip_slowlog", CommandFlags.None, "exec"),
        ("asking", CommandFlags.None, "restore-asking"),
        ("fast", CommandFlags.Fast, ""),
        ("no_auth", CommandFlags.NoAuth, ""),
        ("no_mandatory_keys", CommandFlags.None, "eval eval_ro evalsha evalsha_ro fcall fcall_ro"),
        ("no_async_loading", CommandFlags.None, "sync"),
        ("no_multi", CommandFlags.None, "sync"),
        ("movablekeys", CommandFlags.MovableKeys, ""),
        ("allow_busy", CommandFlags.None,
            "auth client|capa discard function|kill function|stats hello multi quit replconf reset script|kill unwatch "
            + "watch"),
    ];

    private CommandDescription(
        string name,
        int arity,
        CommandFlags flags,
        AclCategories categories,
        KeySpec keys,
        CommandDescription[] subcommands)
    {
        Name = name;
        Arity = arity;
        Categories = categories;
        Keys = keys;
        Subcommands = subcommands;
        var (first, last, step) = KeySpecifications.GetPositions(name, keys);
        Info = new Reply[]
        {
            name,
            arity,
            DescribeFlags(name, flags),
            first,
            last,
            step,
            DescribeCategories(categories),
            Reply.Set([.. CommandTips.Find(name).Select(tip => (Reply)tip)]),
            Reply.Set([.. KeySpecifications.Describe(name, keys)]),
            subcommands is [] ? Reply.Set() : Reply.Array(subcommands.Select(subcommand => subcommand.Info)),
        };
    }

    /// <summary>The name, which for a subcommand has the form <c>config|get</c>.</summary>
    public string Name { get; }

    /// <inheritdoc cref="Command.Arity"/>
    public int Arity { get; }

    public AclCategories Categories { get; }

    public KeySpec Keys { get; }

    /// <summary>The subcommands that are implemented.</summary>
    public IReadOnlyList<CommandDescription> Subcommands { get; }

    /// <summary>The element of the reply to <c>COMMAND INFO</c>.</summary>
    public Reply Info { get; }

    /// <summary>Returns the description of a command, which all replies share. Thread-safe.</summary>
    public static CommandDescription Of(Command command) => Descriptions.GetOrAdd(command, Create);

    /// <summary>Returns the subcommand with a name such as <c>GET</c>; null if there is none.</summary>
    public CommandDescription? FindSubcommand(ReadOnlySpan<byte> name)
    {
        foreach (var subcommand in Subcommands)
        {
            if (Ascii.EqualsIgnoreCase(name, subcommand.Name.AsSpan(Name.Length + 1)))
            {
                return subcommand;
            }
        }

        return null;
    }

    private static CommandDescription Create(Command command)
    {
        if (command.Subcommands.Count == 0)
        {
            // A script is declared as a write because it may be one. To clients, the flag would mean that it is.
            var isScript = command.Categories.HasFlag(AclCategories.Scripting);
            var flags = isScript ? command.Flags & ~CommandFlags.Write : command.Flags;
            return new(command.Name, command.Arity, flags, command.Categories, command.Keys, subcommands: []);
        }

        CommandDescription[] subcommands =
        [
            .. command.Subcommands
                .Where(subcommand => subcommand.IsImplemented)
                .Select(subcommand => CreateSubcommand(command, subcommand)),
        ];

        // COMMAND is the only container that does something without a subcommand.
        return command.Name == "command"
            ? new(command.Name, command.Arity, command.Flags, command.Categories, KeySpec.None, subcommands)
            : new(command.Name, arity: -2, CommandFlags.None, command.Categories, KeySpec.None, subcommands);
    }

    private static CommandDescription CreateSubcommand(Command container, Subcommand subcommand)
    {
        var flags = subcommand.Name == "help"
            ? CommandFlags.Loading | CommandFlags.Stale
            : container.Flags & InheritedFlags;
        foreach (var implied in CategoryFlags.Where(pair => subcommand.Categories.HasFlag(pair.Category)))
        {
            flags |= implied.Flag;
        }

        var hasKeys = (subcommand.Categories & (AclCategories.Read | AclCategories.Write)) != 0;
        var keys = hasKeys ? container.Keys : KeySpec.None;
        var name = $"{container.Name}|{subcommand.Name}";
        return new(name, subcommand.Arity, flags, subcommand.Categories, keys, subcommands: []);
    }

    private static Reply DescribeFlags(string name, CommandFlags flags) => Reply.Set(
    [
        .. ReportedFlags
            .Where(reported => (flags & reported.Flag) != 0 || reported.Commands.Split(' ').Contains(name))
            .Select(reported => Reply.Status(reported.Name)),
    ]);

    private static Reply DescribeCategories(AclCategories categories) => Reply.Set(
    [
        .. CommandRule.AllCategories
            .Where(category => categories.HasFlag(category))
            .Select(category => Reply.Status($"@{CommandRule.GetCategoryName(category)}")),
    ]);
}
