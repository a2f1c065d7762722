using KvStore.Commands;
using KvStore.Resp;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>The commands that set up, test, reset and close a connection.</summary>
/// <remarks>Those that need no login return their errors, because a flood of exceptions would be expensive.</remarks>
internal static class ConnectionCommands
{
    private const CommandFlags BeforeAuth = NoScript | Loading | Stale | Fast | NoAuth;

    public static Command[] All { get; } =
    [
        new PingCommand("ping", arity: -1, Fast | AllowedWhileSubscribed | Sentinel, AclCategories.Connection),
        new DataCommand("echo", arity: 2, Loading | Stale | Fast, AclCategories.Connection, KeySpec.None,
            (_, request) => request[1].ToArray()),
        new AsyncCommand(
            "hello", arity: -1, BeforeAuth | Sentinel | NoMulti, AclCategories.Connection, KeySpec.None, HelloAsync),
        new AsyncCommand(
            "auth", arity: -2, BeforeAuth | Sentinel | NoMulti, AclCategories.Connection, KeySpec.None, AuthAsync),
        new AsyncCommand(
            "reset", arity: 1, BeforeAuth | NeverQueued | AllowedWhileSubscribed, AclCategories.Connection, Reset),
        new ConnectionCommand(
            "quit", arity: -1, BeforeAuth | NeverQueued | AllowedWhileSubscribed, AclCategories.Connection, Quit),

        // Cross-protocol scripting: any web page can make a browser send an HTTP request with commands in its body.
        new ConnectionCommand("post", arity: -1, BeforeAuth | NeverQueued, AclCategories.None, RejectHttp),
        new ConnectionCommand("host:", arity: -1, BeforeAuth | NeverQueued, AclCategories.None, RejectHttp),
    ];

    private static Reply Ping(Arguments request) => request.Count switch
    {
        1 => Reply.Status("PONG"),
        2 => request[1].ToArray(),
        _ => throw new CommandException("ERR wrong number of arguments for 'ping' command"),
    };

    // The password with which a proxy restores a session has been accepted before. A wait would hold up the proxy's
    // other sessions, which take turns to attach. Only a proxy that has authenticated is believed.
    private static async Task WaitForLoginAsync(RedisConnection connection)
    {
        if (connection.Relay?.IsRestoring != true || connection.Server.Options.PeerToken is null)
        {
            await connection.Ticket.WaitForLoginAsync();
            connection.Calls.RestartTimer();
        }
    }

    private static async Task<Reply> HelloAsync(RedisConnection connection, Arguments request)
    {
        if (Enumerable.Range(0, request.Count).Any(i => request.Is(i, "AUTH"u8)))
        {
            await WaitForLoginAsync(connection);
        }

        long protocol = connection.Replies.IsResp3 ? 3 : 2;
        if (request.Count > 1 && !Arguments.TryParseInteger(request[1].Span, out protocol))
        {
            return Reply.Error("ERR Protocol version is not an integer or out of range");
        }

        if (protocol is not (2 or 3))
        {
            return Reply.Error("NOPROTO unsupported protocol version");
        }

        if (CheckAndApplyHelloOptions(connection, request) is { } error)
        {
            return Reply.Error(error);
        }

        connection.Replies.IsResp3 = protocol == 3;
        var isMaster = connection.RequiresLeader || (!connection.IsReader && connection.Server.Status.IsWritableLeader);
        return Reply.Map(
        [
            "server", "redis",
            "version", Reply.RedisVersion,
            "proto", protocol,
            "id", connection.Id,
            "mode", connection.Server.Mode,
            "role", isMaster ? "master" : "replica",
            "modules", Array.Empty<Reply>(),
            .. connection.Zone is { } zone ? new Reply[] { "availability_zone", zone } : [],
        ]);
    }

    // Returns null on success. After an error, no option has taken effect.
    private static string? CheckAndApplyHelloOptions(RedisConnection connection, Arguments request)
    {
        int? userIndex = null;
        var name = connection.Name;
        var i = 2;
        while (i < request.Count)
        {
            if (request.Is(i, "AUTH"u8) && i + 2 < request.Count)
            {
                userIndex = i + 1;
                i += 3;
            }
            else if (request.Is(i, "SETNAME"u8) && i + 1 < request.Count)
            {
                name = request.GetString(i + 1);
                if (ClientCommands.ValidateName(name) is { } invalidName)
                {
                    return invalidName;
                }

                i += 2;
            }
            else
            {
                return $"ERR Syntax error in HELLO option '{request.GetExcerpt(i)}'";
            }
        }

        var session = connection.Session;
        if (userIndex is { } user
            && session.CheckAndLogIn(request.GetString(user), request[user + 1].Span, "hello") is { } refusal)
        {
            return refusal;
        }

        if (session.User is null)
        {
            return session.DescribeMissingLogin(
                "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH "
                + "<user> <pass> option can be used to authenticate the client and select the RESP protocol version at "
                + "the same time");
        }

        connection.Name = name;
        return null;
    }

    private static async Task<Reply> AuthAsync(RedisConnection connection, Arguments request)
    {
        if (request.Count > 3)
        {
            return Reply.Error(CommandException.Syntax);
        }

        var hasUserName = request.Count == 3;
        var users = connection.Server.Users;
        if (!hasUserName
            && users.AdmitsClients
            && users.Current.Find(User.DefaultName)!.HasNoPassword
            && !connection.Session.IsDenied)
        {
            return Reply.Error(
                "ERR AUTH <password> called without any password configured for the default user. "
                + "Are you sure your configuration is correct?");
        }

        await WaitForLoginAsync(connection);
        var userName = hasUserName ? request.GetString(1) : User.DefaultName;
        var error = connection.Session.CheckAndLogIn(userName, request[request.Count - 1].Span, "auth");
        return error is null ? Reply.Ok : Reply.Error(error);
    }

    private static Reply Reset(RedisConnection connection, Arguments request)
    {
        connection.UnsubscribeAll();
        connection.StopTracking();
        connection.Multi = null;
        connection.WatchedKeys = null;
        connection.Database = 0;
        connection.Name = "";
        connection.IsNoTouch = false;
        connection.Replies.IsResp3 = false;
        connection.Session.Reset();

        // As in Redis, CLIENT REPLY SKIP still applies to this reply.
        if (connection.Replies.AreDisabled)
        {
            connection.Replies.EnableReplies();
        }

        return Reply.Status("RESET");
    }

    private static Reply Quit(RedisConnection connection, Arguments request) => connection.CloseAfter(Reply.Ok);

    private static Reply RejectHttp(RedisConnection connection, Arguments request) =>
        connection.CloseAfter(Reply.Error("ERR this port serves the Redis protocol, not HTTP"));

    // In RESP2's subscribed mode, the reply to PING has the shape of a pub/sub message.
    private sealed class PingCommand(string name, int arity, CommandFlags flags, AclCategories categories)
        : DataCommand(name, arity, flags, categories, KeySpec.None, static (_, request) => Ping(request)),
            IExecutableCommand
    {
        public ValueTask ExecuteAsync(RedisConnection connection, Arguments request)
        {
            if (!connection.IsInSubscribedMode)
            {
                return CommandDispatcher.SubmitOrReadAsync(this, connection, request);
            }

            connection.Replies.Add(new Reply[] { "pong", request.Count == 1 ? "" : Ping(request) });
            return ValueTask.CompletedTask;
        }
    }
}
