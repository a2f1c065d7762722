using KvStore.Node.Execution;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;

namespace KvStore.Node.Listeners;

/// <summary>
/// Tracks the connections of the HTTP and Redis listeners. It limits their number, so that file descriptors remain for
/// the database and the peers, and closes them at shutdown, so that a stalled client cannot delay it.
/// </summary>
internal sealed class ClientConnections(CommandQueue commands, TimeProvider time)
{
    private const int MaxQuietPeriodWaits = 4;

    private static readonly TimeSpan FirstReadTimeout = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan ShutdownGracePeriod = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan QuietPeriod = TimeSpan.FromMilliseconds(500);

    private readonly ConcurrentDictionary<ConnectionContext, bool> _connections = []; // Used as a set.
    private volatile bool _isShuttingDown;
    private volatile bool _hasRecentRedirect;

    /// <summary>The error message for a client that exceeds <see cref="ClientLimits.MaxClients"/>.</summary>
    public static string LimitMessage { get; } =
        $"This node has reached its maximum of {ClientLimits.MaxClients} clients; "
        + "check its limit of open files (ulimit -n).";

    /// <summary>Tracks a connection while it is being served.</summary>
    /// <param name="refuse">Called instead of <paramref name="serve"/> if the connection exceeds the limit.</param>
    public async Task ServeAsync(ConnectionContext connection, Func<Task> serve, Func<Task> refuse)
    {
        _connections[connection] = true;
        try
        {
            await (_connections.Count <= ClientLimits.MaxClients ? serve() : refuse());
        }
        finally
        {
            _connections.TryRemove(connection, out _);
        }
    }

    /// <summary>
    /// Tracks an HTTP connection while it is being served. Above the limit, clients get a 503 response, but peers,
    /// which use the same port, are still served.
    /// </summary>
    /// <param name="peerProtocol">
    /// The protocol name that identifies a peer. It appears unencrypted in the first bytes, with or without TLS.
    /// </param>
    public Task ServeHttpAsync(ConnectionContext connection, ConnectionDelegate next, string peerProtocol)
    {
        return ServeAsync(connection, () => next(connection), RefuseUnlessPeerAsync);

        async Task RefuseUnlessPeerAsync()
        {
            if (await IsPeerAsync(connection, peerProtocol))
            {
                await next(connection);
            }
            else
            {
                await connection.Transport.Output.WriteAsync(CreateLimitResponse());
            }
        }
    }

    /// <summary>
    /// After a leadership transfer at shutdown, waits up to 2 s for writes to stop arriving. A client whose connection
    /// is closed during a request cannot tell that nothing was written, so a redirect is better.
    /// </summary>
    public async Task WaitForWritesToStopAsync()
    {
        _hasRecentRedirect = true;
        _isShuttingDown = true;
        for (var i = 0; i < MaxQuietPeriodWaits && Interlocked.Exchange(ref _hasRecentRedirect, false); i++)
        {
            await Task.Delay(QuietPeriod, time);
        }
    }

    /// <summary>
    /// Records that an HTTP write is being redirected to the leader. During shutdown this also closes the connection
    /// after the response, so that the client sends no further write on it.
    /// </summary>
    public void OnWriteRedirected(HttpContext context)
    {
        if (_isShuttingDown)
        {
            _hasRecentRedirect = true;
            context.Features.Get<IConnectionLifetimeNotificationFeature>()?.RequestClose();
        }
    }

    /// <summary>Waits for the writes in flight and a grace period, then aborts the remaining connections.</summary>
    public async Task CloseAllAsync()
    {
        await commands.DrainAsync();
        await Task.Delay(ShutdownGracePeriod, time);
        foreach (var connection in _connections.Keys)
        {
            connection.Abort();
        }
    }

    // Inspects the first bytes of the connection without consuming them.
    private static async Task<bool> IsPeerAsync(ConnectionContext connection, string peerProtocol)
    {
        var input = connection.Transport.Input;
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(connection.ConnectionClosed);
        timeout.CancelAfter(FirstReadTimeout);
        await using var registration = timeout.Token.Register(input.CancelPendingRead);
        var first = await input.ReadAsync();
        var isPeer = first.Buffer.ToArray().AsSpan().IndexOf(Encoding.ASCII.GetBytes(peerProtocol)) >= 0;
        input.AdvanceTo(first.Buffer.Start);
        return isPeer;
    }

    private static byte[] CreateLimitResponse()
    {
        var body =
            $$"""{"type":"about:blank","title":"Service Unavailable","status":503,"detail":"{{LimitMessage}}"}""";
        return Encoding.ASCII.GetBytes(
            "HTTP/1.1 503 Service Unavailable\r\n"
            + "Content-Type: application/problem+json\r\n"
            + "Retry-After: 5\r\n"
            + "Connection: close\r\n"
            + $"Content-Length: {body.Length}\r\n\r\n{body}");
    }
}
