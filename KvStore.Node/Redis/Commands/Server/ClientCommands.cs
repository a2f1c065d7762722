using KvStore.Commands;
using KvStore.Node.Execution;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>The <c>CLIENT</c> command, which configures, inspects and closes connections.</summary>
internal static class ClientCommands
{
    private const string KillUsage =
        "KILL <address>\n"
        + "KILL [ID <id>] [TYPE <type>] [ADDR <address>] [LADDR <address>] [USER <name>] [SKIPME YES|NO] "
        + "[MAXAGE <seconds>]";

    private const string TrackingUsage =
        "TRACKING ON|OFF [REDIRECT <id>] [BCAST] [PREFIX <prefix> ...] [OPTIN] [OPTOUT] [NOLOOP]";

    private static readonly string[] ClientTypes = ["normal", "master", "replica", "slave", "pubsub"];

    public static ConnectionCommand[] All { get; } =
    [
        new("client", arity: -2, NoScript | Loading | Stale | PrecedesCommand, AclCategories.Connection,
        [
            new("caching", arity: 3, AclCategories.None, "CACHING YES|NO", TrackingCommands.Caching)
            {
                IsNoMulti = true,
            },
            new("capa", arity: -3, AclCategories.None, "CAPA <capability> ...", SetCapabilities),
            new("getname", arity: 2, AclCategories.None, "GETNAME", GetName),
            new("getredir", arity: 2, AclCategories.None, "GETREDIR", (connection, _) => connection.RedirectId),
            new("id", arity: 2, AclCategories.None, "ID", (connection, _) => connection.Id),
            new("info", arity: 2, AclCategories.None, "INFO", (client, _) => Reply.Verbatim(ClientInfo.Format(client))),
            new("kill", arity: -3, AclCategories.Admin, KillUsage, Kill),
            new("list", arity: -2, AclCategories.Admin, "LIST [TYPE <type>] [ID <id> ...]", List),
            new("no-evict", arity: 3, AclCategories.Admin, "NO-EVICT ON|OFF", IgnoreSwitch),
            new("no-touch", arity: 3, AclCategories.None, "NO-TOUCH ON|OFF", SetNoTouch),
            new("pause", arity: -3, AclCategories.Admin, "PAUSE <milliseconds> [WRITE|ALL]", Pause) { MaxArity = 4 },
            new("reply", arity: 3, AclCategories.None, "REPLY ON|OFF|SKIP", SetReplyMode) { IsNoMulti = true },
            new("setinfo", arity: 4, AclCategories.None, "SETINFO LIB-NAME|LIB-VER <text>", SetInfo),
            new("setname", arity: 3, AclCategories.None, "SETNAME <name>", SetName),
            new("tracking", arity: -3, AclCategories.None, TrackingUsage, TrackingCommands.SetTracking)
            {
                IsNoMulti = true,
            },
            new("trackinginfo", arity: 2, AclCategories.None, "TRACKINGINFO", TrackingCommands.GetTrackingInfo),
            new("unblock", arity: -3, AclCategories.Admin, "UNBLOCK <id> [TIMEOUT|ERROR]", Unblock) { MaxArity = 4 },
            new("unpause", arity: 2, AclCategories.Admin, "UNPAUSE", Unpause),
        ]),
    ];

    /// <summary>Returns the error if a text cannot be the name of a connection, or else null.</summary>
    public static string? ValidateName(string name)
    {
        if (name.Length > Limits.MaxNameBytes)
        {
            return CommandException.DescribeLimit("ERR the client name is too long", name.Length, Limits.MaxNameBytes);
        }

        return IsPrintableWord(name) ? null : "ERR Client names cannot contain spaces, newlines or special characters.";
    }

    private static bool IsPrintableWord(string text) => text.All(character => character is > ' ' and <= '~');

    private static Reply GetName(RedisConnection connection, Arguments request) =>
        connection.Name.Length > 0 ? connection.Name : Reply.Null;

