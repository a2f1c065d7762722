using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;

namespace KvStore.Transport;

/// <summary>Gives access to the thread that serves an accepted connection, and to its memory.</summary>
public static class ConnectionExtensions
{
    /// <summary>Opens an account for a connection, which is aborted if it is evicted. The caller disposes it.</summary>
    public static MemoryAccount Open(this MemoryBudget budget, ConnectionContext connection)
    {
        var account = budget.Open(() => $"the client at {connection.RemoteEndPoint}", connection.Abort);
        connection.Features.Set(account);
        return account;
    }

    /// <summary>Returns the account of a client's connection.</summary>
    public static MemoryAccount GetAccount(this ConnectionContext connection) =>
        connection.Features.GetRequiredFeature<MemoryAccount>();

    /// <summary>
    /// Starts or stops receiving a client's input while it is not being read, as far as memory allows. A client can
    /// then finish sending, and its disconnection is noticed.
    /// </summary>
    public static void ReadAhead(this ConnectionContext connection, bool isEnabled) =>
        ((SocketReader)connection.Transport.Input).ReadAhead(isEnabled);

    /// <summary>Returns the poller that reads a connection, or null if it uses the runtime's sockets.</summary>
    public static Poller? GetPoller(this ConnectionContext connection) =>
        connection.Features.Get<SocketConnection>()?.Poller;

    /// <summary>Moves a connection to another poller, unless it uses the runtime's sockets.</summary>
    /// <param name="connection">The features of the connection, or of an HTTP request on it.</param>
    public static void MoveToPoller(this IFeatureCollection connection, Poller poller) =>
        connection.Get<SocketConnection>()?.MoveTo(poller);

    /// <summary>
    /// Queues work for the thread that reads a connection, which runs it after its ready sockets. With the runtime's
    /// sockets, the work goes to the thread pool. Thread-safe.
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

    /// <summary>Returns whether an exception from a read or a write means that its connection has ended.</summary>
    public static bool IsConnectionFailure(this Exception exception) =>
        exception is IOException or SocketException or ObjectDisposedException or OperationCanceledException;

    /// <summary>Sets the most that one turn of a poller receives while the connection has a backlog.</summary>
    internal static void SetTurnBytes(this ConnectionContext connection, int bytes)
    {
        (connection.Transport.Input as SocketReader)?.BacklogTurnBytes = bytes;
        (connection as LayeredConnection)?.SetChunkBytes(bytes);
    }
}
