using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;

namespace KvStore.Transport;

/// <summary>Outgoing TCP connections as streams, on either the epoll transport or the runtime's sockets.</summary>
public static class TcpStreams
{
    private const int MaxUnsentBytes = 64 << 10;

    /// <summary>Opens a TCP connection to a peer.</summary>
    /// <param name="poller">The poller that serves the socket; null to use the .NET runtime's sockets.</param>
    /// <param name="silenceTimeout">See <see cref="TcpKeepAlive.FailAfter"/>; null for ordinary keepalive.</param>
    /// <exception cref="SocketException">The connection cannot be established.</exception>
    public static async ValueTask<Stream> ConnectAsync(
        EndPoint endpoint, Poller? poller, TimeSpan? silenceTimeout, CancellationToken cancellationToken)
    {
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            if (poller is null)
            {
                await socket.ConnectAsync(endpoint, cancellationToken);
                EnableKeepAlive();
                return new NetworkStream(socket, ownsSocket: true);
            }

            // Connects synchronously, because ConnectAsync would register the socket with the runtime's own epoll.
            await using (cancellationToken.UnsafeRegister(static socket => ((Socket)socket!).Dispose(), socket))
            {
                await Task.Factory.StartNew(
                    () => socket.Connect(endpoint),
                    CancellationToken.None,
                    TaskCreationOptions.LongRunning,
                    TaskScheduler.Default);
            }

            // The connection copies the descriptor, so no cancellation may have closed that, or close it from here on.
            cancellationToken.ThrowIfCancellationRequested();
            EnableKeepAlive();
            return new ConnectionStream(new SocketConnection(socket, poller, MaxUnsentBytes));
        }
        catch
        {
            socket.Dispose();
            cancellationToken.ThrowIfCancellationRequested();
            throw;
        }

        void EnableKeepAlive()
        {
            if (silenceTimeout is { } timeout)
            {
                TcpKeepAlive.FailAfter(socket, timeout);
            }
            else
            {
                TcpKeepAlive.Enable(socket, TcpKeepAlive.DefaultSeconds);
            }
        }
    }

    /// <summary>
    /// Lets the caller take a connection back from an HTTP client after an upgrade, without the client's layers of
    /// streams. No read goes past the end of a line from now on, so the client buffers nothing that follows the head.
    /// </summary>
    /// <returns>The connection beneath the stream; null with TLS or the runtime's sockets.</returns>
    public static IDuplexPipe? PrepareUpgrade(Stream stream) => (stream as ConnectionStream)?.PrepareUpgrade();

    /// <summary>Returns the IP address at the other end of a stream from <see cref="ConnectAsync"/>.</summary>
    public static IPAddress? GetRemoteIp(Stream stream)
    {
        var endpoint = (stream as NetworkStream)?.Socket.RemoteEndPoint
            ?? (stream as ConnectionStream)?.Connection.RemoteEndPoint;
        return (endpoint as IPEndPoint)?.Address;
    }

    /// <summary>Makes the pending operations on a stream from <see cref="ConnectAsync"/> end. Thread-safe.</summary>
    public static void Abort(Stream stream)
    {
        if (stream is ConnectionStream polled)
        {
            polled.Connection.Abort();
        }
        else
        {
            stream.Dispose();
        }
    }
}
