using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>
/// The metadata of a Redis command. Each command is declared once, next to its handler, and that declaration is the
/// only source for <c>COMMAND</c>, ACL checks, <c>MULTI</c>, <c>HELP</c>, <c>MONITOR</c> and scripts. Derived classes
/// add the handler, and their type determines how the node executes it.
/// </summary>
public abstract class Command
{
    /// <summary>Declares a command, and derives the flags and categories that the arguments imply.</summary>
    /// <param name="name">The name, in lower case.</param>
    /// <param name="arity">The number of arguments, including the name; negative for at least that many.</param>
    /// <param name="categories">
    /// The ACL categories that do not follow from <paramref name="flags"/>, typically the data type. For a container
    /// command, the categories that all its subcommands share.
    /// </param>
    /// <param name="subcommands">
    /// The subcommands of a container command, without <c>HELP</c>, which is generated; null for any other command.
    /// </param>
    protected Command(
        string name,
        int arity,
        CommandFlags flags,
        AclCategories categories,
        KeySpec keys,
        IReadOnlyList<Subcommand>? subcommands = null)
    {
        Name = name;
        Arity = arity;
        Flags = keys.IsMovable ? flags | CommandFlags.MovableKeys : flags;
        Flags |= Has(CommandFlags.NoAuth | CommandFlags.Admin) ? CommandFlags.SkipMonitor : CommandFlags.None;
        Keys = keys;
        if (subcommands is null)
        {
            Categories = AddImpliedCategories(categories, Flags);
            Subcommands = [];
            return;
        }

        // As in Redis, a container that cannot be called without a subcommand is in no category but @slow.
        Categories = AclCategories.Slow | (AcceptsArgumentCount(1) ? categories : AclCategories.None);
        Subcommands =
        [
            .. subcommands
                .Append(new Subcommand("help", Arity: 2, AclCategories.None, Usage: null))
                .Select(subcommand => subcommand with
                {
                    Categories = AddImpliedCategories(categories | subcommand.Categories, CommandFlags.None),
                }),
        ];
        Help = CreateHelp(name, subcommands);
    }

    /// <summary>
    /// Creates the metadata of a container's <c>HELP</c> subcommand, which takes no keys but counts as the container in
    /// ACL rules and statistics.
    /// </summary>
    protected Command(Command container)
    {
        Name = container.Name;
        Arity = 2;
        Flags = container.Flags;
        Keys = KeySpec.None;
        Categories = container.Categories;
        Subcommands = container.Subcommands;
        Id = container.Id;
    }

    /// <summary>The name, in lower case.</summary>
    public string Name { get; }

    /// <summary>The number of arguments, including the name; negative for at least that many.</summary>
    public int Arity { get; }

    /// <summary>The declared flags, and those that follow from them or from the keys.</summary>
    public CommandFlags Flags { get; }

    /// <summary>All ACL categories of the command. Each subcommand has its own.</summary>
    public AclCategories Categories { get; }

    /// <summary>The positions of the keys, and the access that the command needs to each.</summary>
    public KeySpec Keys { get; }

    /// <summary>The arguments that ACL checks as pub/sub channels.</summary>
    public ChannelArguments Channels { get; init; }

    /// <summary>The subcommands, including <c>HELP</c>; empty unless this is a container command.</summary>
    public IReadOnlyList<Subcommand> Subcommands { get; }

    /// <summary>The reply to the <c>HELP</c> subcommand, or null if no subcommand has a usage line.</summary>
    public Reply? Help { get; }

    /// <summary>
    /// Whether a subcommand with the wrong number of arguments gets an arity error. By default it gets the error for an
    /// unknown subcommand.
    /// </summary>
    public bool ReportsSubcommandArity { get; init; }

    /// <summary>Whether an argument is a serialized value, which may be longer than the value itself.</summary>
    public bool TakesPayload { get; init; }

    /// <summary>Whether the arguments are keys, values and their options, which the log may hold.</summary>
    public virtual bool TakesOnlyData => false;

    /// <summary>The index in <see cref="CommandTable.All"/>, which the table assigns.</summary>
    public int Id { get; internal set; }

    /// <summary>Whether the command has <see cref="CommandFlags.Write"/>.</summary>
    public bool IsWrite => Has(CommandFlags.Write);

    /// <summary>Truncates input that is already decoded to what error messages and the ACL log repeat.</summary>
    public static string Truncate(string text) => text[..Math.Min(text.Length, Arguments.MaxExcerptBytes)];

