using System.Net;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;

namespace KvStore.Transport;

/// <summary>
/// A listener that enables keepalive on each accepted connection, and passes it through a function, which may wrap it.
/// Displaced connections take a moment to close, so it slows down when they pile up or file descriptors run short.
/// </summary>
internal sealed class LayeredListener(
    IConnectionListener inner,
    Admission admission,
    TcpKeepAlive keepAlive,
    Func<ConnectionContext, ConnectionContext> addLayer) : IConnectionListener
{
    // The runtime never retries an assembly that it has once failed to open.
    private const int MinFreeFiles = 80;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(20);

    private bool _isShortOfFiles;

    public EndPoint EndPoint => inner.EndPoint;

    public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default)
    {
        if (_isShortOfFiles || admission.HasClosingBacklog)
        {
            await Task.Delay(Pause, cancellationToken);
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
