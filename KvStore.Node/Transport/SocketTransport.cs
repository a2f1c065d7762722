using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;

namespace KvStore.Node.Transport;

/// <summary>
/// Takes connections whose sockets a few threads share, in place of the runtime's transport: a request costs two system
/// calls, and no change of threads. (Linux alone.)
/// </summary>
/// <param name="threads">Wait for the sockets.</param>
/// <param name="maxUnsentBytes">
/// What may wait to be sent on a connection before a flush waits for the other side to read.
/// </param>
/// <param name="pools">Makes the memory that Kestrel writes its answers to.</param>
internal sealed class SocketTransport(SocketThreads threads, int maxUnsentBytes, IMemoryPoolFactory<byte> pools)
    : IConnectionListenerFactory, IConnectionListenerFactorySelector, IMemoryPoolFeature
{
    public MemoryPool<byte> MemoryPool { get; } = pools.Create(new MemoryPoolOptions { Owner = "kvstore" });

    public bool CanBind(EndPoint endpoint) => endpoint is IPEndPoint;

    /// <exception cref="AddressInUseException">Somebody else listens there.</exception>
    public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        var socket = new Socket(endpoint.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            socket.DualMode = endpoint is IPEndPoint { Address: var address } && address.Equals(IPAddress.IPv6Any);
        }
        catch (NotSupportedException)
        {
            // It is no socket of IPv6.
        }

        try
        {
            socket.Bind(endpoint);
            socket.Listen(512);
            return new(new Listener(socket, CreateConnection));
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
        {
            socket.Dispose();
            throw new AddressInUseException(e.Message, e);
        }
    }

    private SocketConnection CreateConnection(Socket client)
    {
        var connection = new SocketConnection(client, threads.NextPoller(), maxUnsentBytes);
        connection.Features.Set<IMemoryPoolFeature>(this);
        return connection;
    }

    private sealed class Listener(Socket socket, Func<Socket, ConnectionContext> serve) : IConnectionListener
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
                    return serve(client);
                }
                catch (SocketException e) when (e.SocketErrorCode == SocketError.OperationAborted)
                {
                    return null;
                }
                catch (ObjectDisposedException)
                {
                    return null; // It was unbound.
                }
                catch (SocketException)
                {
                    // It was gone before it was served; or this process has no files left, until another is gone.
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
