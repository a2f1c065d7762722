using System.Collections.Frozen;
using KvStore.Node.Redis.Acl;
using KvStore.Node.Redis.Commands.Collections;
using KvStore.Node.Redis.Commands.Keys;
using KvStore.Node.Redis.Commands.Scripts;
using KvStore.Node.Redis.Commands.Server;
using KvStore.Node.Redis.Commands.Streams;
using KvStore.Node.Redis.Commands.Strings;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis.Metadata;

/// <summary>A command: what <c>COMMAND</c> says of it, and how it is carried out, which its kind knows.</summary>
/// <param name="Arity">How many arguments it has, with its name; negative for at least so many.</param>
/// <param name="Flags">
/// As Redis has them. What changes keys begins with <c>write</c>; <c>no_auth</c> needs no password.
/// </param>
/// <param name="LastKey">Where the last key stands; below zero from the end, 0 for no keys.</param>
internal abstract record Command(string Name, int Arity, string Flags, int LastKey = 0)
{
    private const string MovableKeys = "movablekeys";
    private const int NameBytesMax = 32;
    private const int ShownMax = 128;

    private static readonly FrozenDictionary<string, Command> ByName =
        ((IEnumerable<Command>)[
            .. StringCommands.All, .. ConditionalStringCommands.All, .. BitmapCommands.All, .. HyperLogLogCommands.All,
            .. ExpiryCommands.All,
            .. DumpCommands.All, .. HashCommands.All, .. FieldExpiryCommands.All, .. ListCommands.All,
            .. SetCommands.All,
            .. SortedSetCommands.All, .. SetAlgebraCommands.All, .. GeoCommands.All, .. StreamCommands.All,
            .. ConsumerGroupCommands.All,
            .. EntryDeletionCommands.All, .. IdempotencyCommands.All,
            .. SortCommands.All, .. ObjectCommands.All, .. KeyspaceCommands.All, .. TransactionCommands.All,
            .. ConnectionCommands.All,
            .. ConfigCommands.All, .. MonitorCommands.All, .. PubSubCommands.All, .. ScriptCommands.All,
            .. FunctionCommands.All,
            .. ServerCommands.All, .. ReplicationCommands.All, .. AclCommands.All,
        ]).ToFrozenDictionary(command => command.Name, StringComparer.OrdinalIgnoreCase);

    private static readonly FrozenDictionary<string, Command>.AlternateLookup<ReadOnlySpan<char>> BySpan =
        ByName.GetAlternateLookup<ReadOnlySpan<char>>();

    static Command()
    {
        for (var i = 0; i < All.Count; i++)
        {
            All[i].Number = i;
        }
    }

    public static IReadOnlyList<Command> All => ByName.Values;

    /// <summary>Its place among <see cref="All"/>.</summary>
    public int Number { get; private set; }

    /// <summary>Where the first key stands.</summary>
    public int FirstKey { get; init; } = 1;

    /// <summary>How far it is from one key to the next.</summary>
    public int KeyStep { get; init; } = 1;

    /// <summary>How long an argument may be, if it writes.</summary>
    public int MaxArgumentBytes { get; init; } = Limits.MaxValueBytes;

    /// <summary>Whether it reads several keys, which must be as they were at one moment.</summary>
    public bool ReadsSeveral { get; } =
        LastKey is not (0 or 1) || Flags.Contains(MovableKeys, StringComparison.Ordinal);

    /// <summary>Whether the number of its keys stands before the first of them.</summary>
    public bool HasCountedKeys => FirstKey > 1 && Flags.Contains(MovableKeys, StringComparison.Ordinal);

    /// <summary>Finds the keys whose places other arguments say; null when there are none.</summary>
    public Func<Arguments, IEnumerable<ReadOnlyMemory<byte>>>? FindMoreKeys { get; init; }

    /// <summary>Its parts, if rules for users can name them.</summary>
    public Subcommand[] Subcommands { get; } = CommandCategories.PartsOf(Name);

    /// <summary>What rules for users can name it by. Its parts have others.</summary>
    public AclCategories Categories => field == AclCategories.None ? field = CommandCategories.Of(this) : field;

    public bool IsWrite { get; } = Flags.StartsWith("write", StringComparison.Ordinal);

    public bool IsForStrangers { get; } = Flags.Contains("no_auth", StringComparison.Ordinal);

    /// <summary>Whether it is carried out between <c>MULTI</c> and <c>EXEC</c> too, where others wait.</summary>
    public bool IsNeverQueued { get; init; }

    /// <summary>Whether a client may send it that has subscribed to channels, and speaks RESP2.</summary>
    public bool IsForSubscribers { get; init; }

    /// <summary>Whether it may wait for others.</summary>
    public bool IsBlocking { get; } = Flags.Contains("blocking", StringComparison.Ordinal);

    /// <summary>Whether nobody else is shown that it was called: it may have a password among its arguments.</summary>
    public bool IsPrivate { get; } =
        Flags.Split(' ').Any(flag => flag is "no_auth" or "admin") || Name is "config" or "acl";

    /// <summary>Whether Redis Sentinel has it too.</summary>
    public bool IsOfSentinel { get; } =
        Name is "auth" or "hello" or "ping" or "info" or "role" or "sentinel"
        || Name.EndsWith("subscribe", StringComparison.Ordinal);

