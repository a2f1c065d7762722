using System.Buffers;
using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;

namespace KvStore.Tests.Redis;

/// <summary>What clients send is cut anywhere, and may be anything.</summary>
public sealed class RequestReaderTests
{
    private const int Rounds = 20_000;

    private static readonly string[] Words =
    [
        "get",
        "set",
        "a",
        "b",
        "",
        " ",
        "0",
        "-1",
        "1",
        "007",
        "9223372036854775807",
        "-9223372036854775808",
        "1.5",
        "nx",
        "xx",
        "gt",
        "get",
        "ex",
        "px",
        "exat",
        "pxat",
        "keepttl",
        "persist",
        "\r\n",
        "\0",
        "é",
        "*",
        "[a-",
        "\\",
        "*3\r\n$3\r\nset",
        "\"",
        "a long word that takes more room than the others do",
    ];

    [Theory]
    [InlineData("*2\r\n$3\r\nGET\r\n$1\r\na\r\n", "GET|a")]
    [InlineData("*1\r\n$4\r\nPING\r\nGET a\r\n*0\r\n\r\nPING\n", "PING", "GET|a", "PING")]
    [InlineData("SET  a\t\"two words\" ''\r\n", "SET|a|two words|")]
    [InlineData("*2\r\n$4\r\nECHO\r\n$4\r\n\r\n\r\n\r\n", "ECHO|\r\n\r\n")]
    [InlineData("*x\r\n", "Protocol error: invalid multibulk length")]
    [InlineData("*100001\r\n", "Protocol error: invalid multibulk length")]
    [InlineData("*1\r\nPING\r\n", "Protocol error: expected '$', got 'P'")]
    [InlineData("*1\r\n$-1\r\n", "Protocol error: invalid bulk length")]
    [InlineData("*1\r\n$8388609\r\n", "Protocol error: invalid bulk length")]
    [InlineData("SET a \"b\r\n", "Protocol error: unbalanced quotes in request")]
    public void Requests_are_arrays_or_lines(string sent, params string[] requests) =>
        Assert.Equal(requests, Read(Encoding.UTF8.GetBytes(sent), []));

    [Fact]
    public void Lines_without_an_end_are_refused()
    {
        Assert.Equal(["Protocol error: too big inline request"], Read(new byte[70_000], []));
        Assert.Equal(["Protocol error: too big mbulk count string"], Read([(byte)'*', .. new byte[70_000]], []));
        Assert.Equal(["Protocol error: too big bulk count string"], Read([.. "*1\r\n$"u8, .. new byte[70_000]], []));
    }

    [Fact]
    public void Whatever_comes_is_read_alike_however_it_is_cut()
    {
        var seed = Random.Shared.Next();
        var random = new Random(seed);
        for (var round = 0; round < Rounds; round++)
        {
            var sent = Enumerable.Range(0, random.Next(1, 4)).SelectMany(_ => Request(random)).ToArray();
            for (var mutations = random.Next(3); mutations > 0 && sent.Length > 0; mutations--)
            {
                sent[random.Next(sent.Length)] =
                    (byte)(random.Next(2) == 0 ? random.Next(256) : "*$-1\r\n \""[random.Next(8)]);
            }

            var cuts = Enumerable.Range(0, random.Next(6)).Select(_ => random.Next(sent.Length + 1)).Order().ToArray();
            var whole = Read(sent, []);
            var cut = Read(sent, cuts);
            Assert.True(whole.SequenceEqual(cut),
                $"Seed {seed}, round {round}: cut at {string.Join(", ", cuts)}, {Convert.ToHexString(sent)} is read as "
                    + $"{string.Join(" / ", cut)} and not as {string.Join(" / ", whole)}.");
        }
    }

    [Fact]
    public void No_command_fails_whatever_it_is_told()
    {
        // On the leader's loop an exception would end the node.
        var seed = Random.Shared.Next();
        var random = new Random(seed);
        var commands = Command.All.OfType<DataCommand>().ToList();
        using var store = new CommandHarness(seed);
        for (var round = 0; round < Rounds; round++)
        {
            var arguments = Enumerable.Range(0, random.Next(7)).Select(_ => Words[random.Next(Words.Length)]);
            string[] words = [commands[random.Next(commands.Count)].Name, .. arguments];
            try
            {
                store.NowMs = random.NextInt64(2_000_000_000_000);
                store.Execute(words).WriteTo(new ArrayBufferWriter<byte>(), isResp3: random.Next(2) == 0);
            }
            catch (Exception e)
            {
                Assert.Fail($"Seed {seed}, round {round}: {string.Join(' ', words)}: {e}");
            }
        }
    }

    private static byte[] Request(Random random) => random.Next(4) == 0
        ? Encoding.UTF8.GetBytes(
            string.Join(
                ' ', Enumerable.Range(0, random.Next(4)).Select(_ => Words[random.Next(Words.Length)])) + "\r\n")
        : Encode([.. Enumerable.Range(0, random.Next(4)).Select(_ => Words[random.Next(Words.Length)])]);

    public static byte[] Encode(string[] words) => Encode([.. words.Select(Encoding.UTF8.GetBytes)]);

    public static byte[] Encode(byte[][] words) =>
    [
        .. Encoding.UTF8.GetBytes($"*{words.Length}\r\n"),
        .. words.SelectMany(word => (byte[])[.. Encoding.UTF8.GetBytes($"${word.Length}\r\n"), .. word, .. "\r\n"u8]),
    ];

    // The requests, and what is wrong at the end. After each cut the rest comes, as from a pipe: what was not taken,
    // and more.
    private static List<string> Read(byte[] sent, int[] cuts)
    {
        var reader = new RequestReader();
        var requests = new List<string>();
        var taken = 0L;
        foreach (var end in cuts.Append(sent.Length))
        {
            var input = Cut(sent, cuts).Slice(taken, end - taken);
            while (reader.TryRead(ref input, out var request))
            {
                requests.Add(string.Join('|', Enumerable.Range(0, request.Count).Select(request.GetString)));
            }

            taken = end - input.Length;
        }

        return reader.Error is { } error ? [.. requests, $"Protocol error: {error}"] : requests;
    }

    private static ReadOnlySequence<byte> Cut(byte[] sent, int[] cuts)
    {
        var first = new Segment(sent.AsMemory(0, cuts.FirstOrDefault(sent.Length)), null);
        var last = first;
        for (var i = 0; i < cuts.Length; i++)
        {
            last = new Segment(sent.AsMemory(cuts[i]..(i + 1 < cuts.Length ? cuts[i + 1] : sent.Length)), last);
        }

        return new ReadOnlySequence<byte>(first, 0, last, last.Memory.Length);
    }

    private sealed class Segment : ReadOnlySequenceSegment<byte>
    {
        public Segment(ReadOnlyMemory<byte> memory, Segment? before)
        {
            Memory = memory;
            if (before is not null)
            {
                RunningIndex = before.RunningIndex + before.Memory.Length;
                before.Next = this;
            }
        }
    }
}
