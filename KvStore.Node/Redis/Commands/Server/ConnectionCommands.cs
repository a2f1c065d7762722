using KvStore.Node.Redis.Acl;
using KvStore.Node.Redis.Commands.Strings;
using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Node.Redis.PubSub;
using KvStore.Resp;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Commands.Server;

/// <summary>The commands by which a client introduces itself, looks who else is there, and says good-bye.</summary>
internal static class ConnectionCommands
{
    private const string AtAnyTime = "noscript loading stale fast no_auth";

    private const int NameLengthMax = 1_000;

    private static readonly string[] ClientTypes = ["normal", "master", "replica", "slave", "pubsub"];

    public static Command[] All { get; } =
    [
        new PingCommand { IsForSubscribers = true },
        new DataCommand("echo", 2, "fast", LastKey: 0, (_, request) => request[1].ToArray()),
        new DataCommand("select", 2, "loading stale fast", LastKey: 0, Select),
        new AsyncCommand(
            "hello", -1, AtAnyTime, static (connection, request) => Task.FromResult(Hello(connection, request))),
        new AsyncCommand(
            "auth", -2, AtAnyTime, static (connection, request) => Task.FromResult(Authenticate(connection, request))),
        new ConnectionCommand("client", -2, "noscript loading stale", Client),
        new ConnectionCommand("quit", -1, AtAnyTime, static (connection, _) => connection.End(Reply.Ok))
        {
            IsNeverQueued = true, IsForSubscribers = true,
        },
        new AsyncCommand("reset", 1, AtAnyTime, static (connection, _) => Task.FromResult(Reset(connection)))
        {
            IsNeverQueued = true, IsForSubscribers = true,
        },
        // A page of any site may have a browser send HTTP here, with commands in its body.
        new ConnectionCommand("post", -1, AtAnyTime, RefuseHttp) { IsNeverQueued = true },
        new ConnectionCommand("host:", -1, AtAnyTime, RefuseHttp) { IsNeverQueued = true },
    ];

    private static Reply Ping(Arguments request) => request.Count == 1 ? Reply.Status("PONG")
        : request.Count == 2 ? request[1].ToArray()
        : throw new CommandException("ERR wrong number of arguments for 'ping' command");

    private static Reply Select(Transaction keys, Arguments request) =>
        request.GetInteger(1) == 0 ? Reply.Ok : Reply.Error(StringCommands.DbIndexOutOfRange);

    private static Reply Hello(RedisConnection connection, Arguments request)
    {
        var version = request.Count == 1 ? connection.Replies.IsResp3 ? 3 : 2
            : request.GetInteger(1, "ERR Protocol version is not an integer or out of range");
        CommandException.ThrowIf(version is not (2 or 3), "NOPROTO unsupported protocol version");
        for (var i = 2; i < request.Count; i += 2)
        {
            _ = request.Is(i, "AUTH"u8) && i + 2 < request.Count
                    ? Show(connection, request.GetString(i + 1), request[++i + 1], "hello")
                : request.Is(i, "SETNAME"u8) && i + 1 < request.Count ? PutName(connection, request.GetString(i + 1))
                : throw new CommandException($"ERR Syntax error in HELLO option '{request.GetString(i)}'");
        }

        CommandException.ThrowIf(
            connection.Login.User is null,
            "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> "
            + "option can be used to authenticate the client and select the RESP protocol version at the same time");
        connection.Replies.IsResp3 = version == 3;
        return Reply.Map(
            "server", "redis", "version", Reply.RedisVersion, "proto", version, "id", connection.Id, "mode",
            "standalone",
            "role", connection.Listener.Loop.Status.IsWritableLeader ? "master" : "replica", "modules",
            Array.Empty<Reply>());
    }

    private static Reply Authenticate(RedisConnection connection, Arguments request) => request.Count switch
    {
        > 3 => throw new CommandException(),
        2 when connection.Listener.Users.Current.Find(User.DefaultName)!.HasNoPassword => throw new CommandException(
            "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"),
        2 => Show(connection, User.DefaultName, request[1], "auth"),
        _ => Show(connection, request.GetString(1), request[2], "auth"),
    };

    private static Reply Show(RedisConnection connection, string user, ReadOnlyMemory<byte> password, string command)
    {
        connection.Login.Show(user, password.Span, command);
        return Reply.Ok;
    }

    private static Reply PutName(RedisConnection connection, string name)
    {
        CommandException.ThrowIf(
            !name.All(IsOfName), "ERR Client names cannot contain spaces, newlines or special characters.");
        connection.Name = name;
        return Reply.Ok;
    }

