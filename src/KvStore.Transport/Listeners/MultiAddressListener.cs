using System.Net;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Transport;

/// <summary>The open port for Redis clients, with a listener for each of its addresses.</summary>
/// <remarks>The listeners own the memory pools of their connections, so it must outlive them.</remarks>
public sealed class MultiAddressListener(IReadOnlyList<IConnectionListener> listeners) : IAsyncDisposable
{
    private static readonly TimeSpan AcceptRetryDelay = TimeSpan.FromMilliseconds(10);

    /// <summary>The first address. The others have the same port.</summary>
    public IPEndPoint EndPoint => (IPEndPoint)listeners[0].EndPoint;

    /// <summary>
    /// Accepts connections until the listener is closed or <paramref name="stopping"/> is canceled. A failure affects
    /// at most one connection.
    /// </summary>
    /// <remarks><paramref name="serve"/> can be called concurrently.</remarks>
    public Task AcceptAsync(Action<ConnectionContext> serve, ILogger logger, CancellationToken stopping) =>
        Task.WhenAll(listeners.Select(listener => AcceptAsync(listener, serve, logger, stopping)));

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

    private static async Task AcceptAsync(
        IConnectionListener listener, Action<ConnectionContext> serve, ILogger logger, CancellationToken stopping)
    {
        while (true)
        {
            ConnectionContext? client = null;
            try
            {
                client = await listener.AcceptAsync(stopping);
                if (client is null)
                {
                    return;
                }

                serve(client);
            }
            catch (Exception e) when (!stopping.IsCancellationRequested)
            {
                logger.AcceptFailed(e);
                client?.Abort();
                client?.Features.Get<AdmissionTicket>()?.Dispose();

                // The usual cause is a lack of file descriptors, which lasts until another client disconnects.
                await Task.Delay(AcceptRetryDelay, stopping);
            }
        }
    }
}
