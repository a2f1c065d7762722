using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;

namespace KvStore.Transport;

/// <summary>Gives access to the thread that serves an accepted connection.</summary>
public static class ConnectionExtensions
{
    /// <summary>Returns the poller that reads a connection, or null if it uses the runtime's sockets.</summary>
    public static Poller? GetPoller(this ConnectionContext connection) =>
        connection.Features.Get<SocketConnection>()?.Poller;

    /// <summary>Moves a connection to another poller, unless it uses the runtime's sockets.</summary>
    /// <param name="connection">The features of the connection, or of an HTTP request on it.</param>
    public static void MoveToPoller(this IFeatureCollection connection, Poller poller) =>
        connection.Get<SocketConnection>()?.MoveTo(poller);

    /// <summary>
    /// Queues work for the thread that reads a connection, which runs it after its ready sockets. With TLS or the
    /// runtime's sockets, the work goes to the thread pool. Thread-safe.
    /// </summary>
    public static void Post(this ConnectionContext connection, IThreadPoolWorkItem work)
    {
        if (connection is INonBlockingSocket socket)
        {
            socket.Post(work);
        }
        else
        {
            ThreadPool.UnsafeQueueUserWorkItem(work, preferLocal: false);
        }
    }
}
