using KvStore.Commands;
using KvStore.Node.ExactlyOnce;
using KvStore.Resp;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>Executes this node's part of a <see cref="RelayBroadcast"/>.</summary>
internal static class BroadcastExecution
{
    /// <summary>Returns whether a reader's request concerns other readers, which can be on any node.</summary>
    public static bool AppliesTo(Command command, Arguments request) => command switch
    {
        ConnectionCommand { Name: "client" } =>
            command.FindSubcommand(request)?.Name is "kill" or "list" or "unblock" or "pause" or "unpause",
        IKillsScripts script => script.IsKill(request),
        _ => false,
    };

    /// <summary>Executes a request for which <see cref="AppliesTo"/> holds, and sends the proxy the result.</summary>
    public static async ValueTask ExecuteAsync(Command command, RedisConnection connection, Arguments request)
    {
        CommandException.ThrowIf(
            command.FindSubcommand(request)?.Name == "pause" && connection.Server.Queries.HasOlderPeer,
            "TRYAGAIN A node of an earlier release would pause all its clients. Finish the upgrade first.");
        await connection.Output.DrainAsync(drainAll: true);
        var part = command is IKillsScripts script
            ? script.Kill(connection, request)
            : ((ConnectionCommand)command).Execute(connection, request);
        var login = new SessionSettings
        {
            Credentials = connection.Session.Credentials,
            Name = "",
            LibraryName = "",
            LibraryVersion = "",
        };
        var encoded = new ArrayBufferWriter<byte>();
        encoded.WriteCommand([command.Name, .. request.Rest.Select(argument => (Reply)argument)]);
        var replies = connection.Replies;
        var isSuppressed = replies.AreDisabled || replies.IsSkippingNext;
        var broadcast = new RelayBroadcast(
            login.ToCommands(), encoded.WrittenSpan.ToArray(), part, replies.IsResp3, isSuppressed);
        connection.Relay!.Output.WriteFrame(RelayFrame.Broadcast, broadcast.ToPayload());
    }
}
