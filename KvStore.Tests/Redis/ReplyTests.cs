using System.Buffers;
using System.IO.Pipelines;
using KvStore.Resp;

namespace KvStore.Tests.Redis;

/// <summary>Tests how replies are built and serialized.</summary>
public sealed class ReplyTests
{
    [Fact]
    public async Task A_nested_reply_that_spans_many_buffers_is_written_completely()
    {
        var numbers = Enumerable.Range(-2, 300).ToList();
        var reply = Reply.Array(numbers.Select(number => (Reply)new Reply[] { number, CreateText(number) }));
        var pipe = new Pipe(new PipeOptions(pauseWriterThreshold: 0, minimumSegmentSize: 16));

        reply.WriteTo(pipe.Writer, isResp3: false);
        await pipe.Writer.CompleteAsync();

        var items = numbers.Select(number => $"*2\r\n:{number}\r\n${Math.Abs(number)}\r\n{CreateText(number)}\r\n");
        var written = (await pipe.Reader.ReadAsync()).Buffer.ToArray();
        Assert.Equal($"*300\r\n{string.Concat(items)}", Encoding.UTF8.GetString(written));

        static string CreateText(int number) => new('x', Math.Abs(number));
    }

    [Fact]
    public void The_size_limit_of_an_array_covers_items_at_every_depth()
    {
        Reply entry = new Reply[] { "1-0", new Reply[] { "field", new byte[1 << 20] } };
        var entries = Enumerable.Repeat(entry, 65);

        Assert.Equal(ReplyKind.Error, Reply.Array(entries).Kind);
        Assert.Equal(ReplyKind.Error, Reply.Array(entries.ToArray()).Kind);
        Assert.Equal(63, Reply.Array(entries.Take(63)).Items!.Length);
    }
}