    /// <summary>
    /// A client in a line, as <c>CLIENT LIST</c> shows it. The zeros are not counted, and some clients need them.
    /// </summary>
    public static string Describe(RedisConnection connection)
    {
        var loop = connection.Listener.Loop;
        var calls = connection.Calls;
        var flags = (connection.Subscriber?.IsActive == true ? "P" : "") + (connection.Multi is null ? "" : "x")
            + (connection.Waiting is null ? "" : "b");
        return $"id={connection.Id} addr={connection.Address} laddr={connection.OwnAddress} fd=-1 name={connection.Name} "
            + $"age={loop.ElapsedSince(connection.Since).TotalSeconds:0} idle={loop.ElapsedSince(calls.BeganAt).TotalSeconds:0} "
            + $"flags={(flags.Length > 0 ? flags : "N")} db=0 sub={connection.CountOf(ChannelKind.Plain)} "
            + $"psub={connection.CountOf(ChannelKind.Pattern)} ssub={connection.CountOf(ChannelKind.Sharded)} "
            + $"multi={connection.Multi?.Count ?? -1} qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 obl=0 oll=0 omem=0 tot-mem=0 events=r "
            + $"cmd={calls.Newest?.Name ?? "NULL"} user={connection.Login.User?.Name ?? User.DefaultName} redir=-1 "
            + $"resp={(connection.Replies.IsResp3 ? 3 : 2)} "
            + $"lib-name={connection.Library.Name} lib-ver={connection.Library.Version}\n";
    }

    private static Reply Reset(RedisConnection connection)
    {
        connection.Unsubscribe();
        connection.StopTracking();
        connection.Multi = null;
        connection.Watched = [];
        connection.Name = "";
        connection.Replies.IsResp3 = false;
        connection.Login.Begin();
        return Reply.Status("RESET");
    }

    private static Reply RefuseHttp(RedisConnection connection, Arguments request) =>
        connection.End(Reply.Error("ERR this is no HTTP"));

    private static Reply Client(RedisConnection connection, Arguments request) =>
        (request.GetString(1).ToUpperInvariant(), request.Count) switch
        {
            ("ID", 2) => connection.Id,
            ("GETNAME", 2) => connection.Name.Length > 0 ? connection.Name : Reply.Null,
            ("SETNAME", 3) => PutName(connection, request.GetString(2)),
            ("SETINFO", 4) => PutLibrary(connection, request),
            ("INFO", 2) => Reply.Verbatim(Describe(connection)),
            ("LIST", _) => Reply.Verbatim(string.Concat(Choose(connection, request).Select(Describe))),
            ("KILL", 3) =>
                End(connection.Listener.Connections.Where(client => client.Address == request.GetString(2))) > 0
                    ? Reply.Ok
                    : Reply.Error("ERR No such client"),
            ("KILL", > 3) => End(Choose(connection, request)),
            ("UNBLOCK", 3 or 4) => EndWait(connection, request),
            // Nothing is evicted, and no use is noted.
            ("NO-EVICT" or "NO-TOUCH", 3) => Switch(request, Reply.Ok, Reply.Ok),
            ("REPLY", 3) => SetSilence(connection, request),
            ("TRACKING", > 2) => TrackingCommands.Track(connection, request),
            ("TRACKINGINFO", 2) => TrackingCommands.Describe(connection.Tracker),
            ("CACHING", 3) => TrackingCommands.KeepNext(connection, request),
            ("GETREDIR", 2) => TrackingCommands.RedirectOf(connection.Tracker),
            _ => throw ServerCommands.UnknownSubcommand(request),
        };

    private static Reply PutLibrary(RedisConnection connection, Arguments request)
    {
        var isName = request.Is(2, "LIB-NAME"u8);
        var value = request.GetString(3);
        CommandException.ThrowIf(
            !isName && !request.Is(2, "LIB-VER"u8), $"ERR Unrecognized option '{request.GetString(2)}'");
        CommandException.ThrowIf(
            value.Length > NameLengthMax || !value.All(IsOfName),
            $"ERR {request.GetString(2).ToLowerInvariant()} cannot contain spaces, newlines or special characters.");
        connection.Library = isName ? (value, connection.Library.Version) : (connection.Library.Name, value);
        return Reply.Ok;
    }

    private static bool IsOfName(char c) => c is > ' ' and <= '~';

