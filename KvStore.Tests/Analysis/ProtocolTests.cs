using System.Text.Json;
using KvStore.Benchmarks;

namespace KvStore.Tests.Analysis;

/// <summary>Tests how the benchmark formats requests and parses responses.</summary>
public class ProtocolTests
{
    private const string ChunkedHeaders = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";

    [Fact]
    public void Each_HTTP_write_contains_its_key_and_a_different_value()
    {
        var protocol = HttpProtocol.CreateWrite(valueBytes: 100);

        var first = FormatBody(123456);
        var second = FormatBody(7);

        Assert.Equal(("key0000123456", "key0000000007"), (first["key"], second["key"]));
        Assert.Equal((100, 100), (first["value"].Length, second["value"].Length));
        Assert.NotEqual(first["value"], second["value"]);

        Dictionary<string, string> FormatBody(int key)
        {
            var (headers, body) = FormatHttpRequest(protocol, key);
            Assert.StartsWith("POST /keys HTTP/1.1\r\n", headers, StringComparison.Ordinal);
            Assert.EndsWith($"Content-Length: {body.Length}", headers, StringComparison.Ordinal);
            return JsonSerializer.Deserialize<Dictionary<string, string>>(body)!;
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(100)]
    [InlineData(1 << 20)]
    public void An_etcd_write_contains_its_key_and_a_value_of_the_requested_size_in_base64(int valueBytes)
    {
        var protocol = HttpProtocol.CreateEtcdWrite(valueBytes);

        var first = FormatBody(123456);
        var second = FormatBody(7);

        Assert.NotEqual(first["key"], second["key"]);
        Assert.Equal((valueBytes, valueBytes), (first["value"].Length, second["value"].Length));

        Dictionary<string, byte[]> FormatBody(int key) =>
            JsonSerializer.Deserialize<Dictionary<string, byte[]>>(FormatHttpRequest(protocol, key).Body)!;
    }

    [Fact]
    public void Redis_requests_are_GET_or_SET_with_an_optional_pipelined_WAIT()
    {
        const string Set = "\\*3\r\n\\$3\r\nSET\r\n\\$13\r\nkey0000000007\r\n\\$100\r\n[+/a-zA-Z0-9]{100}\r\n";
        const string Wait = "\\*3\r\n\\$4\r\nWAIT\r\n\\$1\r\n3\r\n\\$4\r\n5000\r\n";

        Assert.Matches($"^{Set}$", FormatRequest(CreateRedisWrite(replicas: 0), 7));
        Assert.Matches($"^{Set}{Wait}$", FormatRequest(CreateRedisWrite(replicas: 3), 7));
        Assert.Equal("*2\r\n$3\r\nGET\r\n$13\r\nkey0000000007\r\n", FormatRequest(CreateRedisRead(), 7));
    }

    [Theory]
    [InlineData("HTTP/1.1 200 OK\r\nContent-Length: 11\r\nServer: x\r\n\r\n{\"value\":1}", true)]
    [InlineData("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", false)]
    [InlineData("HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n", false)]
    [InlineData(ChunkedHeaders + "b\r\n{\"value\":1}\r\n1\r\n0\r\n0\r\n\r\n", true)]
    public void An_HTTP_request_succeeds_with_status_200_and_the_expected_field(string response, bool isSuccess) =>
        AssertParses(HttpProtocol.CreateRead(), response, isSuccess);

    [Theory]
    [InlineData(3, "+OK\r\n:3\r\n", true)]
    [InlineData(3, "+OK\r\n:5\r\n", true)]
    [InlineData(3, "+OK\r\n:2\r\n", false)]
    [InlineData(3, "-MISCONF no\r\n:3\r\n", false)]
    [InlineData(3, "+OK\r\n-ERR no\r\n", false)]
    [InlineData(0, "+OK\r\n", true)]
    [InlineData(0, "-ERR no\r\n", false)]
    public void A_Redis_write_succeeds_with_OK_and_enough_replicas(int replicas, string response, bool isSuccess) =>
        AssertParses(CreateRedisWrite(replicas), response, isSuccess);

    [Theory]
    [InlineData("$3\r\nabc\r\n", true)]
    [InlineData("$0\r\n\r\n", true)]
    [InlineData("$-1\r\n", false)]
    [InlineData("-ERR no\r\n", false)]
    public void A_Redis_read_succeeds_if_it_returns_a_value(string response, bool isSuccess) =>
        AssertParses(CreateRedisRead(), response, isSuccess);

    private static IProtocol CreateRedisRead() => RedisProtocol.CreateRead().Invoke();

    private static IProtocol CreateRedisWrite(int replicas) =>
        RedisProtocol.CreateWrite(replicas, valueBytes: 100).Invoke();

    private static string FormatRequest(IProtocol protocol, int key) =>
        Encoding.ASCII.GetString(protocol.FormatRequest(key));

    private static (string Headers, string Body) FormatHttpRequest(IProtocol protocol, int key)
    {
        var sections = FormatRequest(protocol, key).Split("\r\n\r\n");
        return (sections[0], sections[1]);
    }

    // Also asserts that no proper prefix of the response counts as complete.
    private static void AssertParses(IProtocol protocol, string response, bool expectedSuccess)
    {
        protocol.FormatRequest(key: 0);
        var bytes = Encoding.ASCII.GetBytes(response);
        for (var length = 1; length < bytes.Length; length++)
        {
            Assert.False(protocol.TryParseResponse(bytes.AsSpan(0, length), out _), $"Complete after {length} bytes.");
        }

        Assert.True(protocol.TryParseResponse(bytes, out var isSuccess));
        Assert.Equal(expectedSuccess, isSuccess);
    }
}