    private static Reply SetName(RedisConnection connection, Arguments request)
    {
        var name = request.GetString(2);
        if (ValidateName(name) is { } error)
        {
            return Reply.Error(error);
        }

        connection.Name = name;
        return Reply.Ok;
    }

    private static Reply SetInfo(RedisConnection connection, Arguments request)
    {
        var attribute = request.GetExcerpt(2);
        var value = request.GetString(3);
        var isName = request.GetChoice(2, "LIB-NAME"u8, "LIB-VER"u8, $"ERR Unrecognized option '{attribute}'");
        CommandException.ThrowIfOverLimit("ERR the value is too long", value.Length, Limits.MaxNameBytes);
        CommandException.ThrowIf(
            !IsPrintableWord(value),
            $"ERR {attribute.ToLowerInvariant()} cannot contain spaces, newlines or special characters.");
        if (isName)
        {
            connection.LibraryName = value;
        }
        else
        {
            connection.LibraryVersion = value;
        }

        return Reply.Ok;
    }

    // A client lists all that it understands, so the capabilities that have no use here are no error.
    private static Reply SetCapabilities(RedisConnection connection, Arguments request)
    {
        connection.FollowsRedirects |= request.Rest.Skip(1).Any(name => Ascii.EqualsIgnoreCase(name.Span, "redirect"));
        return Reply.Ok;
    }

    private static Reply SetNoTouch(RedisConnection connection, Arguments request)
    {
        CommandException.ThrowIf(!request.Is(2, "ON"u8) && !request.Is(2, "OFF"u8));
        connection.IsNoTouch = request.Is(2, "ON"u8);
        return Reply.Ok;
    }

    // NO-EVICT has no effect: any client can be disconnected when the memory for clients runs out.
    private static Reply IgnoreSwitch(RedisConnection connection, Arguments request)
    {
        CommandException.ThrowIf(!request.Is(2, "ON"u8) && !request.Is(2, "OFF"u8));
        return Reply.Ok;
    }

    private static Reply SetReplyMode(RedisConnection connection, Arguments request)
    {
        switch (request.GetExcerpt(2).ToUpperInvariant())
        {
            case "ON":
                connection.Replies.EnableReplies();
                return Reply.Ok;
            case "OFF":
                connection.Replies.DisableReplies();
                return Reply.None;
            case "SKIP":
                connection.Replies.SkipNextReply();
                return Reply.None;
            default:
                throw new CommandException();
        }
    }