    /// <summary>Returns whether the command has any of the given flags.</summary>
    public bool Has(CommandFlags flags) => (Flags & flags) != 0;

    /// <summary>Returns whether the command accepts that many arguments, including its name.</summary>
    public bool AcceptsArgumentCount(int count) => Arity > 0 ? count == Arity : count >= -Arity;

    /// <summary>Validates the keys at fixed positions, and the length of every argument.</summary>
    /// <exception cref="CommandException">A key is invalid or an argument is too long.</exception>
    public void ValidateArguments(Arguments request)
    {
        var lastKey = Keys.GetLastPosition(request.Count);
        for (var i = Keys.First; i <= lastKey; i += Keys.Step)
        {
            ArgumentLimits.ThrowIfInvalidKey(request[i].Span);
        }

        if (request.ByteCount > Limits.MaxValueBytes && !TakesPayload)
        {
            for (var i = 1; i < request.Count; i++)
            {
                ArgumentLimits.ThrowIfValueTooLong(request[i].Length);
            }
        }
    }

    /// <summary>Returns the subcommand that a request names, or null if it names none.</summary>
    public Subcommand? FindSubcommand(Arguments request)
    {
        for (var i = 0; i < Subcommands.Count && request.Count > 1; i++)
        {
            if (Ascii.EqualsIgnoreCase(request[1].Span, Subcommands[i].Name))
            {
                return Subcommands[i];
            }
        }

        return null;
    }

    /// <summary>Checks a container's subcommand as far as Redis does before it queues a request.</summary>
    /// <exception cref="CommandException">The subcommand is unknown, or violates its arity.</exception>
    public void ValidateSubcommand(Arguments request)
    {
        if (Subcommands.Count == 0 || request.Count == 1)
        {
            return;
        }

        var arity = (FindSubcommand(request) ?? throw Subcommand.Unknown(request)).Arity;
        if (arity > 0 ? request.Count != arity : request.Count < -arity)
        {
            throw Subcommand.WrongArity(request);
        }
    }

    /// <summary>Returns the handler of the subcommand that a request names.</summary>
    /// <param name="fallback">The handler for a request that matches no implemented subcommand.</param>
    /// <exception cref="CommandException">No subcommand matches, and there is no fallback.</exception>
    protected THandler SelectHandler<THandler>(Arguments request, THandler? fallback = null)
        where THandler : Delegate
    {
        var subcommand = FindSubcommand(request);
        if (subcommand is Subcommand<THandler> { Handler: { } handler }
            && subcommand.AcceptsArgumentCount(request.Count))
        {
            return handler;
        }

        if (subcommand is not null && ReportsSubcommandArity)
        {
            throw Subcommand.WrongArity(request);
        }

        return fallback ?? throw (request.Count > subcommand?.MaxArity ? Subcommand.TooManyArguments(request)
            : subcommand is { IsImplemented: true } ? Subcommand.WrongArity(request)
            : Subcommand.Unknown(request));
    }

    // Follows setImplicitACLCategories in Redis's server.c.
    private static AclCategories AddImpliedCategories(AclCategories categories, CommandFlags flags)
    {
        // A script is in neither @read nor @write, because each command that it calls is checked separately.
        if (!categories.HasFlag(AclCategories.Scripting))
        {
            AddIf(CommandFlags.Write, AclCategories.Write);
            AddIf(CommandFlags.ReadOnly, AclCategories.Read);
        }

        AddIf(CommandFlags.PubSub, AclCategories.PubSub);
        AddIf(CommandFlags.Blocking, AclCategories.Blocking);
        AddIf(CommandFlags.Admin, AclCategories.Admin);
        if (categories.HasFlag(AclCategories.Admin))
        {
            categories |= AclCategories.Dangerous;
        }

        return categories | (flags.HasFlag(CommandFlags.Fast) ? AclCategories.Fast : AclCategories.Slow);

        void AddIf(CommandFlags flag, AclCategories category)
        {
            if (flags.HasFlag(flag))
            {
                categories |= category;
            }
        }
    }

    private static Reply? CreateHelp(string name, IReadOnlyList<Subcommand> subcommands)
    {
        var usages = subcommands.SelectMany(subcommand => subcommand.Usage?.Split('\n') ?? []).ToList();
        if (usages.Count == 0)
        {
            return null;
        }

        var heading = $"{name.ToUpperInvariant()} <subcommand> [<arg> ...]. Subcommands are:";
        return (Reply)usages.Prepend(heading).Select(Reply.Status).ToArray();
    }
}
