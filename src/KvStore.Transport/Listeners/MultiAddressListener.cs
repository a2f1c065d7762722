using System.Net;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Transport;

/// <summary>The open port for Redis clients, with a listener for each of its addresses.</summary>
/// <remarks>The listeners own the memory pools of their connections, so it must outlive them.</remarks>
public sealed class MultiAddressListener(IReadOnlyList<IConnectionListener> listeners) : IAsyncDisposable
{
    /// <summary>The first address. The others have the same port.</summary>
    public IPEndPoint EndPoint => (IPEndPoint)listeners[0].EndPoint;

    /// <inheritdoc cref="RedisBinding.AcceptAsync"/>
    /// <remarks><paramref name="serve"/> can be called concurrently.</remarks>
    public Task AcceptAsync(Action<ConnectionContext> serve, ILogger logger, CancellationToken stopping) =>
        Task.WhenAll(listeners.Select(listener => RedisBinding.AcceptAsync(listener, serve, logger, stopping)));

    /// <summary>Stops listening. The open connections stay.</summary>
    public async Task UnbindAsync()
    {
        foreach (var listener in listeners)
        {
            await listener.UnbindAsync();
        }
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        foreach (var listener in listeners)
        {
            await listener.DisposeAsync();
        }
    }
}
