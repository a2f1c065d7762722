using KvStore.Node.Redis.Commands.Server;
using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;
using KvStore.Scripting;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Commands.Scripts;

/// <summary>
/// The commands for scripts in Lua. A script is a command like any other: it decides what changes, perhaps several
/// times, and that alone is logged.
/// </summary>
internal static class ScriptCommands
{
    public const string Writes = "write noscript movablekeys";
    public const string Reads = "readonly noscript movablekeys";

    /// <summary>What a client is told that wants to end a script: nobody waits for one.</summary>
    public static readonly Reply NotBusy = Reply.Error("NOTBUSY No scripts in execution right now.");

    public static ScriptCommand[] All { get; } =
    [
        new("eval", -3, Writes, (keys, request) => Evaluate(keys, request, isKept: false, isReadOnly: false))
        {
            FindMoreKeys = KeysOf
        },
        new("evalsha", -3, Writes, (keys, request) => Evaluate(keys, request, isKept: true, isReadOnly: false))
        {
            FindMoreKeys = KeysOf
        },
        new("eval_ro", -3, Reads, (keys, request) => Evaluate(keys, request, isKept: false, isReadOnly: true))
        {
            FindMoreKeys = KeysOf
        },
        new("evalsha_ro", -3, Reads, (keys, request) => Evaluate(keys, request, isKept: true, isReadOnly: true))
        {
            FindMoreKeys = KeysOf
        },
        new("script", -2, "write noscript", Manage) { Questions = ["EXISTS"] },
    ];

    /// <summary>The keys that a client says its script needs.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> KeysOf(Arguments request) =>
        Command.CountedKeys(request, countAt: 2);

    /// <summary>Carries out a command for a script.</summary>
    /// <param name="isReadOnly">Whether it may change nothing.</param>
    public static Reply Execute(Transaction keys, Arguments request, bool isReadOnly)
    {
        var found =
            Command.Find(request[0].Span) ?? throw new CommandException("ERR Unknown Redis command called from script");
        var command = found as DataCommand;
        CommandException.ThrowIf(command?.IsForScripts != true, "ERR This Redis command is not allowed from script");
        CommandException.ThrowIf(
            isReadOnly && (found.IsWrite || found.Flags.StartsWith("pubsub", StringComparison.Ordinal)),
            "ERR Write commands are not allowed from read-only scripts.");
        CommandException.ThrowIf(
            !found.Takes(request.Count), "ERR Wrong number of args calling Redis command from script");
        AclSession.Of(keys)?.Check(found, request, "lua");
        found.Check(request);
        return command!.RunAtOnce(keys, request);
    }

    private static Reply Evaluate(Transaction keys, Arguments request, bool isKept, bool isReadOnly)
    {
        var keyCount = KeyCountOf(request);
        var source = isKept ? ScriptCache.Find(keys, request[1]) : request[1];
        CommandException.ThrowIf(source is null, "NOSCRIPT No matching script. Please use EVAL.");
        var script = Script.GetOrCompile(source!.Value.Span, keys);
        if (!isKept && !isReadOnly)
        {
            ScriptCache.Add(keys, script.Name, request[1]);
        }

        return ScriptEngine.Run(script, Execute, keys, request, keyCount, isReadOnly);
    }

    /// <summary>How many keys stand in a request, before the arguments.</summary>
    public static int KeyCountOf(Arguments request, string fault = CommandException.NotAnInteger)
    {
        var count = request.GetInteger(2, fault);
        CommandException.ThrowIf(count > request.Count - 3, "ERR Number of keys can't be greater than number of args");
        CommandException.ThrowIf(count < 0, "ERR Number of keys can't be negative");
        return (int)count;
    }

    private static Reply Manage(Transaction keys, Arguments request) =>
        (request.GetString(1).ToUpperInvariant(), request.Count) switch
        {
            ("LOAD", 3) => ScriptCache.Add(keys, Script.GetOrCompile(request[2].Span, keys).Name, request[2]),
            ("EXISTS", > 2) => request.Rest
                .Skip(1)
                .Select(sha => (Reply)(ScriptCache.Find(keys, sha) is null ? 0 : 1))
                .ToArray(),
            ("FLUSH", _) => Flush(keys, request),
            ("KILL", 2) => NotBusy,
            _ => throw ServerCommands.UnknownSubcommand(request),
        };

    private static Reply Flush(Transaction keys, Arguments request)
    {
        CommandException.ThrowIf(
            request.Count > 3 || (request.Count == 3 && !request.Is(2, "ASYNC"u8) && !request.Is(2, "SYNC"u8)),
            "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        ScriptCache.Clear(keys);
        return Reply.Ok;
    }
}

/// <summary>
/// A command for scripts. All go by way of the leader's loop, if this node leads, since a script names its keys to
/// nobody else.
/// </summary>
internal sealed record ScriptCommand(string Name, int Arity, string Flags, DataHandler Run)
    : DataCommand(Name, Arity, Flags, LastKey: 0, Run)
{
    /// <summary>Its parts that change nothing.</summary>
    public string[] Questions { get; init; } = [];

    public override ValueTask ExecuteAsync(RedisConnection connection, Arguments request)
    {
        var copy = request.Copy();
        var isWrite = IsWrite && !Questions.Contains(request.GetString(1), StringComparer.OrdinalIgnoreCase);
        return connection.Replies.AddAsync(new SubmittedCommand(
            connection, Name, isWrite, copy.Count > 3 ? copy[3] : default, Run, copy)
        {
            Bytes = copy.ByteCount + (isWrite ? 0 : ReplyQueue.ReadBytes),
        });
    }
}

/// <summary>
/// The scripts that clients call by their SHA1. They stand among the rows of the state, so every node has them, also
/// after a failover.
/// </summary>
internal static class ScriptCache
{
    private const int SizeMax = 16 << 20;
    private const int SizeMin = 16 << 10; // What a short one counts for, so that there are 1,000 at most.
    private const int NameLength = 40;

    // How much they are together.
    private static readonly byte[] SizeRow = RowOf("");

    /// <param name="name">Its SHA1, in capitals or not.</param>
    public static ReadOnlyMemory<byte>? Find(Transaction keys, ReadOnlyMemory<byte> name) =>
        name.Length == NameLength
            ? keys.Read(RowOf(Encoding.Latin1.GetString(name.Span).ToLowerInvariant())).Value
            : null;

    /// <summary>Keeps a script. If they are too many then, the others go: whoever needs one sends it again.</summary>
    /// <returns>Its name.</returns>
    public static string Add(Transaction keys, string name, ReadOnlyMemory<byte> source)
    {
        var row = RowOf(name);
        if (keys.Read(row).Value is null)
        {
            var size = Math.Max(source.Length, SizeMin);
            var before = keys.Read(SizeRow).Value is { } text ? Arguments.ParseInteger(text.Span) : 0;
            if (before + size > SizeMax)
            {
                Clear(keys);
                before = 0;
            }

            keys.PutRow(row, source, DataType.String);
            keys.PutRow(SizeRow, Encoding.ASCII.GetBytes($"{before + size}"), DataType.String);
        }

        return name;
    }

    public static void Clear(Transaction keys)
    {
        foreach (var row in keys.Scan(SizeRow, ElementRow.GetRange(ElementRow.ScriptsId)))
        {
            keys.DeleteRow(row.Key);
        }
    }

    private static byte[] RowOf(string name) =>
        ElementRow.CreateKey(ElementRow.ScriptsId, Encoding.UTF8.GetBytes(name));
}
