using System.Net;
using System.Net.Sockets;
using KvStore.Client;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Options;

namespace KvStore.Transport;

/// <summary>Opens the ports for HTTP and Redis clients, on a node or on a proxy.</summary>
public sealed class ListenerFactory(
    ConnectionOptions options,
    SocketThreads socketThreads,
    IMemoryPoolFactory<byte> memoryPools,
    MemoryBudget budget,
    Admission admission,
    TcpKeepAlive keepAlive,
    IConfiguration configuration,
    ILoggerFactory loggerFactory) : IConnectionListenerFactory
{
    // The most that the connection beneath a LayeredConnection buffers in each direction.
    private const int InnerBufferBytes = 32 << 10;

    private const int MaxUnsentHttpBytes = 64 << 10;

    /// <summary>Starts listening for Kestrel. Each connection has an <see cref="HttpMemory"/>.</summary>
    public async ValueTask<IConnectionListener> BindAsync(
        EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        var isLayered = options.UsesRuntimeSockets || endpoint is not IPEndPoint;
        var epoll = new SocketTransport(socketThreads, MaxUnsentHttpBytes, memoryPools, budget);
        IConnectionListenerFactory transport = isLayered ? CreateRuntimeTransport() : epoll;
        var listener = await transport.BindAsync(endpoint, cancellationToken);
        return new LayeredListener(listener, admission, keepAlive, Prepare);

        ConnectionContext Prepare(ConnectionContext connection)
        {
            if (isLayered)
            {
                budget.Open(connection);
                connection = new LayeredConnection(connection, certificate: null, MaxUnsentHttpBytes);
                connection.Features.Set<IMemoryPoolFeature>(epoll); // Kestrel needs a pool of its own kind.
            }

            HttpMemory.Attach(connection);
            return connection;
        }
    }

    /// <summary>Starts listening for Redis clients, on the interfaces that the HTTP listener uses.</summary>
    /// <param name="maxUnsentBytes">The number of unsent bytes on a connection above which a send waits.</param>
    /// <param name="certificates">The port uses TLS if they have a local certificate.</param>
    /// <returns>A listener whose connections each have a <see cref="MemoryAccount"/>.</returns>
    /// <exception cref="IOException">The port cannot be bound.</exception>
    public async Task<MultiAddressListener> BindRedisAsync(
        string setting, int port, int maxUnsentBytes, Certificates? certificates, CancellationToken cancellationToken)
    {
        var isLayered = options.UsesRuntimeSockets || certificates?.LocalCertificate is not null;
        IConnectionListenerFactory transport = options.UsesRuntimeSockets
            ? CreateRuntimeTransport()
            : new SocketTransport(socketThreads, isLayered ? InnerBufferBytes : maxUnsentBytes, memoryPools, budget);
        var handshakeTurns = TlsHandshake.CreateTurns(budget);
        var listeners = new List<IConnectionListener>();
        foreach (var address in GetBindAddresses())
        {
            try
            {
                var listener = await transport.BindAsync(new IPEndPoint(address, port), cancellationToken);
                port = ((IPEndPoint)listener.EndPoint).Port;
                listeners.Add(new LayeredListener(listener, admission, keepAlive, AddLayer));
            }
            catch (SocketException e) when (listeners.Count > 0)
            {
                // Usually the machine has no IPv6, or none on its loopback interface.
                loggerFactory.CreateLogger<ListenerFactory>().OptionalAddressSkipped(address, e.Message);
            }
            catch (Exception e) when (e is AddressInUseException or SocketException)
            {
                await new MultiAddressListener(listeners).DisposeAsync();
                throw new IOException($"Cannot listen on {setting} {port}. {e.Message}", e);
            }
        }

        return new MultiAddressListener(listeners);

        ConnectionContext AddLayer(ConnectionContext inner)
        {
            if (!isLayered)
            {
                return inner;
            }

            if (options.UsesRuntimeSockets)
            {
                budget.Open(inner);
            }

            return new LayeredConnection(inner, certificates?.LocalCertificate, maxUnsentBytes, handshakeTurns);
        }
    }

    private SocketTransportFactory CreateRuntimeTransport()
    {
        var socketOptions =
            new SocketTransportOptions { MaxReadBufferSize = InnerBufferBytes, MaxWriteBufferSize = InnerBufferBytes };
        return new SocketTransportFactory(new OptionsWrapper<SocketTransportOptions>(socketOptions), loggerFactory);
    }

    // Loopback by default, and typically all in a container. Only the first address is required.
    private IPAddress[] GetBindAddresses()
    {
        var ports = configuration[WebHostDefaults.HttpPortsKey] ?? configuration[WebHostDefaults.HttpsPortsKey];
        var defaultUrl = ports is null ? "http://localhost" : "http://*";
        var urls = configuration[WebHostDefaults.ServerUrlsKey] ?? defaultUrl;
        if (Uri.TryCreate(urls.Split(';')[0], UriKind.Absolute, out var url))
        {
            if (IPAddress.TryParse(url.IdnHost, out var address))
            {
                return [address];
            }

            if (url.IsLoopback)
            {
                return [IPAddress.Loopback, IPAddress.IPv6Loopback];
            }
        }

        return [Socket.OSSupportsIPv6 ? IPAddress.IPv6Any : IPAddress.Any];
    }
}
