using System.Net;
using System.Net.Sockets;
using System.Security.Authentication;
using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Transport;
using Microsoft.Extensions.ServiceDiscovery;

namespace KvStore.Node.Peers;

/// <summary>Sends HTTP requests to other nodes, each on a connection of its own. This class is thread-safe.</summary>
/// <remarks>
/// Connections are not pooled: these requests are rare, and a pooled connection would outlive a change of address or
/// of certificate.
/// </remarks>
internal sealed class NodeHttpClient(NodeOptions options, ServiceEndpointResolver resolver) : HttpMessageHandler
{
    /// <summary>How long to wait for a TCP connection.</summary>
    public static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(3);

    /// <summary>Opens a TCP connection.</summary>
    /// <param name="poller">The poller that serves the socket; null to use the .NET runtime's sockets.</param>
    /// <exception cref="SocketException">The connection failed or timed out.</exception>
    public static async Task<Stream> ConnectAsync(
        EndPoint endpoint, Poller? poller, TimeSpan timeout, CancellationToken cancellationToken)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(timeout);
        try
        {
            return await TcpStreams.ConnectAsync(endpoint, poller, silenceTimeout: null, deadline.Token);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new SocketException((int)SocketError.TimedOut);
        }
    }

    /// <summary>Sends a request over an open connection, which is closed with the response or on failure.</summary>
    public static async Task<HttpResponseMessage> SendAsync(
        HttpRequestMessage request, Stream connection, CancellationToken cancellationToken)
    {
        // These requests bypass any proxy in the environment, and do not belong to the trace of a client's request.
        using var http = new HttpMessageInvoker(new SocketsHttpHandler
        {
            ActivityHeadersPropagator = null,
            MeterFactory = NoMeters.Instance,
            UseProxy = false,
            AllowAutoRedirect = false,
            ConnectCallback = CreateCallback(connection),
        });
        try
        {
            return await http.SendAsync(request, cancellationToken);
        }
        catch
        {
            await connection.DisposeAsync();
            throw;
        }
    }

    /// <summary>Resolves an address that may be a service discovery name.</summary>
    /// <exception cref="AuthenticationException">The <see cref="PlainTextGuard"/> refuses the result.</exception>
    public async Task<Uri> ResolveAsync(Uri address, CancellationToken cancellationToken)
    {
        var resolved = await resolver.ResolveAsync(address, cancellationToken);
        try
        {
            options.Guard.ThrowIfUnprotected(resolved);
            return resolved;
        }
        catch (NodeException e)
        {
            throw new AuthenticationException(e.Message, e); // The callers report it like an untrusted certificate.
        }
    }

    /// <summary>Sends a request to a node. It fails as in <see cref="NodeClient.IsNetworkFailure"/>.</summary>
    /// <param name="request">The request, whose URI is relative to <paramref name="address"/>.</param>
    /// <param name="name">The node's name, for error messages.</param>
    /// <param name="address">The node's address. With TLS, its certificate must be valid for this host.</param>
    /// <param name="knownIp">The IP address to try if the host name leads nowhere, because DNS is stale.</param>
    public async Task<HttpResponseMessage> SendAsync(
        HttpRequestMessage request, string name, Uri address, IPAddress? knownIp, CancellationToken cancellationToken)
    {
        var resolved = await ResolveAsync(address, cancellationToken);
        request.RequestUri = new Uri(resolved, request.RequestUri!);
        Stream connection;
        try
        {
            connection = await ConnectToAsync(new DnsEndPoint(resolved.IdnHost, resolved.Port));
        }
        catch (SocketException) when (knownIp is not null)
        {
            connection = await ConnectToAsync(new IPEndPoint(knownIp, resolved.Port));
        }

        if (resolved.Scheme == Uri.UriSchemeHttps && options.Certificates is { } certificates)
        {
            connection = await certificates.ConnectAsync(connection, name, address.Host, null, cancellationToken);
        }

        return await SendAsync(request, connection, cancellationToken);

        Task<Stream> ConnectToAsync(EndPoint endpoint) =>
            ConnectAsync(endpoint, poller: null, ConnectTimeout, cancellationToken);
    }

    /// <summary>Sends the requests of a <see cref="NodeClient"/>, whose URIs are absolute.</summary>
    protected override Task<HttpResponseMessage> SendAsync(
        HttpRequestMessage request, CancellationToken cancellationToken)
    {
        var origin = request.RequestUri!.GetLeftPart(UriPartial.Authority);
        request.RequestUri = new Uri(request.RequestUri.PathAndQuery, UriKind.Relative);
        return SendAsync(request, origin, new Uri(origin), knownIp: null, cancellationToken);
    }

    // The handler asks for another connection if the first is closed before the response begins.
    private static Func<SocketsHttpConnectionContext, CancellationToken, ValueTask<Stream>> CreateCallback(
        Stream? connection) =>
        (_, _) => new(Interlocked.Exchange(ref connection, null) ?? throw new IOException("The node disconnected."));
}
