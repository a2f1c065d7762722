using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Node.Redis.PubSub;
using KvStore.Resp;

namespace KvStore.Node.Redis.Commands.Server;

/// <summary>The commands that show what clients do.</summary>
internal static class MonitorCommands
{
    private const int ArgumentsMax = 1_000;
    private const int ArgumentBytesMax = 1_000;

    public static Command[] All { get; } =
    [
        new AsyncCommand("monitor", 1, "admin noscript loading stale", static (connection, _) =>
            Task.FromResult(Monitor(connection))),
        new ConnectionCommand(
            "slowlog",
            -2,
            "noscript loading stale",
            static (connection, request) => connection.Listener.SlowLog.Answer(request)),
    ];

    /// <summary>A command in a line, as <c>MONITOR</c> shows it.</summary>
    public static string Describe(RedisConnection connection, Arguments request)
    {
        var nowMs = connection.Listener.Loop.ClusterTimeMs;
        var text = new StringBuilder($"{nowMs / 1_000}.{nowMs % 1_000:000}000 [0 {connection.Address}]");
        for (var i = 0; i < Math.Min(request.Count, ArgumentsMax); i++)
        {
            text.Append(" \"");
            foreach (var letter in request[i].Span[..Math.Min(request[i].Length, ArgumentBytesMax)])
            {
                _ = letter switch
                {
                    (byte)'"' or (byte)'\\' => text.Append('\\').Append((char)letter),
                    (byte)'\n' => text.Append("\\n"),
                    (byte)'\r' => text.Append("\\r"),
                    (byte)'\t' => text.Append("\\t"),
                    >= (byte)' ' and <= (byte)'~' => text.Append((char)letter),
                    _ => text.Append($"\\x{letter:x2}"),
                };
            }

            text.Append(request[i].Length > ArgumentBytesMax ? "…\"" : "\"");
        }

        return text.Append(request.Count > ArgumentsMax ? " …" : "").ToString();
    }

    // What is before it has its reply first. Like messages, what others do waits for this client, and never they.
    private static Reply Monitor(RedisConnection connection)
    {
        connection.Listener.Channels.Add(
            ChannelKind.Monitor, ByteString.Empty, connection.Subscriber ??= new Subscriber(connection));
        return Reply.Ok;
    }
}
