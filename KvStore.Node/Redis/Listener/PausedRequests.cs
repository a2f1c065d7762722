using System.Collections.Frozen;
using KvStore.Commands;
using KvStore.Node.Sharding;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>Decides which Redis requests wait during a <c>CLIENT PAUSE</c>, or for the owner of a slot.</summary>
internal static class PausedRequests
{
    // The commands outside of @write that Redis holds back with the writes.
    private static readonly FrozenSet<string> OtherWrites =
        FrozenSet.Create("eval", "evalsha", "fcall", "pfcount", "publish", "spublish");

    /// <summary>Waits until a request that has been read may execute.</summary>
    /// <returns>False if the request must be dropped, because its client is gone or must leave.</returns>
    public static async Task<bool> WaitAsync(RedisConnection connection, Arguments request)
    {
        // A login and a proxy's attempt to attach a session both have a deadline. An error need not wait.
        if (connection is { HasSession: true, Session.User: null }
            || connection.Relay is { IsRestoring: true } or { IsRecovering: true }
            || connection.Server.Commands.Find(request[0].Span) is not { } command
            || (connection.IsUnauthenticated && command.Has(CommandFlags.NoAuth))
            || (connection.IsInSubscribedMode && !command.Has(CommandFlags.AllowedWhileSubscribed))
            || !command.AcceptsArgumentCount(request.Count))
        {
            return true;
        }

        var mayWrite = command.Name == "exec" && connection.Multi is { } multi
            ? multi.Queued.Any(queued => MayWrite(queued.Command, queued.Request))
            : MayWrite(command, request);
        while (!connection.IsClosing
            && FindWait(connection, command, request, mayWrite) is { IsCompleted: false } resumed)
        {
            if (connection.IsCloseRequested)
            {
                // The request must not run here. The request loop hands a proxy's client over before it would.
                connection.IsClosing = connection.Relay is null;
                break;
            }

            await connection.WaitWhilePausedAsync(resumed);
            connection.IsClosing |= connection.Disconnected.IsCancellationRequested;
        }

        return !connection.IsClosing && !connection.IsKilled;
    }

    private static Task FindWait(RedisConnection connection, Command command, Arguments request, bool mayWrite)
    {
        var server = connection.Server;
        var resumed = server.Pause.WaitUntilResumedAsync(mayWrite);
        if (resumed.IsCompleted && connection.IsReader)
        {
            resumed = server.ReaderPause.WaitUntilResumedAsync(mayWrite);
        }

        if (!resumed.IsCompleted || server.Shards is not { } shards)
        {
            return resumed;
        }

        var slot = RequestSlots.Find(command, request);
        return !shards.FirstCheck.IsCompleted && (slot != RequestSlots.None || ShardRouter.UsesUnnamedKeys(command))
            ? shards.FirstCheck
            : shards.WaitForHandoverAsync(command.Name is "flushall" or "flushdb" ? null : slot);
    }

    private static bool MayWrite(Command command, Arguments request) => OtherWrites.Contains(command.Name)
        || (command.FindSubcommand(request)?.Categories ?? command.Categories).HasFlag(AclCategories.Write);
}
