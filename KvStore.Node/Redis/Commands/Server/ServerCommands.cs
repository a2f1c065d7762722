using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Commands.Server;

/// <summary>The commands by which clients find out what they talk to, and who leads.</summary>
internal static class ServerCommands
{
    private static readonly TimeSpan WaitMax = TimeSpan.FromMinutes(1);

    private const string AtAnyTime = "noscript loading stale";

    public static Command[] All { get; } =
    [
        new DataCommand("info", -1, "loading stale", LastKey: 0, Info),
        new AsyncCommand("wait", 3, "noscript blocking", WaitAsync),
        new AsyncCommand("waitaof", 4, "noscript blocking", WaitForDisksAsync),
        new DataCommand("time", 1, "loading stale fast", LastKey: 0, static (keys, _) =>
        {
            var now = keys.ClockUs;
            return new Reply[] { $"{now / 1_000_000}", $"{now % 1_000_000}" };
        }),
        new ConnectionCommand("command", -1, "loading stale", DescribeCommands),
        .. Array.ConvertAll<string, ConnectionCommand>(["cluster", "readonly", "readwrite"], static name =>
            new(
                name, -1, name == "cluster" ? AtAnyTime : $"{AtAnyTime} fast",
                static (_, _) => Reply.Error("ERR This instance has cluster support disabled"))),
        new ConnectionCommand("module", -2, AtAnyTime, static (_, request) =>
            request.Is(1, "LIST"u8) ? Array.Empty<Reply>() : Reply.Error("ERR there are no modules here")),
        // All is on disk.
        new DataCommand("lastsave", 1, "loading stale fast", LastKey: 0, static (keys, _) => keys.NowMs / 1_000),
    ];

    public static CommandException UnknownSubcommand(Arguments request) =>
        new($"ERR unknown subcommand '{request.GetString(1)}'. Try {request.GetString(0).ToUpperInvariant()} HELP.");

    private static Reply Info(Transaction keys, Arguments request) => Reply.Verbatim(
        keys.Caller?.Describe(
            keys, request.Rest.Select(section => Encoding.UTF8.GetString(section.Span).ToLowerInvariant()).ToHashSet())
        ?? "");

    // How many followers have confirmed the connection's last write.
    private static async Task<Reply> WaitAsync(RedisConnection connection, Arguments request)
    {
        var followers = request.GetInteger(1);
        var patienceMs = request.GetInteger(2, "ERR timeout is not an integer or out of range");
        var (loop, (version, replicatedTo)) = (connection.Listener.Loop, connection.LastWrite);
        CommandException.ThrowIf(patienceMs < 0, "ERR timeout is negative");
        CommandException.ThrowIf(!loop.Status.IsWritableLeader, "ERR WAIT cannot be used with replica instances.");
        if (replicatedTo >= followers)
        {
            return replicatedTo; // The write has waited for them already.
        }

        var patience = patienceMs == 0
            ? WaitMax
            : TimeSpan.FromMilliseconds(Math.Min(patienceMs, WaitMax.TotalMilliseconds));
        return await loop.ReadWhenAsync(
            raft => raft.CountAcknowledgements(version) >= followers,
            patience,
            replica => replica.Raft.CountAcknowledgements(version));
    }

    // What is answered is on the leader's disk, and a follower confirms nothing that is not on its own.
    private static async Task<Reply> WaitForDisksAsync(RedisConnection connection, Arguments request)
    {
        CommandException.ThrowIf(
            request.GetInteger(1) is not (0 or 1), "ERR value is out of range, value must between 0 and 1");
        request.GetInteger(2, CommandException.NotPositive, min: 0);
        return new Reply[] { 1, await WaitAsync(connection, request.Slice(1)) };
    }

    private static Reply DescribeCommands(RedisConnection connection, Arguments request) =>
        (request.Count == 1 ? "" : request.GetString(1).ToUpperInvariant()) switch
        {
            "" => Command.All.Select(Describe).ToArray(),
            "COUNT" => Command.All.Count,
            "DOCS" => Reply.Map(), // For people who type; redis-cli does without.
            "INFO" when request.Count == 2 => Command.All.Select(Describe).ToArray(),
            "INFO" => request.Rest.Skip(1).Select(name => Describe(Command.Find(name.Span))).ToArray(),
            "LIST" => ListCommands(request),
            "GETKEYS" when request.Count > 2 => FindKeys(request, static (key, _) => key.ToArray()),
            "GETKEYSANDFLAGS" when request.Count > 2 => FindKeys(
                request,
                static (key, access) =>
                    new Reply[] { key.ToArray(), Reply.Set([.. FlagsOf(access).Select(Reply.Status)]) }),
            _ => throw UnknownSubcommand(request),
        };

    private static Reply ListCommands(Arguments request)
    {
        CommandException.ThrowIf(
            request.Count != 2 && !(request.Count == 5 && request.Is(2, "FILTERBY"u8) && request.Is(3, "PATTERN"u8)));
        var pattern = request.Count == 2 ? "*"u8.ToArray() : request[4];
        return Command.All.Where(command => Glob.IsMatch(pattern.Span, Encoding.ASCII.GetBytes(command.Name)))
            .Select(command => (Reply)command.Name).ToArray();
    }

    // The command begins at the third argument.
    private static Reply FindKeys(Arguments request, Func<ReadOnlyMemory<byte>, KeyAccess, Reply> tell)
    {
        var command = Command.Find(request[2].Span) ?? throw new CommandException("ERR Invalid command specified");
        var count = request.Count - 2;
        CommandException.ThrowIf(
            command.LastKey == 0 && command.FindMoreKeys is null, "ERR The command has no key arguments");
        CommandException.ThrowIf(
            command.Arity > 0 ? count != command.Arity : count < -command.Arity,
            "ERR Invalid number of arguments specified for command");
        Reply[] keys = [.. KeyAccesses.Of(command, request.Slice(2)).Select(found => tell(found.Key, found.Access))];
        return keys.Length > 0 || command.FindMoreKeys is not null ? keys
            : throw new CommandException("ERR Invalid arguments specified for command");
    }

    private static string[] FlagsOf(KeyAccess access) => access switch
    {
        KeyAccess.None => ["RO"],
        KeyAccess.Read => ["RO", "access"],
        KeyAccess.Write => ["OW", "update"],
        _ => ["RW", "access", "update"],
    };

    private static Reply Describe(Command? command) => command is null ? Reply.Null : new Reply[]
    {
        command.Name, command.Arity, Reply.Set([.. command.Flags.Split(' ').Select(Reply.Status)]),
        command.LastKey == 0 ? 0 : command.FirstKey, command.LastKey, command.LastKey == 0 ? 0 : command.KeyStep,
    };
}
