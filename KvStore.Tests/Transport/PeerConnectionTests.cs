using System.Buffers;
using System.Collections.Concurrent;
using KvStore.Node.Peers;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Transport;

/// <summary>Tests the buffering and the fragments of a peer connection.</summary>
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

    [Fact]
    public async Task A_batch_of_publications_that_holds_another_frame_is_a_protocol_error()
    {
        var keepAlive = new byte[sizeof(int)];
        var sent = new ArrayBufferWriter<byte>();
        MessageCodec.Write(new PublicationFragment(keepAlive.Length, AcknowledgedBytes: 0, keepAlive), sent);
        var pipe = new StreamPipe(new MemoryStream(sent.WrittenSpan.ToArray()));
        var connection = new PeerConnection(pipe, (_, _) => { }, onWritable: () => { }, TimeProvider.System);

        await Assert.ThrowsAsync<InvalidDataException>(() => connection.ReadAsync(CancellationToken.None));
    }

    [Theory]
    [InlineData(1, false)] // It has handed leadership over between two heartbeats.
    [InlineData(2, true)]
    public async Task The_connection_to_a_leader_that_was_replaced_for_its_silence_is_aborted(int seconds, bool aborts)
    {
        var time = new FakeTimeProvider();
        var peers = new PeerDirectory("follower2", [], time);
        var network = new PeerNetwork(peers);
        var pipe = new StreamPipe(new MemoryStream([0]));
        peers.FindOrAdd("leader")!.Connection = new PeerConnection(pipe, (_, _) => { }, onWritable: () => { }, time);
        network.CheckConnections(wasProcessPaused: false, "leader", unplannedTerm: 0);

        time.Advance(TimeSpan.FromSeconds(seconds));
        network.CheckConnections(wasProcessPaused: false, leaderId: null, unplannedTerm: 0);
        network.CheckConnections(wasProcessPaused: false, "follower1", unplannedTerm: 0);

        Assert.Equal(aborts, (await pipe.Input.ReadAsync(TestRun.Token)).IsCanceled);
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
