using System.Buffers;
using System.Net;
using System.Net.Sockets;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Tests.Transport;

/// <summary>Tests the server side of an epoll connection against a plain client socket.</summary>
public sealed class SocketTransportTests : IAsyncLifetime, IMemoryPoolFactory<byte>
{
    private const int MaxUnsentBytes = 10_000;

    private readonly SocketThreads _threads = new(isEnabled: true);
    private readonly Socket _client = new(SocketType.Stream, ProtocolType.Tcp) { ReceiveBufferSize = 10_000 };
    private ConnectionContext _connection = null!;

    public async ValueTask InitializeAsync()
    {
        var transport = new SocketTransport(_threads, MaxUnsentBytes, this, UnlimitedMemory.CreateBudget());
        await using var listener = await transport.BindAsync(new IPEndPoint(IPAddress.Loopback, 0));
        var accepted = listener.AcceptAsync();
        await _client.ConnectAsync(listener.EndPoint);
        _connection = (await accepted)!;
    }

    public async ValueTask DisposeAsync()
    {
        await _connection.DisposeAsync();
        _client.Dispose();
        _threads.Dispose();
    }

    MemoryPool<byte> IMemoryPoolFactory<byte>.Create(MemoryPoolOptions? options) => MemoryPool<byte>.Shared;

    [LinuxFact("epoll")]
    public async Task Data_is_echoed_intact_regardless_of_chunk_sizes()
    {
        var sent = new byte[3_000_000];
        var random = new Random(1);
        random.NextBytes(sent);
        var echo = EchoAsync(new Random(2)); // Random is not thread-safe, so each side has its own.

        // A socket that has been shut down counts as disconnected, and the constructor would refuse it.
        await using var stream = new NetworkStream(_client);
        var sending = Task.Run(async () =>
        {
            for (var offset = 0; offset < sent.Length;)
            {
                var length = Math.Min(random.Next(1, 100_000), sent.Length - offset);
                offset += await _client.SendAsync(sent.AsMemory(offset, length));
            }

            _client.Shutdown(SocketShutdown.Send);
        });

        var received = new MemoryStream();
        await stream.CopyToAsync(received);
        await Task.WhenAll(sending, echo);
        Assert.Equal(sent, received.ToArray());
    }

    [LinuxFact("epoll")]
    public async Task A_flush_waits_until_a_slow_client_reads()
    {
        ValueTask<System.IO.Pipelines.FlushResult> flush;
        var written = 0;
        do
        {
            written += 100_000;
            flush = _connection.Transport.Output.WriteAsync(new byte[100_000]);
        }
        while (flush.IsCompleted);

        for (var read = 0; read < written;)
        {
            read += await _client.ReceiveAsync(new byte[100_000]);
        }

        Assert.False((await flush).IsCompleted);
    }

    [LinuxFact("epoll")]
    public async Task Canceling_a_read_loses_no_data()
    {
        var input = _connection.Transport.Input;
        var read = input.ReadAsync();
        input.CancelPendingRead();
        Assert.True((await read).IsCanceled);
        input.AdvanceTo(default);

        await _client.SendAsync(new byte[] { 1, 2 });
        var received = await input.ReadAsync();
        Assert.False(received.IsCanceled);
        input.AdvanceTo(received.Buffer.Start, received.Buffer.End); // Examined, but not consumed.
        input.CancelPendingRead();
        received = await input.ReadAsync();
        Assert.True(received.IsCanceled);
        Assert.Equal([1, 2], received.Buffer.ToArray());
    }

    [LinuxTheory("epoll")]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_pending_read_completes_when_the_connection_is_closed(bool isAborted)
    {
        var read = _connection.Transport.Input.ReadAsync();
        if (isAborted)
        {
            _connection.Abort();
        }
        else
        {
            await _connection.DisposeAsync();
        }

        Assert.True((await read).IsCompleted);
        Assert.Equal(0, await _client.ReceiveAsync(new byte[1]));
    }

    [LinuxFact("epoll")]
    public async Task An_aborted_connection_does_not_receive_what_had_arrived_before()
    {
        await _client.SendAsync(new byte[1_000]);
        var socket = ((SocketConnection)_connection).Socket;
        await Eventually.IsTrueAsync("the data to arrive", () => Task.FromResult(socket.Available > 0));

        _connection.Abort();

        Assert.True(await _connection.Transport.Input.ReadAsync() is { IsCompleted: true, Buffer.IsEmpty: true });
    }

    [LinuxFact("epoll")]
    public async Task A_reset_by_the_client_fails_the_pending_read()
    {
        var read = _connection.Transport.Input.ReadAsync();
        _client.Close(timeout: 0); // Sends a TCP reset.

        await Assert.ThrowsAsync<ConnectionResetException>(async () => await read);
        await Eventually.IsTrueAsync(
            "the connection to close", () => Task.FromResult(_connection.ConnectionClosed.IsCancellationRequested));
    }

    private async Task EchoAsync(Random random)
    {
        while (true)
        {
            var result = await _connection.Transport.Input.ReadAsync();
            if (result is { IsCompleted: true, Buffer.IsEmpty: true })
            {
                break;
            }

            var consumed = result.Buffer.Slice(0, random.NextInt64(1, result.Buffer.Length + 1));
            foreach (var segment in consumed)
            {
                await _connection.Transport.Output.WriteAsync(segment);
            }

            _connection.Transport.Input.AdvanceTo(consumed.End);
        }

        await _connection.DisposeAsync();
    }
}
