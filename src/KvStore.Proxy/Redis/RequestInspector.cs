using System.Collections.Frozen;
using KvStore.Node.Redis.Commands;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;

namespace KvStore.Node.Proxy.Redis;

/// <summary>Examines the requests that a failure has left unanswered.</summary>
internal static class RequestInspector
{
    // The commands without the flag ReadOnly that affect nothing but their own connection.
    private static readonly FrozenSet<string> SessionCommands = FrozenSet.Create(
        "auth", "hello", "select", "reset", "quit", "ping", "echo", "time", "info", "role", "command",
        "multi", "exec", "discard", "watch", "unwatch", "wait", "waitaof", "monitor", "pubsub",
        "subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe");

    /// <summary>Returns whether the unanswered requests can be sent again, even if they have been executed.</summary>
    public static bool CanRepeat(RequestLog log)
    {
        // The answered requests are the ones that an open MULTI has queued.
        var hasExec = Parse(log.Unanswered).Any(request => request.Is(0, "EXEC"u8));
        return AreRepeatable(log.Unanswered) && (!hasExec || AreRepeatable(log.Answered));
    }

    /// <summary>Returns whether a request can block its client, like <c>BRPOP</c>.</summary>
    public static bool IsBlocking(Arguments request) =>
        BuiltInCommands.Table.Find(request[0].Span)?.Has(CommandFlags.Blocking) == true;

    /// <summary>Returns the complete requests, each of which is valid until the next one is read.</summary>
    public static IEnumerable<Arguments> Parse(ReadOnlyMemory<byte> bytes)
    {
        var reader = new RequestReader();
        var input = new ReadOnlySequence<byte>(bytes);
        while (reader.TryRead(ref input, out var request))
        {
            yield return request;
        }
    }

    // Whatever the reader stops at counts as a write. Empty lines, which get no reply, are skipped.
    private static bool AreRepeatable(ReadOnlyMemory<byte> bytes)
    {
        var reader = new RequestReader();
        var input = new ReadOnlySequence<byte>(bytes);
        while (reader.TryRead(ref input, out var request))
        {
            if (!IsRepeatable(request))
            {
                return false;
            }
        }

        return input.IsEmpty;
    }

    private static bool IsRepeatable(Arguments request) => BuiltInCommands.Table.Find(request[0].Span) switch
    {
        { Name: "client" } => request.Count < 2 || !(request.Is(1, "KILL"u8) || request.Is(1, "UNBLOCK"u8)),
        { } command => command.Has(CommandFlags.ReadOnly) || SessionCommands.Contains(command.Name),
        null => false, // The leader may run a newer release that has the command.
    };
}
