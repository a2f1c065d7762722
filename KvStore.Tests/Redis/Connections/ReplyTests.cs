using System.Buffers;
using System.IO.Pipelines;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>Tests how replies are built and serialized.</summary>
public sealed class ReplyTests
{
    [Fact]
    public void The_limit_on_copied_replies_is_that_of_the_store() =>
        Assert.Equal(Limits.LargeBytes, ReplyWriter.MaxCopiedBytes);

    [Theory]
    [InlineData("0", true)]
    [InlineData("-9223372036854775808", true)]
    [InlineData("9223372036854775808", false)]
    [InlineData("-0", false)]
    [InlineData("+1", false)]
    [InlineData("01", false)]
    [InlineData("1 ", false)]
    [InlineData("", false)]
    public void The_protocol_and_the_store_agree_on_what_an_integer_is(string text, bool isInteger)
    {
        var bytes = Encoding.ASCII.GetBytes(text);

        Assert.Equal(isInteger, Arguments.TryParseInteger(bytes, out _));
        Assert.Equal(isInteger, IntegerText.TryParse(bytes, out _));
    }

    [Fact]
    public async Task A_nested_reply_that_spans_many_buffers_is_written_completely()
    {
        var numbers = Enumerable.Range(-2, 300).ToList();
        var reply = Reply.Array(numbers.Select(number => (Reply)new Reply[] { number, CreateText(number) }));
        var pipe = new Pipe(new PipeOptions(pauseWriterThreshold: 0, minimumSegmentSize: 16));

        reply.WriteTo(pipe.Writer, isResp3: false);
        await pipe.Writer.CompleteAsync();

        var items = numbers.Select(number => $"*2\r\n:{number}\r\n${Math.Abs(number)}\r\n{CreateText(number)}\r\n");
        var written = (await pipe.Reader.ReadAsync(TestRun.Token)).Buffer.ToArray();
        Assert.Equal($"*300\r\n{string.Concat(items)}", Encoding.UTF8.GetString(written));

        static string CreateText(int number) => new('x', Math.Abs(number));
    }

    [Theory]
    [InlineData(1 << 10, 0, false)]
    [InlineData(1 << 20, 0, true)]
    [InlineData(1 << 20, 1, false)] // It could be a part of a request's buffer, which is reused.
    [InlineData(3 << 20, 1, true)]
    public void A_long_string_is_sent_from_where_it_is(int length, int offset, bool isShared)
    {
        ReadOnlyMemory<byte> text = Encoding.ASCII.GetBytes(new string('x', offset + length)).AsMemory(offset);
        var output = new SharingWriter();

        Reply.Array([text]).WriteTo(output, isResp3: false);

        Assert.Equal(isShared ? length : 0, output.SharedBytes);
        Assert.Equal($"*1\r\n${length}\r\n{new string('x', length)}\r\n", output.ToString());
    }

    [Fact]
    public void The_size_limit_of_an_array_covers_items_at_every_depth()
    {
        Reply entry = new Reply[] { "1-0", new Reply[] { "field", new byte[1 << 20] } };
        using var store = new CommandHarness();

        Assert.StartsWith("ERR the reply is too large", Run(entryCount: 145).ToText(), StringComparison.Ordinal);
        Assert.Equal(143, Run(entryCount: 143).Items!.Length);

        Reply Run(int entryCount) => HandlerLimits.Run(
            (_, _) => Reply.Array(Enumerable.Repeat(entry, entryCount)), store.BeginTransaction(), request: default);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(true, 0, 0)]
    [InlineData(true, 0, 1, 9, 10, 100, 1_000)]
    [InlineData(true, 30_000, 30_000)]
    [InlineData(false, 1, 30_000, 40_000, 0)]
    [InlineData(false, 64 << 10, 1)]
    public void A_bulk_array_equals_an_ordinary_array_and_is_encoded_unless_it_is_large(
        bool isEncoded, params int[] lengths)
    {
        // The strings look like RESP, which decoding must not mistake for framing.
        var random = new Random(1);
        var strings = lengths.Select(length => random.GetItems("$1\r\n"u8, length)).ToList();
        var ordinary = Reply.Array(strings.Select(text => (Reply)text));
        ReplyKind[] kinds = [ReplyKind.Array, ReplyKind.Map, ReplyKind.Set, ReplyKind.Pairs, ReplyKind.MapOrPairs];
        foreach (var kind in kinds)
        {
            var reply = BuildBulkArray(strings, kind);

            Assert.Equal(isEncoded, reply.HasEncodedItems);
            Assert.Equal(ordinary.AsStrings(), reply.AsStrings());
            Assert.Equal(Serialize(ordinary.As(kind), isResp3: false), Serialize(reply, isResp3: false));
            Assert.Equal(Serialize(ordinary.As(kind), isResp3: true), Serialize(reply, isResp3: true));
        }
    }

    [Fact]
    public void Bulk_arrays_that_are_built_on_one_thread_do_not_overwrite_each_other()
    {
        var first = BuildBulkArray(["a"u8.ToArray()]);
        var outer = new BulkArrayBuilder();
        outer.Add("b"u8.ToArray());
        var inner = BuildBulkArray(["c"u8.ToArray()]);

        Assert.Equal(
            "*3\r\n*1\r\n$1\r\na\r\n*1\r\n$1\r\nb\r\n*1\r\n$1\r\nc\r\n",
            Serialize(new[] { first, outer.Build(), inner }, isResp3: false));
    }

    private static Reply BuildBulkArray(List<byte[]> strings, ReplyKind kind = ReplyKind.Array)
    {
        var builder = new BulkArrayBuilder();
        foreach (var text in strings)
        {
            builder.Add(text);
        }

        return builder.Build(kind);
    }

    private static string Serialize(Reply reply, bool isResp3)
    {
        var output = new ArrayBufferWriter<byte>();
        reply.WriteTo(output, isResp3);
        return Encoding.UTF8.GetString(output.WrittenSpan);
    }

    [Fact]
    public void Many_short_strings_take_no_more_memory_than_on_the_wire()
    {
        const int Count = 400_000;
        var builder = new BulkArrayBuilder();
        for (var i = 0; i < Count; i++)
        {
            builder.Add("ab"u8.ToArray());
        }

        var reply = builder.Build();
        var output = new ArrayBufferWriter<byte>();
        reply.WriteTo(output, isResp3: false);

        var expected = $"*{Count}\r\n{string.Concat(Enumerable.Repeat("$2\r\nab\r\n", Count))}";
        Assert.Equal(expected, Encoding.ASCII.GetString(output.WrittenSpan));
        Assert.InRange(reply.EstimateMemoryBytes(), 0, expected.Length + 100);
    }

    private sealed class SharingWriter : IBufferWriter<byte>, ISharingWriter
    {
        private readonly ArrayBufferWriter<byte> _output = new();

        public int SharedBytes { get; private set; }

        public void WriteShared(ReadOnlyMemory<byte> bytes)
        {
            SharedBytes += bytes.Length;
            _output.Write(bytes.Span);
        }

        public void Advance(int count) => _output.Advance(count);

        public Memory<byte> GetMemory(int sizeHint = 0) => _output.GetMemory(sizeHint);

        public Span<byte> GetSpan(int sizeHint = 0) => _output.GetSpan(sizeHint);

        public override string ToString() => Encoding.ASCII.GetString(_output.WrittenSpan);
    }
}
