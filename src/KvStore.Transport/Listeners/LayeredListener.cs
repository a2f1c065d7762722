using System.Net;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Transport;

/// <summary>A listener that passes each accepted connection through a function, which may wrap it.</summary>
internal sealed class LayeredListener(IConnectionListener inner, Func<ConnectionContext, ConnectionContext> addLayer)
    : IConnectionListener
{
    public EndPoint EndPoint => inner.EndPoint;

    public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default) =>
        await inner.AcceptAsync(cancellationToken) is { } connection ? addLayer(connection) : null;

    public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => inner.UnbindAsync(cancellationToken);

    public ValueTask DisposeAsync() => inner.DisposeAsync();
}
