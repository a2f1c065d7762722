using Google.Protobuf;
using KvStore.Node.ExactlyOnce;
using KvStore.Resp;
using KvStore.Transport;
using Microsoft.Extensions.Logging.Abstractions;

namespace KvStore.Tests.Proxy;

/// <summary>Tests which replies a write takes into the log.</summary>
public sealed class ReceiptWriterTests : IDisposable
{
    private readonly ReceiptWriter _writer = new(new RelayAttempt(SessionId: 7, Number: 1, Term: 1));

    public void Dispose() => _writer.Dispose();

    [Theory]
    [InlineData(0)]
    [InlineData(uint.MaxValue - 2)]
    public void A_receipt_has_the_unacknowledged_replies_up_to_its_write(long start)
    {
        Array.ForEach([1, 2, 4], offset => _writer.Add(start + offset, Reply.Ok, isResp3: false));
        _writer.Acknowledge(start + 1);

        Assert.Equal([start + 2, start + 3], GetPositions(_writer.CreateReceipt(start + 3, Reply.Ok, isResp3: false)));
        Assert.Equal([start + 4, start + 5], GetPositions(_writer.CreateReceipt(start + 5, Reply.Ok, isResp3: false)));
    }

    [Fact]
    public void Each_reply_of_a_long_pipeline_is_either_logged_or_awaited()
    {
        const int Count = 1_000;
        for (var position = 1; position < Count; position++)
        {
            _writer.Add(position, new byte[1_000], isResp3: false);
        }

        var positions = GetPositions(_writer.CreateReceipt(Count, Reply.Ok, isResp3: false));

        Assert.InRange(positions.Count, 100, 2 * ReceiptWriter.MaxReplyBytes / 1_000);
        Assert.Equal(Enumerable.Range(1, Count).TakeLast(positions.Count).Select(number => (long)number), positions);
        Assert.Equal(positions[0] - 1, _writer.FindOmittedBefore(start: Count - 1));
        _writer.Acknowledge(Count - 1);
        Assert.Equal(0, _writer.FindOmittedBefore(start: Count));
    }

    [Fact]
    public void A_write_does_not_wait_for_the_writes_between_two_omitted_replies()
    {
        _writer.Omit(1);
        _writer.Omit(100);

        Assert.Equal(1, _writer.FindOmittedBefore(start: 50));
        Assert.Equal(100, _writer.FindOmittedBefore(start: 100));
    }

    [Fact]
    public void Replies_that_are_released_to_save_memory_are_awaited()
    {
        _writer.Add(5, new byte[10_000], isResp3: false);

        _writer.ReleaseIfUnused();
        _writer.ReleaseIfUnused();

        Assert.Equal(5, _writer.FindOmittedBefore(start: 9));
    }

    [Fact]
    public void A_write_logs_its_own_reply_although_memory_is_scarce()
    {
        var budget = new MemoryBudget(32 << 20, TimeProvider.System, NullLogger<MemoryBudget>.Instance);
        using var account = budget.Open(() => "a client", () => { });
        using var writer = new ReceiptWriter(_writer.Attempt, account);
        var filler = new MemoryCharge(account, MemoryUse.Commands);
        while (filler.TrySet(filler.Bytes + 1024))
        {
        }

        Assert.Equal([1], GetPositions(writer.CreateReceipt(1, new byte[10_000], isResp3: false)));
    }

    private static List<long> GetPositions(ByteString encoded)
    {
        var receipt = new Receipt(encoded.Span);
        var positions = new List<long>();
        for (var replies = receipt.Replies; !replies.IsEmpty;)
        {
            Receipt.ReadReply(ref replies, receipt.Position, out var position);
            positions.Add(position);
        }

        return positions;
    }
}
