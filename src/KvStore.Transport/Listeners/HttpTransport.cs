using System.Net;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Options;

namespace KvStore.Transport;

/// <summary>Kestrel's transport in a node and a proxy. Each connection has an <see cref="HttpMemory"/>.</summary>
internal sealed class HttpTransport(
    ConnectionOptions options,
    SocketThreads socketThreads,
    IMemoryPoolFactory<byte> memoryPools,
    MemoryBudget budget,
    Admission admission,
    TcpKeepAlive keepAlive,
    ILoggerFactory loggerFactory) : IConnectionListenerFactory
{
    private const int MaxUnsentBytes = 64 << 10;

    public async ValueTask<IConnectionListener> BindAsync(
        EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        const int InnerBytes = LayeredConnection.InnerBufferBytes;
        var isLayered = options.UsesRuntimeSockets || endpoint is not IPEndPoint;
        var socketOptions =
            new SocketTransportOptions { MaxReadBufferSize = InnerBytes, MaxWriteBufferSize = InnerBytes };
        var epoll = new SocketTransport(socketThreads, MaxUnsentBytes, memoryPools, budget);
        IConnectionListenerFactory transport = isLayered
            ? new SocketTransportFactory(new OptionsWrapper<SocketTransportOptions>(socketOptions), loggerFactory)
            : epoll;
        var listener = await transport.BindAsync(endpoint, cancellationToken);
        return new LayeredListener(listener, admission, keepAlive, Prepare);

        ConnectionContext Prepare(ConnectionContext connection)
        {
            if (isLayered)
            {
                budget.Open(connection);
                connection = new LayeredConnection(connection, certificate: null, MaxUnsentBytes);
                connection.Features.Set<IMemoryPoolFeature>(epoll); // Kestrel needs a pool of its own kind.
            }

            HttpMemory.Attach(connection);
            return connection;
        }
    }
}
