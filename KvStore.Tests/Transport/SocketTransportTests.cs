using System.Buffers;
using System.Net;
using System.Net.Sockets;
using KvStore.Node.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Tests.Transport;

/// <summary>The node's side of a connection, with a plain socket on the other side.</summary>
public sealed class SocketTransportTests : IAsyncLifetime, IDisposable, IMemoryPoolFactory<byte>
{
    private const int UnreadBytesMax = 10_000;

    private readonly SocketThreads _threads = new(isEnabled: OperatingSystem.IsLinux());
    private readonly Socket _client = new(SocketType.Stream, ProtocolType.Tcp) { ReceiveBufferSize = 10_000 };
    private ConnectionContext _connection = null!;

    public async Task InitializeAsync()
    {
        await using var listener =
            await new SocketTransport(_threads, UnreadBytesMax, this).BindAsync(new IPEndPoint(IPAddress.Loopback, 0));
        var accepted = listener.AcceptAsync();
        await _client.ConnectAsync(listener.EndPoint);
        _connection = (await accepted)!;
    }

    public async Task DisposeAsync() => await _connection.DisposeAsync();

    public void Dispose()
    {
        _client.Dispose();
        _threads.Dispose();
    }

    MemoryPool<byte> IMemoryPoolFactory<byte>.Create(MemoryPoolOptions? options) => MemoryPool<byte>.Shared;

    [Fact]
    public async Task What_is_sent_comes_back_whatever_the_pieces()
    {
        var sent = new byte[3_000_000];
        var random = new Random(1);
        random.NextBytes(sent);
        var echo = EchoAsync(random);
        var sending = Task.Run(async () =>
        {
            for (var at = 0; at < sent.Length;)
            {
                at += await _client.SendAsync(sent.AsMemory(at, Math.Min(random.Next(1, 100_000), sent.Length - at)));
            }

            _client.Shutdown(SocketShutdown.Send);
        });

        var received = new MemoryStream();
        await new NetworkStream(_client).CopyToAsync(received);
        await Task.WhenAll(sending, echo);
        Assert.Equal(sent, received.ToArray());
    }

    [Fact]
    public async Task A_flush_waits_for_who_does_not_read()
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

    [Fact]
    public async Task A_read_that_is_cancelled_loses_nothing()
    {
        var input = _connection.Transport.Input;
        var read = input.ReadAsync();
        input.CancelPendingRead();
        Assert.True((await read).IsCanceled);
        input.AdvanceTo(default);

        await _client.SendAsync(new byte[] { 1, 2 });
        var received = await input.ReadAsync();
        Assert.False(received.IsCanceled);
        input.AdvanceTo(received.Buffer.Start, received.Buffer.End); // It wants more than that.
        input.CancelPendingRead();
        received = await input.ReadAsync();
        Assert.True(received.IsCanceled);
        Assert.Equal([1, 2], received.Buffer.ToArray());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Whoever_waits_for_a_connection_hears_of_its_end(bool isAborted)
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

    [Fact]
    public async Task A_client_that_breaks_off_is_told_as_such()
    {
        var read = _connection.Transport.Input.ReadAsync();
        _client.Close(timeout: 0); // A reset.

        await Assert.ThrowsAsync<ConnectionResetException>(async () => await read);
        await Eventually.IsTrueAsync("the connection is closed", async () =>
            await Task.FromResult(_connection.ConnectionClosed.IsCancellationRequested));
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

            var part = result.Buffer.Slice(0, random.NextInt64(1, result.Buffer.Length + 1));
            foreach (var chunk in part)
            {
                await _connection.Transport.Output.WriteAsync(chunk);
            }

            _connection.Transport.Input.AdvanceTo(part.End);
        }

        await _connection.DisposeAsync();
    }
}
