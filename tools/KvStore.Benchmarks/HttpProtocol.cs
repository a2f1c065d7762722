using System.Buffers.Text;

namespace KvStore.Benchmarks;

/// <summary>
/// JSON over HTTP/1.1 with keep-alive, for KvStore's HTTP API and for etcd's gRPC gateway. Every request reuses one
/// buffer, in which only the key and the value are overwritten.
/// </summary>
/// <param name="requestTemplate">The request, with placeholders for the key and the value.</param>
/// <param name="expectedField">A JSON property that every successful response contains.</param>
internal sealed class HttpProtocol(string requestTemplate, string expectedField) : IProtocol
{
    private const string VersionAndHost = " HTTP/1.1\r\nHost: localhost\r\n";
    private const string KeyPrefix = "key";
    private const string KeyPlaceholder = KeyPrefix + "0000000000";
    private const char ValueMarker = '~';

    // etcd's gateway decodes keys as base64, so their length must be a multiple of four.
    private const string EtcdKeyPlaceholder = KeyPlaceholder + "000";

    private readonly Random _random = new(1);
    private readonly byte[] _request = Encoding.ASCII.GetBytes(requestTemplate);
    private readonly int _keyOffset = requestTemplate.IndexOf(KeyPlaceholder, StringComparison.Ordinal);
    private readonly int _valueOffset = requestTemplate.IndexOf(ValueMarker);
    private readonly int _valueLength = requestTemplate.Count(character => character == ValueMarker);
    private readonly byte[] _expectedField = Encoding.ASCII.GetBytes($"\"{expectedField}\":");

    /// <summary>Creates KvStore's local read, <c>GET /keys/{key}</c>.</summary>
    public static HttpProtocol CreateRead() => CreateGet("/keys/", "value");

    /// <summary>Creates a <c>GET</c> of a path that ends in "key" and the key's number, in ten digits.</summary>
    public static HttpProtocol CreateGet(string pathPrefix, string expectedField) =>
        new($"GET {pathPrefix}{KeyPlaceholder}{VersionAndHost}\r\n", expectedField);

    /// <summary>Creates KvStore's write, <c>POST /keys</c>, which returns 200 once it has reached its quorum.</summary>
    public static HttpProtocol CreateWrite(int valueBytes)
    {
        var body = $$"""{"key":"{{KeyPlaceholder}}","value":"{{new string(ValueMarker, valueBytes)}}"}""";
        return CreatePost("/keys", body, "version");
    }

    /// <summary>Creates etcd's serializable read, which is served locally like the reads of the other stores.</summary>
    public static HttpProtocol CreateEtcdRead() =>
        CreatePost("/v3/kv/range", $$"""{"key":"{{EtcdKeyPlaceholder}}","serializable":true}""", "kvs");

    /// <summary>Creates etcd's write, which returns once a majority of the members have it.</summary>
    public static HttpProtocol CreateEtcdWrite(int valueBytes)
    {
        // Base64 encodes three bytes in four characters. The remaining one or two bytes are a fixed, padded group.
        var finalGroup = (valueBytes % 3) switch
        {
            0 => "",
            1 => "AA==",
            _ => "AAA=",
        };
        var value = new string(ValueMarker, valueBytes / 3 * 4) + finalGroup;
        return CreatePost("/v3/kv/put", $$"""{"key":"{{EtcdKeyPlaceholder}}","value":"{{value}}"}""", "header");
    }

    public ReadOnlySpan<byte> FormatRequest(int key)
    {
        key.TryFormat(_request.AsSpan(_keyOffset + KeyPrefix.Length), out _, "D10");
        if (_valueOffset >= 0)
        {
            RandomText.Next(_random, _valueLength).CopyTo(_request.AsSpan(_valueOffset));
        }

        return _request;
    }

    public bool TryParseResponse(ReadOnlySpan<byte> received, out bool isSuccess)
    {
        isSuccess = received.StartsWith("HTTP/1.1 200 "u8) && received.IndexOf(_expectedField) > 0;
        var blankLine = "\r\n\r\n"u8;
        var blankLineOffset = received.IndexOf(blankLine);
        if (blankLineOffset < 0)
        {
            return false;
        }

        var headerLength = blankLineOffset + blankLine.Length;
        var contentLengthHeader = "\r\nContent-Length: "u8;
        var contentLengthOffset = received[..headerLength].IndexOf(contentLengthHeader);
        if (contentLengthOffset < 0)
        {
            // The body is chunked. JSON escapes line breaks, so the data cannot be mistaken for the final chunk.
            return received.EndsWith("\r\n0\r\n\r\n"u8);
        }

        var contentLength = received[(contentLengthOffset + contentLengthHeader.Length)..];
        return Utf8Parser.TryParse(contentLength, out int bodyLength, out _)
            && received.Length >= headerLength + bodyLength;
    }

    private static HttpProtocol CreatePost(string path, string body, string expectedField) => new(
        $"POST {path}{VersionAndHost}Content-Type: application/json\r\nContent-Length: {body.Length}\r\n\r\n{body}",
        expectedField);
}
