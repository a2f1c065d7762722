using System.Net;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;

namespace KvStore.Transport;

/// <summary>
/// A listener that enables keepalive on each accepted connection, and passes it through a function, which may wrap it.
/// It slows down when file descriptors run short, because displaced connections take a moment to close.
/// </summary>
internal sealed class LayeredListener(
    IConnectionListener inner, TcpKeepAlive keepAlive, Func<ConnectionContext, ConnectionContext> addLayer)
    : IConnectionListener
{
    // The runtime never retries an assembly that it has once failed to open.
    private const int MinFreeFiles = 80;

    private static readonly TimeSpan PauseWhenShort = TimeSpan.FromMilliseconds(20);

    private bool _isShortOfFiles;

    public EndPoint EndPoint => inner.EndPoint;

    public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default)
    {
        if (_isShortOfFiles)
        {
            await Task.Delay(PauseWhenShort, cancellationToken);
        }

        if (await inner.AcceptAsync(cancellationToken) is not { } connection)
        {
            return null;
        }

        var socket = (connection as SocketConnection)?.Socket
            ?? connection.Features.Get<IConnectionSocketFeature>()?.Socket;
        if (socket is not null)
        {
            TcpKeepAlive.Enable(socket, keepAlive.Seconds);
        }

        // A new descriptor has the lowest number that is free.
        var descriptor = (connection as SocketConnection)?.FileDescriptor ?? socket?.Handle;
        _isShortOfFiles = descriptor >= ClientLimits.MaxOpenFiles - MinFreeFiles;
        return addLayer(connection);
    }

    public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => inner.UnbindAsync(cancellationToken);

    public ValueTask DisposeAsync() => inner.DisposeAsync();
}
