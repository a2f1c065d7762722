using System.Buffers;
using KvStore.Node.Peers;
using KvStore.Resp;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Transport;

/// <summary>Tests when pub/sub messages leave for the other nodes.</summary>
public sealed class PublicationBatcherTests : IDisposable
{
    private const int Burst = 10;

    private readonly FakeTimeProvider _time = new();
    private readonly PublicationBatcher _batcher;
    private int _readyCount;

    public PublicationBatcherTests() => _batcher = new PublicationBatcher(_ => _readyCount++, _time);

    public void Dispose() => _batcher.Dispose();

    [Fact]
    public void Messages_that_come_one_at_a_time_are_never_delayed()
    {
        for (var i = 0; i < 100; i++)
        {
            Publish(count: 1);
            Assert.Equal(1, Send());
        }
    }

    [Fact]
    public void Under_load_a_batch_waits_for_more_messages()
    {
        Publish(Burst);
        Assert.Equal(Burst, Send());

        Publish(Burst);
        Assert.Equal(0, _readyCount);
        _time.Advance(PublicationBatcher.Linger);
        Assert.Equal(Burst, Send());
    }

    [Fact]
    public void After_a_pause_a_message_is_sent_at_once()
    {
        Publish(Burst);
        Send();

        _time.Advance(TimeSpan.FromSeconds(1));
        Publish(count: 1);
        Assert.Equal(1, Send());
    }

    [Fact]
    public void A_large_batch_does_not_wait()
    {
        Publish(Burst);
        Send();

        Publish(count: 2, bodyBytes: 100_000);
        Assert.Equal(2, Send());
        _time.Advance(PublicationBatcher.Linger);
        Assert.Equal(0, _readyCount);
    }

    private void Publish(int count, int bodyBytes = 1)
    {
        for (var i = 0; i < count; i++)
        {
            _batcher.Add(new Publication(PublicationKind.Plain, "news"u8.ToArray(), new byte[bodyBytes]));
        }
    }

    // Dequeues the one batch that must be ready, and returns its number of messages.
    private int Send()
    {
        Assert.Equal(1, _readyCount);
        _readyCount = 0;
        var frames = new ReadOnlySequence<byte>(_batcher.Dequeue().Frames);
        var count = 0;
        while (MessageCodec.TryRead(ref frames, out _))
        {
            count++;
        }

        return count;
    }
}
