using System.Buffers;
using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Resp;

namespace KvStore.Tests.Redis;

/// <summary>Tests request handling with malformed and random input.</summary>
public sealed class RequestReaderTests
{
    private const int Seed = 1;
    private const int Rounds = 20_000;

    private static readonly string[] Words =
    [
        "get", "set", "a", "b", "", " ", "0", "-1", "1", "007", "9223372036854775807", "-9223372036854775808", "1.5",
        "nx", "xx", "gt", "get", "ex", "px", "exat", "pxat", "keepttl", "persist", "\r\n", "\0", "é", "*", "[a-", "\\",
        "*3\r\n$3\r\nset", "\"", "a long argument that takes more room than the others",
    ];

    [Theory]
    [InlineData("*2\r\n$3\r\nGET\r\n$1\r\na\r\n", "GET|a")]
    [InlineData("*1\r\n$4\r\nPING\r\nGET a\r\n*0\r\n\r\nPING\n", "PING", "GET|a", "PING")]
    [InlineData("SET  a\t\"two words\" ''\r\n", "SET|a|two words|")]
    [InlineData("*2\r\n$4\r\nECHO\r\n$4\r\n\r\n\r\n\r\n", "ECHO|\r\n\r\n")]
    [InlineData("*x\r\n", "Protocol error: invalid multibulk length")]
    [InlineData("*2147483648\r\n", "Protocol error: invalid multibulk length")]
    [InlineData("*1\r\nPING\r\n", "Protocol error: expected '$', got 'P'")]
    [InlineData("*01\r\n$1\r\na\r\n", "Protocol error: invalid multibulk length")]
    [InlineData("*1\r\n$01\r\na\r\n", "Protocol error: invalid bulk length")]
    [InlineData("*1\r\n$4294967297\r\na\r\n", "Protocol error: invalid bulk length")]
    [InlineData("*1\r\n$-1\r\n", "Protocol error: invalid bulk length")]
    [InlineData("*1\r\n$536870913\r\n", "Protocol error: invalid bulk length")]
    [InlineData("SET a \"b\r\n", "Protocol error: unbalanced quotes in request")]
    public void Resp_arrays_and_inline_commands_are_parsed_as_in_Redis(string sent, params string[] requests) =>
        Assert.Equal(requests, Read(Encoding.UTF8.GetBytes(sent)));

    [Fact]
    public void An_overlong_line_is_a_protocol_error()
    {
        Assert.Equal(["Protocol error: too big inline request"], Read(new byte[70_000]));
        Assert.Equal(["Protocol error: too big mbulk count string"], Read([(byte)'*', .. new byte[70_000]]));
        Assert.Equal(["Protocol error: too big bulk count string"], Read([.. "*1\r\n$"u8, .. new byte[70_000]]));
    }

    [Fact]
    public void Peeking_at_a_truncated_pipeline_finds_the_first_argument_of_each_complete_request()
    {
        string[][] requests = [["GET", "a"], ["SET", "", "*2\r\n$1\r\n"], ["MGET", "a longer key", "b", "c"]];
        var pipeline = requests.SelectMany(Encode).ToArray();
        for (var length = 0; length <= pipeline.Length; length++)
        {
            var sent = pipeline[..length];

            Assert.Equal(requests.Take(Read(sent).Count).Select(request => request[1]), Peek(sent, maxCount: 4));
        }

        Assert.Equal(["a", ""], Peek(pipeline, maxCount: 2));
    }

    [Theory]
    [InlineData("*1\r\n$4\r\nPING\r\n")]
    [InlineData("GET b\r\n")]
    [InlineData("*2\r\n$3\r\nGET\r\n$-1\r\n")]
    [InlineData("*2\r\n$3\r\nGET\r\n$2147483647\r\n")]
    public void Peeking_stops_at_a_request_that_has_no_argument_or_is_inline_or_malformed(string request)
    {
        var get = Encode(["GET", "a"]);

        Assert.Equal(["a"], Peek([.. get, .. Encoding.UTF8.GetBytes(request), .. get], maxCount: 4));
    }

    [Fact]
    public void No_command_throws_on_random_arguments()
    {
        // Invalid arguments must produce an error reply, never an unhandled exception.
        var random = new Random(Seed);
        var commands = BuiltInCommands.Table.All.OfType<DataCommand>().ToList();
        using var harness = new CommandHarness(Seed);
        for (var round = 0; round < Rounds; round++)
        {
            var arguments = RandomWords(random, maxCount: 6);
            string[] words = [commands[random.Next(commands.Count)].Name, .. arguments];
            try
            {
                harness.NowMs = random.NextInt64(2_000_000_000_000);
                harness.Execute(words).WriteTo(new ArrayBufferWriter<byte>(), isResp3: random.Next(2) == 0);
            }
            catch (Exception e)
            {
                Assert.Fail($"Round {round}: {string.Join(' ', words)}: {e}");
            }
        }
    }

    /// <summary>Encodes a request as a RESP array of UTF-8 bulk strings.</summary>
    public static byte[] Encode(string[] words) => Encode([.. words.Select(Encoding.UTF8.GetBytes)]);

    /// <summary>Encodes a request as a RESP array of bulk strings.</summary>
    public static byte[] Encode(byte[][] words)
    {
        const int MaxFramingBytes = 16;
        var output = new ArrayBufferWriter<byte>(MaxFramingBytes + words.Sum(word => word.Length + MaxFramingBytes));
        WriteHeader((byte)'*', words.Length);
        foreach (var word in words)
        {
            WriteHeader((byte)'$', word.Length);
            output.Write(new ReadOnlySpan<byte>(word));
            output.Write("\r\n"u8);
        }

        return output.WrittenSpan.ToArray();

        void WriteHeader(byte kind, int count)
        {
            var header = output.GetSpan(MaxFramingBytes);
            header[0] = kind;
            Assert.True(count.TryFormat(header[1..], out var digits, provider: CultureInfo.InvariantCulture));
            output.Advance(1 + digits);
            output.Write("\r\n"u8);
        }
    }

    private static string[] RandomWords(Random random, int maxCount) =>
        random.GetItems(Words, random.Next(maxCount + 1));

    private static IEnumerable<string> Peek(byte[] sent, int maxCount)
    {
        var arguments = new Range[maxCount];
        var count = RequestReader.PeekFirstArguments(sent, arguments);
        return arguments.Take(count).Select(range => Encoding.UTF8.GetString(sent[range]));
    }

    // Returns the parsed requests, followed by the protocol error if there is one.
    private static List<string> Read(byte[] sent)
    {
        var reader = new RequestReader();
        var requests = new List<string>();
        var input = new ReadOnlySequence<byte>(sent);
        while (reader.TryRead(ref input, out var request))
        {
            requests.Add(string.Join('|', Enumerable.Range(0, request.Count).Select(request.GetString)));
        }

        return reader.Error is { } error ? [.. requests, $"Protocol error: {error}"] : requests;
    }
}
