using System.Collections.Concurrent;
using KvStore.Node.Peers;

namespace KvStore.Tests.Transport;

/// <summary>Tests the send buffering of a peer connection.</summary>
public sealed class PeerConnectionTests
{
    [Fact]
    public async Task Data_buffered_during_a_slow_write_is_sent_when_that_write_completes()
    {
        var stream = new SlowStream();
        PeerConnection connection = null!;
        connection = new PeerConnection(
            new StreamPipe(stream), (_, _) => { }, onWritable: () => connection.SendBuffered(), TimeProvider.System);

        connection.Publish(new byte[] { 1 });
        connection.SendBuffered();
        connection.Publish(new byte[] { 2 });
        connection.SendBuffered();
        Assert.Equal([[1]], stream.Writes);

        stream.CompleteWrite();
        await Eventually.IsTrueAsync("the second write to start", () => Task.FromResult(stream.Writes.Count == 2));
        Assert.Equal([[1], [2]], stream.Writes);
    }

    /// <summary>A stream whose writes stay pending until the test completes them.</summary>
    private sealed class SlowStream : MemoryStream
    {
        private TaskCompletionSource _pendingWrite = new();

        public ConcurrentQueue<byte[]> Writes { get; } = new();

        public override async ValueTask WriteAsync(
            ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
        {
            Writes.Enqueue(buffer.ToArray());
            await _pendingWrite.Task;
        }

        public void CompleteWrite()
        {
            var write = _pendingWrite;
            _pendingWrite = new TaskCompletionSource();
            write.SetResult();
        }
    }
}
