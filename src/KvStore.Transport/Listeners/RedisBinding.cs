using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Options;

namespace KvStore.Transport;

/// <summary>Opens the port for Redis clients, on a node or on a proxy.</summary>
public sealed class RedisBinding(
    ConnectionOptions options,
    SocketThreads socketThreads,
    IMemoryPoolFactory<byte> memoryPools,
    MemoryBudget budget,
    Admission admission,
    TcpKeepAlive keepAlive,
    IConfiguration configuration,
    ILoggerFactory loggerFactory)
{
    private static readonly TimeSpan AcceptRetryDelay = TimeSpan.FromMilliseconds(10);

    /// <summary>
    /// Accepts connections until the listener is closed or <paramref name="stopping"/> is canceled. A failure affects
    /// at most one connection.
    /// </summary>
    public static async Task AcceptAsync(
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

    /// <summary>Starts listening on the interfaces that the HTTP listener uses.</summary>
    /// <param name="maxUnsentBytes">The number of unsent bytes on a connection above which a send waits.</param>
    /// <param name="getCertificate">Returns the current TLS certificate; null if the port does not use TLS.</param>
    /// <returns>A listener whose connections each have a <see cref="MemoryAccount"/>.</returns>
    /// <exception cref="IOException">The port cannot be bound.</exception>
    public async Task<MultiAddressListener> BindAsync(
        int port,
        int maxUnsentBytes,
        Func<SslStreamCertificateContext?> getCertificate,
        CancellationToken cancellationToken)
    {
        const int InnerBytes = LayeredConnection.InnerBufferBytes;
        var isLayered = options.UsesRuntimeSockets || getCertificate() is not null;
        var socketOptions =
            new SocketTransportOptions { MaxReadBufferSize = InnerBytes, MaxWriteBufferSize = InnerBytes };
        IConnectionListenerFactory transport = options.UsesRuntimeSockets
            ? new SocketTransportFactory(new OptionsWrapper<SocketTransportOptions>(socketOptions), loggerFactory)
            : new SocketTransport(socketThreads, isLayered ? InnerBytes : maxUnsentBytes, memoryPools, budget);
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
                loggerFactory.CreateLogger<RedisBinding>().OptionalAddressSkipped(address, e.Message);
            }
            catch (Exception e) when (e is AddressInUseException or SocketException)
            {
                await new MultiAddressListener(listeners).DisposeAsync();
                throw new IOException($"Cannot listen on REDIS_PORT {port}. {e.Message}", e);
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

            return new LayeredConnection(inner, getCertificate(), maxUnsentBytes, handshakeTurns);
        }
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
