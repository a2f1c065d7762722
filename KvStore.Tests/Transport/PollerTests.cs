using System.Net;
using System.Net.Sockets;
using KvStore.Transport;

namespace KvStore.Tests.Transport;

public sealed class PollerTests
{
    // No thread runs this poller, as when the replication loop waits for its disk.
    [LinuxFact("epoll")]
    public async Task Another_thread_can_send_what_the_kernel_had_no_room_for()
    {
        using var listener = new TcpListener(IPAddress.Loopback, port: 0);
        listener.Start();
        using var receiver = new Socket(SocketType.Stream, ProtocolType.Tcp);
        await receiver.ConnectAsync(listener.LocalEndpoint);
        var poller = new Poller();
        await using var connection = new SocketConnection(listener.AcceptSocket(), poller, maxUnsentBytes: 1);
        connection.Socket.SendBufferSize = 128 << 10;
        var sent = new byte[8 << 20];
        new Random(1).NextBytes(sent);
        var flush = connection.Output.WriteAsync(sent).AsTask();
        Assert.False(flush.IsCompleted);
        var received = new byte[sent.Length];
        await using var stream = new NetworkStream(receiver);
        var reading = stream.ReadExactlyAsync(received).AsTask();

        await Eventually.IsTrueAsync("all the data", () =>
        {
            poller.SendQueued();
            return Task.FromResult(reading.IsCompleted);
        });

        await flush.WaitAsync(Eventually.Deadline);
        Assert.True(sent.AsSpan().SequenceEqual(received));
    }
}
