using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;

namespace KvStore.Transport;

/// <summary>
/// The epoll transport, which replaces the runtime's socket transport for the HTTP and Redis listeners on Linux. A
/// request costs two system calls and no thread switch.
/// </summary>
/// <param name="threads">The threads that poll the accepted sockets.</param>
/// <param name="maxUnsentBytes">The number of unsent bytes on a connection above which a send waits.</param>
/// <param name="pools">Creates the memory pool that Kestrel uses for responses.</param>
/// <param name="budget">Gives each connection a <see cref="MemoryAccount"/>, which is among its features.</param>
public sealed class SocketTransport(
    SocketThreads threads, int maxUnsentBytes, IMemoryPoolFactory<byte> pools, MemoryBudget budget)
    : IConnectionListenerFactory, IMemoryPoolFeature
{
    private const int ListenBacklog = 4_096; // The default limit of Linux. A dropped SYN costs its client 1 s.

    MemoryPool<byte> IMemoryPoolFeature.MemoryPool { get; } = pools.Create(new MemoryPoolOptions { Owner = "kvstore" });

    /// <summary>Starts listening. The accepted connections are spread over the socket threads.</summary>
    /// <exception cref="AddressInUseException">Another socket is already bound to the endpoint.</exception>
    public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        Socket? socket = null;
        try
        {
            socket = SocketTransportOptions.CreateDefaultBoundListenSocket(endpoint);
            socket.Listen(ListenBacklog);
            return new(new Listener(socket, CreateConnection));
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
        {
            socket?.Dispose();
            throw new AddressInUseException(e.Message, e);
        }
    }

    private SocketConnection CreateConnection(Socket client)
    {
        var poller = threads.NextPoller()
            ?? throw new InvalidOperationException("There are no socket threads. Use the runtime's socket transport.");
        var connection = new SocketConnection(client, poller, maxUnsentBytes, budget);
        connection.Features.Set<IMemoryPoolFeature>(this);
        return connection;
    }

    private sealed class Listener(Socket socket, Func<Socket, ConnectionContext> createConnection) : IConnectionListener
    {
        private static readonly TimeSpan AcceptRetryDelay = TimeSpan.FromMilliseconds(10);

        public EndPoint EndPoint { get; } = socket.LocalEndPoint!;

        public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default)
        {
            while (true)
            {
                Socket? client = null;
                try
                {
                    client = await socket.AcceptAsync(cancellationToken);
                    return createConnection(client);
                }
                catch (Exception e) when (
                    e is ObjectDisposedException or SocketException { SocketErrorCode: SocketError.OperationAborted })
                {
                    return null; // The listener was unbound.
                }
                catch (SocketException)
                {
                    // The client has already disconnected, or the process is temporarily out of file descriptors.
                    client?.Dispose();
                    await Task.Delay(AcceptRetryDelay, cancellationToken);
                }
            }
        }

        public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => DisposeAsync();

        public ValueTask DisposeAsync()
        {
            socket.Dispose();
            return ValueTask.CompletedTask;
        }
    }
}
