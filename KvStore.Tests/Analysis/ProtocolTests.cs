using System.Text.Json;
using KvStore.Analysis.Bench;

namespace KvStore.Tests.Analysis;

/// <summary>What the benchmark says to stores, and what it takes for an answer.</summary>
public class ProtocolTests
{
    private const string Chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";

    [Fact]
    public void A_write_over_HTTP_has_its_key_and_another_value_each_time()
    {
        var protocol = HttpProtocol.Writes(100);
        int[] keys = [123456, 7];
        var bodies = keys
            .Select(key => Encoding.ASCII.GetString(protocol.Request(key)).Split("\r\n\r\n"))
            .Select(parts =>
            {
                Assert.StartsWith("POST /keys HTTP/1.1\r\n", parts[0], StringComparison.Ordinal);
                Assert.EndsWith($"Content-Length: {parts[1].Length}", parts[0], StringComparison.Ordinal);
                return JsonSerializer.Deserialize<Dictionary<string, string>>(parts[1])!;
            }).ToList();

        Assert.Equal(["key0000123456", "key0000000007"], bodies.Select(body => body["key"]));
        Assert.All(bodies, body => Assert.Equal(100, body["value"].Length));
        Assert.NotEqual(bodies[0]["value"], bodies[1]["value"]);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(100)]
    [InlineData(1 << 20)]
    public void A_write_to_etcd_has_its_key_and_a_value_of_that_length_in_base64(int valueBytes)
    {
        var protocol = HttpProtocol.EtcdWrites(valueBytes);
        int[] keys = [123456, 7];
        var bodies = keys.Select(key => Encoding.ASCII.GetString(protocol.Request(key)).Split("\r\n\r\n")[1])
            .Select(body => JsonSerializer.Deserialize<Dictionary<string, byte[]>>(body)!).ToList();

        Assert.NotEqual(bodies[0]["key"], bodies[1]["key"]);
        Assert.All(bodies, body => Assert.Equal(valueBytes, body["value"].Length));
    }

    [Fact]
    public void A_write_to_Redis_is_SET_and_for_replicas_WAIT_in_one_packet()
    {
        const string Set = "\\*3\r\n\\$3\r\nSET\r\n\\$13\r\nkey0000000007\r\n\\$100\r\n[+/a-zA-Z0-9]{100}\r\n";
        const string Wait = "\\*3\r\n\\$4\r\nWAIT\r\n\\$1\r\n3\r\n\\$4\r\n5000\r\n";

        Assert.Matches(
            $"^{Set}$", Encoding.ASCII.GetString(RedisProtocol.Writes(replicas: 0, valueBytes: 100).Request(7)));
        Assert.Matches(
            $"^{Set}{Wait}$", Encoding.ASCII.GetString(RedisProtocol.Writes(replicas: 3, valueBytes: 100).Request(7)));
        Assert.Equal(
            "*2\r\n$3\r\nGET\r\n$13\r\nkey0000000007\r\n", Encoding.ASCII.GetString(RedisProtocol.Reads().Request(7)));
    }

    [Theory]
    [InlineData("HTTP/1.1 200 OK\r\nContent-Length: 11\r\nServer: x\r\n\r\n{\"value\":1}", true)]
    [InlineData("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", false)]
    [InlineData("HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n", false)]
    [InlineData(Chunked + "b\r\n{\"value\":1}\r\n1\r\n0\r\n0\r\n\r\n", true)]
    public void An_answer_over_HTTP_is_whole_with_its_last_byte_and_good_with_200_and_what_was_asked_for(
        string answer, bool isGood) =>
        Expect(HttpProtocol.Reads(), answer, isGood);

    [Theory]
    [InlineData(3, "+OK\r\n:3\r\n", true)]
    [InlineData(3, "+OK\r\n:5\r\n", true)]
    [InlineData(3, "+OK\r\n:2\r\n", false)]
    [InlineData(3, "-MISCONF no\r\n:3\r\n", false)]
    [InlineData(3, "+OK\r\n-ERR no\r\n", false)]
    [InlineData(0, "+OK\r\n", true)]
    [InlineData(0, "-ERR no\r\n", false)]
    public void A_write_to_Redis_is_good_when_it_is_OK_and_enough_replicas_have_it(
        int replicas, string answer, bool isGood) =>
        Expect(RedisProtocol.Writes(replicas, valueBytes: 100), answer, isGood);

    [Theory]
    [InlineData("$3\r\nabc\r\n", true)]
    [InlineData("$0\r\n\r\n", true)]
    [InlineData("$-1\r\n", false)]
    [InlineData("-ERR no\r\n", false)]
    public void A_read_from_Redis_is_good_when_there_is_a_value(string answer, bool isGood) =>
        Expect(RedisProtocol.Reads(), answer, isGood);

    private static void Expect(Protocol protocol, string answer, bool isGood)
    {
        var bytes = Encoding.ASCII.GetBytes(answer);
        for (var count = 1; count < bytes.Length; count++)
        {
            Assert.False(protocol.IsWhole(bytes.AsSpan(0, count), out _), $"{count} bytes");
        }

        Assert.True(protocol.IsWhole(bytes, out var found));
        Assert.Equal(isGood, found);
    }
}
