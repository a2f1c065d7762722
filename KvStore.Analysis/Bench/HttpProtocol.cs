using System.Buffers.Text;

namespace KvStore.Analysis.Bench;

/// <summary>JSON over HTTP/1.1 with keep-alive: that of KvStore, and that of etcd's gateway.</summary>
/// <param name="field">What a good answer has in it.</param>
internal sealed class HttpProtocol(string request, string field) : Protocol(request)
{
    private const string Host = " HTTP/1.1\r\nHost: localhost\r\n";

    // In base64, as the gateway wants it, a key is a whole number of groups of four.
    private const string EtcdKey = Key + "000";

    private readonly byte[] _field = Encoding.ASCII.GetBytes($"\"{field}\":");

    /// <summary><c>GET /keys/{key}</c>.</summary>
    public static HttpProtocol Reads() => new($"GET /keys/{Key}{Host}\r\n", "value");

    /// <summary><c>POST /keys</c>: answered with 200 when the write has its quorum.</summary>
    public static HttpProtocol Writes(int valueBytes) =>
        Post("/keys", $$"""{"key":"{{Key}}","value":"{{Value(valueBytes)}}"}""", "version");

    /// <summary>A read of what this member has, as the others are asked for it.</summary>
    public static HttpProtocol EtcdReads() =>
        Post("/v3/kv/range", $$"""{"key":"{{EtcdKey}}","serializable":true}""", "kvs");

    /// <summary>Answered when a majority of the members has the write.</summary>
    public static HttpProtocol EtcdWrites(int valueBytes)
    {
        // In base64 four characters hold three bytes.
        var value = Value(valueBytes / 3 * 4) + (valueBytes % 3) switch { 0 => "", 1 => "AA==", _ => "AAA=" };
        return Post("/v3/kv/put", $$"""{"key":"{{EtcdKey}}","value":"{{value}}"}""", "header");
    }

    public override bool IsWhole(ReadOnlySpan<byte> received, out bool isGood)
    {
        isGood = received.StartsWith("HTTP/1.1 200 "u8) && received.IndexOf(_field) > 0;
        var headBytes = received.IndexOf("\r\n\r\n"u8) + 4;
        if (headBytes < 4)
        {
            return false;
        }

        var length = "\r\nContent-Length: "u8;
        var lengthAt = received[..headBytes].IndexOf(length);

        // JSON escapes line ends, so only the last chunk looks like the last chunk.
        return lengthAt < 0
            ? received.EndsWith("\r\n0\r\n\r\n"u8)
            : Utf8Parser.TryParse(received[(lengthAt + length.Length)..], out int bodyBytes, out _)
                && received.Length >= headBytes + bodyBytes;
    }

    private static HttpProtocol Post(string path, string body, string field) =>
        new($"POST {path}{Host}Content-Type: application/json\r\nContent-Length: {body.Length}\r\n\r\n{body}", field);
}
