using System.Net;
using KvStore.Node.Telemetry;
using KvStore.Resp;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>The server span of a Redis write, with the attributes of OpenTelemetry's database conventions.</summary>
internal static class CommandSpan
{
    private const int MaxNameLength = 128;
    private const int MaxCodeLength = 20;

    /// <summary>Starts the span, in the client's trace if it has named one.</summary>
    /// <param name="key">The first key; empty if there is none. No other argument is recorded.</param>
    /// <returns>Null if the command is not sampled.</returns>
    public static Activity? Start(RedisConnection connection, string name, ReadOnlySpan<byte> key)
    {
        if (NodeTracing.StartRequest(name, connection.TraceParent ?? default) is not { } span)
        {
            return null;
        }

        var operation = name.ToUpperInvariant();
        var hasKey = !key.IsEmpty && connection.Server.Options.TracesKeys;
        var client = connection.RemoteEndPoint as IPEndPoint;
        var clientName = connection.Name[..Math.Min(connection.Name.Length, MaxNameLength)];
        span.DisplayName = operation;
        return span
            .SetTag("db.system.name", "redis")
            .SetTag("db.operation.name", operation)
            .SetTag("db.namespace", $"{connection.Database}")
            .SetTag("db.query.text", hasKey ? $"{operation} {PrintableText.QuoteKey(key)}" : operation)
            .SetTag("client.address", client?.Address.ToString())
            .SetTag("client.port", client?.Port)
            .SetTag("user.name", connection.Session.User?.Name)
            .SetTag("kvstore.client.id", connection.Id)
            .SetTag("kvstore.client.name", clientName.Length > 0 ? clientName : null);
    }

    /// <summary>Marks the span as failed by an error reply, whose text can quote values and is left out.</summary>
    public static void SetReply(Activity span, Reply reply)
    {
        if (reply.Kind == ReplyKind.Error)
        {
            // A script can choose any text.
            var text = reply.Text.Span;
            var length = text.IndexOfAnyExceptInRange((byte)'A', (byte)'Z') is >= 0 and var end ? end : text.Length;
            var code = length is > 1 and <= MaxCodeLength ? Encoding.ASCII.GetString(text[..length]) : "ERR";
            span.SetTag("db.response.status_code", code).SetError(code, description: null);
        }
    }
}