    private static Reply Switch(Arguments request, Reply on, Reply off) =>
        request.Is(2, "ON"u8) ? on
            : request.Is(2, "OFF"u8) || request.Is(2, "SKIP"u8) ? off
            : throw new CommandException();

    private static Reply SetSilence(RedisConnection connection, Arguments request)
    {
        var reply = Switch(request, on: Reply.Ok, off: Reply.None);
        connection.Replies.SilentFor = request.Is(2, "ON"u8) ? 0
            : request.Is(2, "OFF"u8) ? int.MaxValue
            : Math.Max(connection.Replies.SilentFor, 2); // This one and the next.
        return reply;
    }

    /// <summary>Ends connections, also of clients that wait.</summary>
    /// <returns>How many there were.</returns>
    public static int End(IEnumerable<RedisConnection> clients)
    {
        var chosen = clients.ToList();
        chosen.ForEach(client =>
        {
            client.End();
            client.Waiting?.EndWait(Reply.NullArray);
        });
        return chosen.Count;
    }

    private static Reply EndWait(RedisConnection connection, Arguments request)
    {
        var id = request.GetInteger(2);
        var isError = request.Count == 4 && request.Is(3, "ERROR"u8);
        CommandException.ThrowIf(
            request.Count == 4 && !isError && !request.Is(3, "TIMEOUT"u8),
            "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
        var reply = isError ? Reply.Error("UNBLOCKED client unblocked via CLIENT UNBLOCK") : Reply.NullArray;
        var waiting = connection.Listener.Connections.FirstOrDefault(other => other.Id == id)?.Waiting;
        waiting?.EndWait(reply);
        return waiting is null ? 0 : 1;
    }

    // Those to whom all options apply.
    private static IEnumerable<RedisConnection> Choose(RedisConnection connection, Arguments request)
    {
        if (request.Count > 3 && request.Is(1, "LIST"u8) && request.Is(2, "ID"u8))
        {
            var ids = request.Rest
                .Skip(2)
                .Select(text => Arguments.ParseInteger(text.Span, "ERR Invalid client ID"))
                .ToHashSet();
            return connection.Listener.Connections.Where(client => ids.Contains(client.Id));
        }

        var isKill = request.Is(1, "KILL"u8);
        var options = isKill
            ? request.ParseOptions(2, "ID 1", "TYPE 1", "ADDR 1", "USER 1", "SKIPME 1", "MAXAGE 1")
            : request.ParseOptions(2, "TYPE 1");
        var id = options.GetInteger("ID", "ERR client-id should be greater than 0", min: 1);
        var type = options.GetString("TYPE");
        var address = options.GetString("ADDR");
        var ageSeconds = options.GetInteger("MAXAGE", "ERR maxage is not an integer or out of range") ?? 0;
        CommandException.ThrowIf(options.Has("MAXAGE") && ageSeconds < 1, "ERR maxage should be greater than 0");
        var user = options.GetString("USER");
        var skipsMe = options.GetString("SKIPME")?.ToUpperInvariant() ?? (isKill ? "YES" : "NO");
        CommandException.ThrowIf(
            type is not null && !ClientTypes.Contains(type.ToLowerInvariant()), $"ERR Unknown client type '{type}'");
        CommandException.ThrowIf(
            user is not null && connection.Listener.Users.Current.Find(user) is null, $"ERR No such user '{user}'");
        CommandException.ThrowIf(skipsMe is not ("YES" or "NO"));
        return connection.Listener.Connections.Where(client => (id is null || client.Id == id)
            && (type is null
                || type.Equals(
                    client.Subscriber?.IsActive == true ? "pubsub" : "normal", StringComparison.OrdinalIgnoreCase))
            && (user is null || client.Login.User?.Name == user)
            && (address is null || client.Address == address) && (skipsMe == "NO" || client != connection)
            && connection.Listener.Loop.ElapsedSince(client.Since).TotalSeconds >= ageSeconds);
    }

    // While the client hears messages, the reply looks like one of them.
    private sealed record PingCommand()
        : DataCommand("ping", -1, "fast", LastKey: 0, static (_, request) => Ping(request))
    {
        public override ValueTask ExecuteAsync(RedisConnection connection, Arguments request)
        {
            if (!connection.IsListening)
            {
                return base.ExecuteAsync(connection, request);
            }

            connection.Replies.Add(new Reply[] { "pong", request.Count == 1 ? "" : Ping(request) });
            return ValueTask.CompletedTask;
        }
    }
}