    private static Reply Unblock(RedisConnection connection, Arguments request)
    {
        connection.Relay?.BeginUnrepeatable();
        var id = request.GetInteger(2);
        var isError = request.Count == 4
            && request.GetChoice(3, "ERROR"u8, "TIMEOUT"u8, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
        var target = GetVisibleClients(connection).FirstOrDefault(client => client.Id == id);
        var reply = isError ? Reply.Error("UNBLOCKED client unblocked via CLIENT UNBLOCK") : Reply.NullArray;
        return (target?.BlockedCommand?.Unblock(reply) ?? target?.WaitUnblocking?.TrySetResult(reply)) == true ? 1 : 0;
    }

    private static Reply Pause(RedisConnection connection, Arguments request)
    {
        connection.Relay?.BeginUnrepeatable();
        var includesReads = request.Count == 3
            || request.GetChoice(3, "ALL"u8, "WRITE"u8, "ERR CLIENT PAUSE mode must be WRITE or ALL");
        var durationMs = request.GetInteger(2, "ERR timeout is not an integer or out of range");
        CommandException.ThrowIf(durationMs < 0, "ERR timeout is negative");
        CommandException.ThrowIf(
            durationMs > long.MaxValue - connection.Server.Clock.NowMs, "ERR timeout is out of range");
        GetPause(connection).Begin(durationMs, includesReads);
        return Reply.Ok;
    }

    private static Reply Unpause(RedisConnection connection, Arguments request)
    {
        connection.Relay?.BeginUnrepeatable();
        GetPause(connection).Resume();
        return Reply.Ok;
    }

    private static ClientPause GetPause(RedisConnection connection) =>
        connection.IsReader ? connection.Server.ReaderPause : connection.Server.Pause;

    private static Reply List(RedisConnection connection, Arguments request)
    {
        IEnumerable<RedisConnection> clients;
        if (request.Count > 3 && request.Is(2, "ID"u8))
        {
            var ids = request.Rest
                .Skip(2)
                .Select(id => Arguments.ParseInteger(id.Span, "ERR Invalid client ID"))
                .ToHashSet();
            clients = GetVisibleClients(connection).Where(client => ids.Contains(client.Id));
        }
        else
        {
            clients = FilterClients(connection, request.ParseOptions(2, "TYPE 1"), skipsSelfByDefault: false);
        }

        return Reply.Verbatim(string.Concat(clients.Select(ClientInfo.Format)));
    }

    private static Reply Kill(RedisConnection connection, Arguments request)
    {
        connection.Relay?.BeginUnrepeatable();
        if (request.Count == 3)
        {
            var address = request.GetString(2);
            var killedCount = KillAll(
                GetVisibleClients(connection).Where(client => client.RemoteAddress == address));
            return killedCount > 0 ? Reply.Ok : Reply.Error("ERR No such client");
        }

        var filters = request.ParseOptions(2, "ID 1", "TYPE 1", "ADDR 1", "LADDR 1", "USER 1", "SKIPME 1", "MAXAGE 1");
        return KillAll(FilterClients(connection, filters, skipsSelfByDefault: true));
    }

    private static int KillAll(IEnumerable<RedisConnection> clients)
    {
        var targets = clients.ToList();
        targets.ForEach(client => client.Kill());
        return targets.Count;
    }

    // The reader endpoint is a server of its own. Killing its clients must spare the leader's writers.
    private static IEnumerable<RedisConnection> GetVisibleClients(RedisConnection connection) =>
        connection.Server.LiveConnections.Where(
            client => !connection.IsReader || client is { IsReader: true, Id: not RelayBroadcast.ClientId });

    // Returns the clients that match every given filter.
    private static IEnumerable<RedisConnection> FilterClients(
        RedisConnection connection, RequestOptions filters, bool skipsSelfByDefault)
    {
        var server = connection.Server;
        var id = filters.GetInteger("ID", "ERR client-id should be greater than 0", min: 1);
        var minAgeSeconds = filters.GetInteger("MAXAGE", "ERR maxage is not an integer or out of range");
        CommandException.ThrowIf(minAgeSeconds < 1, "ERR maxage should be greater than 0");

        var type = filters.GetExcerpt("TYPE");
        CommandException.ThrowIf(
            type is not null && !ClientTypes.Contains(type.ToLowerInvariant()), $"ERR Unknown client type '{type}'");

        var userName = filters.GetString("USER");
        CommandException.ThrowIf(
            userName is not null && server.Users.Current.Find(userName) is null,
            $"ERR No such user '{filters.GetExcerpt("USER")}'");

        var address = filters.GetString("ADDR");
        var localAddress = filters.GetString("LADDR");
        var skipsSelf = filters.GetExcerpt("SKIPME")?.ToUpperInvariant() switch
        {
            null => skipsSelfByDefault,
            "YES" => true,
            "NO" => false,
            _ => throw new CommandException(),
        };

        return GetVisibleClients(connection).Where(client =>
            (id is null || client.Id == id)
            && (type is null || type.Equals(GetClientType(client), StringComparison.OrdinalIgnoreCase))
            && (userName is null || client.Session.User?.Name == userName)
            && (address is null || client.RemoteAddress == address)
            && (localAddress is null || client.LocalAddress == localAddress)
            && (!skipsSelf || client != connection)
            && (minAgeSeconds is null || server.Time.GetElapsedTime(client.ConnectedAt).TotalSeconds >= minAgeSeconds));
    }

    private static string GetClientType(RedisConnection client) => client.IsSubscribed ? "pubsub" : "normal";
}