    /// <summary>Carries it out for a client, who gets the reply in its turn.</summary>
    /// <param name="request">Good until this has ended.</param>
    /// <returns>Ends when the client's next command may begin.</returns>
    /// <exception cref="CommandException">The client is told why not.</exception>
    public abstract ValueTask ExecuteAsync(RedisConnection connection, Arguments request);

    /// <summary>Finds the command that a request names.</summary>
    /// <param name="client">Who asks; null for somebody who may do everything.</param>
    /// <param name="context">As <see cref="AclLog.Add"/> has it.</param>
    /// <exception cref="CommandException">The client cannot have it.</exception>
    public static Command Of(Arguments request, AclSession? client, string context = "toplevel")
    {
        var command = Find(request[0].Span) ?? throw new CommandException(
            $"ERR unknown command '{Shorten(request.GetString(0))}'"
            + (UnsupportedCommands.Find(request.GetString(0)) is { } advice
                ? $": {advice}"
                : $", with args beginning with: {Describe(request)}"));
        if (SubcommandHelp.Find(command.Name, request) is { } help)
        {
            command = new ConnectionCommand(command.Name, -2, command.Flags, (_, _) => help)
            {
                Number = command.Number
            };
        }

        CommandException.ThrowIfWrongArity(!command.Takes(request.Count), request);
        client?.Check(command, request, context);
        command.Check(request);
        return command;
    }

    /// <summary>Looks whether its keys are such, and what it writes is not too long.</summary>
    /// <exception cref="CommandException">They are not, or it is.</exception>
    public void Check(Arguments request)
    {
        for (var i = 1; i < request.Count; i++)
        {
            var argument = request[i].Span;
            if (IsKeyAt(i, request.Count))
            {
                CommandException.ThrowIfInvalidKey(argument);
            }

            CommandException.ThrowIf(IsWrite && argument.Length > MaxArgumentBytes, CommandException.StringTooLong);
        }
    }

    /// <summary>Whether a key stands at a place of a request with so many arguments.</summary>
    public bool IsKeyAt(int index, int count) =>
        index >= FirstKey && index <= (LastKey < 0 ? count + LastKey : LastKey) && (index - FirstKey) % KeyStep == 0;

    /// <summary>The keys in a request; none when their number makes no sense.</summary>
    public IEnumerable<ReadOnlyMemory<byte>> KeysOf(Arguments request)
    {
        var keys = HasCountedKeys ? CountedKeys(request, FirstKey - 1, KeyStep)
            : Enumerable.Range(1, request.Count - 1).Where(i => IsKeyAt(i, request.Count)).Select(i => request[i]);
        return FindMoreKeys is null ? keys : keys.Concat(FindMoreKeys(request));
    }

    /// <summary>The keys that stand behind their number; none when that makes no sense.</summary>
    /// <param name="step">How far it is from one key to the next.</param>
    public static IEnumerable<ReadOnlyMemory<byte>> CountedKeys(Arguments request, int countAt, int step = 1)
    {
        var hasCount = Arguments.TryParseInteger(request[countAt].Span, out var count)
            && count <= (request.Count - countAt - 1) / step;
        return Enumerable.Range(0, hasCount && count > 0 ? (int)count : 0)
            .Select(i => request[countAt + 1 + (i * step)]);
    }

    /// <summary>The part that a request names; null when it names none.</summary>
    public Subcommand? PartOf(Arguments request) => Subcommands.Length == 0 || request.Count == 1 ? null
        : Array.Find(Subcommands, part => Ascii.EqualsIgnoreCase(request[1].Span, part.Name));

    /// <summary>Whether it has so many arguments, with its name.</summary>
    public bool Takes(int count) => Arity > 0 ? count == Arity : count >= -Arity;

    public static Command? Find(ReadOnlySpan<byte> name)
    {
        Span<char> text = stackalloc char[NameBytesMax];
        var isText = name.Length <= NameBytesMax && Ascii.ToUtf16(name, text, out _) == OperationStatus.Done;
        return isText && BySpan.TryGetValue(text[..name.Length], out var command) ? command : null;
    }

    private static string Describe(Arguments request) =>
        Shorten(string.Concat(
            request.Rest.Take(ShownMax).Select(argument => $"'{Shorten(Encoding.UTF8.GetString(argument.Span))}' ")));

    /// <summary>As much of what a client has sent as others are shown.</summary>
    public static string Shorten(string text) => text.Length <= ShownMax ? text : text[..ShownMax];
}

/// <summary>A command that has to do with the connection or the node, and replies at once.</summary>
internal sealed record ConnectionCommand(
    string Name, int Arity, string Flags, Func<RedisConnection, Arguments, Reply> Answer)
    : Command(Name, Arity, Flags)
{
    public override ValueTask ExecuteAsync(RedisConnection connection, Arguments request)
    {
        connection.Replies.Add(Answer(connection, request));
        return ValueTask.CompletedTask;
    }
}

/// <summary>
/// The same, but it takes its time, or what is before it must have its replies first. What is behind it waits.
/// </summary>
internal sealed record AsyncCommand(
    string Name, int Arity, string Flags, Func<RedisConnection, Arguments, Task<Reply>> Answer, int LastKey = 0)
    : Command(Name, Arity, Flags, LastKey)
{
    public override ValueTask ExecuteAsync(RedisConnection connection, Arguments request) =>
        connection.AnswerAsync(Answer, request);
}
