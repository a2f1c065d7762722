using System.Diagnostics.CodeAnalysis;
using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using KvStore.Node.Transport;
using KvStore.ServiceDefaults.Configuration;

namespace KvStore.Node.Proxy.Redis;

/// <summary>A connection to the leader's Redis listener, on behalf of one client.</summary>
internal sealed class LeaderConnection : IAsyncDisposable
{
    private const int MaxUnsentBytes = 64 << 10;
    private const int StreamBufferBytes = 16 << 10;

    private readonly Socket _socket;
    private readonly SocketConnection? _polled; // Null with the runtime's sockets.
    private Stream? _stream; // Null for plaintext over the epoll transport.

    private LeaderConnection(Leader leader, Socket socket, Poller? poller)
    {
        Leader = leader;
        _socket = socket;
        if (poller is null)
        {
            UseStream(new NetworkStream(socket));
        }
        else
        {
            _polled = new SocketConnection(socket, poller, MaxUnsentBytes);
            Input = _polled.Input;
            Output = _polled.Output;
        }
    }

    public Leader Leader { get; }

    public PipeReader Input { get; private set; }

    public PipeWriter Output { get; private set; }

    /// <summary>Starts connecting. With a poller and without TLS, only the first read reports a failure.</summary>
    /// <param name="poller">The client's poller, so that one thread serves both; or null.</param>
    /// <param name="certificates">Validates the node's certificate; null to connect without TLS.</param>
    public static async Task<LeaderConnection> OpenAsync(
        Leader leader,
        IPAddress address,
        Poller? poller,
        Certificates? certificates,
        CancellationToken cancellationToken)
    {
        var endPoint = new IPEndPoint(address, leader.RedisEndPoint!.Port);
        var socket = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        LeaderConnection? connection = null;
        try
        {
            if (poller is null)
            {
                await socket.ConnectAsync(endPoint, cancellationToken);
            }
            else
            {
                StartConnecting(socket, endPoint);
            }

            connection = new LeaderConnection(leader, socket, poller);
            if (certificates is not null)
            {
                var plaintext = connection._stream ?? new ConnectionStream(connection._polled!);
                connection.UseStream(await certificates.ConnectAsync(
                    plaintext, leader.NodeId, leader.RedisEndPoint.Host, protocol: null, cancellationToken));
            }

            return connection;
        }
        catch
        {
            await (connection?.DisposeAsync() ?? ValueTask.CompletedTask);
            socket.Dispose();
            throw;
        }
    }

    /// <summary>Tells the node that no more requests follow, after the ones that have been flushed.</summary>
    public Task ShutdownSendAsync()
    {
        if (_polled is not null)
        {
            return _polled.ShutdownSendAsync();
        }

        _socket.Shutdown(SocketShutdown.Send);
        return Task.CompletedTask;
    }

    /// <summary>Makes the pending read and flush complete or fail. Thread-safe.</summary>
    public void Abort()
    {
        if (_polled is null)
        {
            _socket.Dispose();
        }
        else
        {
            _polled.Abort();
        }
    }

    public async ValueTask DisposeAsync()
    {
        Abort();
        await (_stream?.DisposeAsync() ?? ValueTask.CompletedTask);
        await (_polled?.DisposeAsync() ?? ValueTask.CompletedTask);
    }

    // ConnectAsync would register the socket with the runtime's own epoll, and a blocking call would need a thread for
    // each of the clients that move at once. What is written meanwhile is sent when the socket becomes writable.
    private static void StartConnecting(Socket socket, IPEndPoint endPoint)
    {
        socket.Blocking = false;
        try
        {
            socket.Connect(endPoint);
        }
        catch (SocketException e) when (e.SocketErrorCode is SocketError.WouldBlock or SocketError.InProgress)
        {
            // The connection is in progress.
        }
    }

    [MemberNotNull(nameof(Input), nameof(Output))]
    private void UseStream(Stream stream)
    {
        _stream = stream;
        Input = PipeReader.Create(stream, new(bufferSize: StreamBufferBytes, useZeroByteReads: true));
        Output = PipeWriter.Create(stream, new(minimumBufferSize: StreamBufferBytes));
    }
}
