using System.Buffers;
using KvStore.Node;
using KvStore.Proxy;
using KvStore.Transport;
using Microsoft.Extensions.Logging.Abstractions;

namespace KvStore.Tests.Proxy;

public sealed class RequestLogTests
{
    [Fact]
    public void Empty_lines_do_not_make_the_next_request_look_old()
    {
        using var log = new RequestLog();
        log.Append("PING\r\n\r\n\r\n"u8, commitIndex: 1);
        log.Advance(answeredPosition: 6, replayPosition: 6);

        log.Append("INCR n\r\n"u8, commitIndex: 9);

        Assert.Equal(9, log.AfterIndex);
    }

    [Fact]
    public void The_indexes_of_a_longer_log_are_forgotten_after_a_recovery()
    {
        using var log = new RequestLog();
        log.Append("INCR n\r\n"u8, commitIndex: 1_000);
        log.Append("INCR n\r\n"u8, commitIndex: 1_001);

        Assert.Equal(900, log.LimitAfterIndex(900));
        log.Advance(answeredPosition: 8, replayPosition: 8);

        Assert.Equal(900, log.LimitAfterIndex(950));
    }

    [Fact]
    public void The_errors_for_a_long_pipeline_are_limited()
    {
        var requests = Encoding.ASCII.GetBytes(string.Concat(Enumerable.Repeat("PING\r\n", 20_000)));
        var output = new ArrayBufferWriter<byte>();

        ProxyCommands.Classifier.Reject(requests, "TRYAGAIN", output);

        Assert.Equal(10_000, output.WrittenSpan.Count((byte)'\n'));
    }

    [Fact]
    public void A_request_that_would_make_memory_scarce_is_dropped_and_the_log_recovers_once_it_is_answered()
    {
        const int Megabytes = 20;
        var budget = new MemoryBudget(32 << 20, TimeProvider.System, NullLogger<MemoryBudget>.Instance);
        using var account = budget.Open(() => "a client", () => { });
        using var log = new RequestLog(account);
        var megabyte = new byte[1 << 20];
        for (var i = 0; i < Megabytes; i++)
        {
            log.Append(megabyte);
        }

        log.Append("PING\r\n"u8);
        Assert.False(log.IsComplete);
        Assert.False(budget.IsScarce);

        log.Advance(Megabytes << 20, Megabytes << 20);
        Assert.True(log.IsComplete);
        Assert.Equal("PING\r\n"u8, log.Unanswered.Span);
    }
}
