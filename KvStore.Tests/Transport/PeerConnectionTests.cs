using KvStore.Node.Peers;

namespace KvStore.Tests.Transport;

public sealed class PeerConnectionTests
{
    [Fact]
    public async Task What_waits_behind_a_slow_write_leaves_as_soon_as_that_is_done()
    {
        var stream = new SlowStream();
        PeerConnection connection = null!;
        connection =
            new PeerConnection(new StreamPipe(stream), (_, _) => { }, () => connection.Flush(), TimeProvider.System);

        connection.Publish([1]);
        connection.Flush();
        connection.Publish([2]);
        connection.Flush();
        Assert.Equal([[1]], stream.Writes);

        stream.Finish();
        await Eventually.IsTrueAsync(
            "the second has left", async () => await Task.FromResult(stream.Writes.Count == 2));
        Assert.Equal([2], stream.Writes[1]);
    }

    /// <summary>Takes what is written when it is told to.</summary>
    private sealed class SlowStream : MemoryStream
    {
        private TaskCompletionSource _write = new();

        public List<byte[]> Writes { get; } = [];

        public override async ValueTask WriteAsync(
            ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
        {
            Writes.Add(buffer.ToArray());
            await _write.Task;
        }

        public void Finish()
        {
            var write = _write;
            _write = new();
            write.SetResult();
        }
    }
}
