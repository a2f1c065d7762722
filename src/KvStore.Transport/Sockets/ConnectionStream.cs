using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Node.Transport;

/// <summary>
/// Adapts a connection to an asynchronous-only <see cref="Stream"/>, for APIs such as <c>SslStream</c> and
/// <see cref="SocketsHttpHandler"/>. Disposing the stream aborts the connection.
/// </summary>
internal sealed class ConnectionStream(ConnectionContext connection) : Stream
{
    private const int MaxUnsentBytes = 64 << 10;

    private readonly Stream _input = connection.Transport.Input.AsStream();
    private readonly Stream _output = connection.Transport.Output.AsStream();

    public override bool CanRead => true;

    public override bool CanWrite => true;

    public override bool CanSeek => false;

    public override long Length => throw new NotSupportedException();

    public override long Position
    {
        get => throw new NotSupportedException();
        set => throw new NotSupportedException();
    }

    private EndPoint? RemoteEndPoint => connection.RemoteEndPoint;

    /// <summary>Opens a TCP connection to a peer.</summary>
    /// <param name="poller">The poller that serves the socket; null to use the .NET runtime's sockets.</param>
    public static async ValueTask<Stream> ConnectAsync(
        EndPoint endpoint, Poller? poller, CancellationToken cancellationToken)
    {
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            if (poller is null)
            {
                await socket.ConnectAsync(endpoint, cancellationToken);
                return new NetworkStream(socket, ownsSocket: true);
            }

            // Connects synchronously, because ConnectAsync would register the socket with the runtime's own epoll.
            await using var cancel =
                cancellationToken.UnsafeRegister(static socket => ((Socket)socket!).Dispose(), socket);
            await Task.Factory.StartNew(
                () => socket.Connect(endpoint),
                CancellationToken.None,
                TaskCreationOptions.LongRunning,
                TaskScheduler.Default);
            return new ConnectionStream(new SocketConnection(socket, poller, MaxUnsentBytes));
        }
        catch
        {
            socket.Dispose();
            cancellationToken.ThrowIfCancellationRequested();
            throw;
        }
    }

    /// <summary>Returns the IP address at the other end of a stream from <see cref="ConnectAsync"/>.</summary>
    public static IPAddress? GetRemoteIp(Stream stream)
    {
        var endpoint = (stream as NetworkStream)?.Socket.RemoteEndPoint ?? (stream as ConnectionStream)?.RemoteEndPoint;
        return (endpoint as IPEndPoint)?.Address;
    }

    /// <summary>Makes the pending read and write complete. Unlike disposing, this is thread-safe.</summary>
    public void Abort() => connection.Abort();

    public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
        _input.ReadAsync(buffer, cancellationToken);

    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default) =>
        _output.WriteAsync(buffer, cancellationToken);

    public override Task FlushAsync(CancellationToken cancellationToken) => _output.FlushAsync(cancellationToken);

    public override void Flush() => throw new NotSupportedException();

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            connection.Abort();
            _ = connection.DisposeAsync().AsTask();
        }

        base.Dispose(disposing);
    }
}
