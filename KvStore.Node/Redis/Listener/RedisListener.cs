using System.Net;
using KvStore.Node.Configuration;
using KvStore.Node.Listeners;
using KvStore.Node.Peers;
using KvStore.Node.Redis.Acl;
using KvStore.Node.Redis.Metadata;
using KvStore.Node.Redis.Monitoring;
using KvStore.Node.Redis.PubSub;
using KvStore.Node.Redis.Tracking;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Node.Transport;
using KvStore.Node.Transport.Tunnels;
using KvStore.Resp;
using KvStore.Storage;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Node.Redis.Connection;

/// <summary>
/// Accepts Redis clients on <c>REDIS_PORT</c>, holds the services that their connections share, and owns the background
/// tasks for pub/sub, client-side caching and failovers.
/// </summary>
internal sealed class RedisListener(
    NodeOptions options,
    ReplicationLoop loop,
    RedisBinding binding,
    PeerConnectionManager peers,
    NodeMetrics metrics,
    ClientConnections clients,
    CommandTable commands,
    UserStore users,
    PubSubBroker pubSub,
    ServerStatistics statistics,
    IHostApplicationLifetime lifetime,
    ILogger<RedisListener> logger) : IHostedService, IDisposable
{
    // Some clients send a whole pipeline before they read any reply. Applying backpressure to them would deadlock, so
    // their replies are buffered up to this limit.
    private const int MaxUnsentBytes = 64 << 20;

    // Each open connection, with the task that serves it.
    private readonly ConcurrentDictionary<RedisConnection, Task> _connections = [];

    // Each open tunnel, with the task that moves its data. Its streams are among the connections; it is not.
    private readonly ConcurrentDictionary<Tunnel, Task> _tunnels = [];
    private Task _runTask = Task.CompletedTask;
    private int _lastClientId;

    public NodeOptions Options => options;

    public ReplicationLoop Loop => loop;

    public NodeMetrics Metrics => metrics;

    /// <summary>The address at which Redis clients reach this node.</summary>
    public Uri Url => new(peers.RedisUrl);

    public CommandTable Commands => commands;

    public UserStore Users => users;

    public PubSubBroker PubSub => pubSub;

    public ServerStatistics Statistics => statistics;

    public SlowLog SlowLog { get; } = new(loop);

    public LocalScriptCache LocalScripts { get; } = new();

    public InlineReadTransactions InlineReads { get; } = new(loop);

    /// <summary>The memory for large requests. Unread large replies can take as much again.</summary>
    public LargeRequestBudget RequestBudget { get; } =
        new(Math.Max(Limits.MaxRequestBytes, options.CacheBytes / 2), TimeProvider.System);

    /// <summary>Makes checking for room for a large reply, and taking it, one step.</summary>
    public Lock ReplyAdmissionGate { get; } = new();

    /// <summary>A token that is canceled when the node begins to shut down.</summary>
    public CancellationToken Stopping => lifetime.ApplicationStopping;

    public InfoReport Info => field ??= new(this);

    public TrackingTable Tracking { get; } = new(loop);

    /// <summary>A snapshot of the open connections.</summary>
    public ICollection<RedisConnection> Connections => _connections.Keys;

    /// <summary>The parameters that clients have set on this node with <c>CONFIG SET</c>.</summary>
    public ConcurrentDictionary<string, string> ConfigOverrides { get; } = [];

    /// <summary>Starts listening. This must happen before the node tells its peers which port it uses.</summary>
    /// <exception cref="IOException">The port cannot be bound.</exception>
    public async Task StartAsync(CancellationToken cancellationToken)
    {
        if (options.RedisPort is not { } port)
        {
            return;
        }

        var socketBytes = options.Certificates?.LocalCertificate is null ? MaxUnsentBytes : TlsConnection.SocketBytes;
        var listener = await binding.BindAsync(port, options.UsesRuntimeSockets, socketBytes, cancellationToken);
        logger.ListeningForRedis($"{listener.EndPoint}");
        loop.RedisPort = ((IPEndPoint)listener.EndPoint).Port;
        _runTask = RunAsync(listener);
    }

    /// <summary>Waits until every client has received its replies and every connection has closed.</summary>
    public Task StopAsync(CancellationToken cancellationToken) => _runTask;

    public void Dispose() => InlineReads.Dispose();

    private async Task RunAsync(IConnectionListener listener)
    {
        // The listener owns the memory pool of its connections, so it must outlive them.
        await using (listener)
        {
            var stopping = lifetime.ApplicationStopping;
            var backgroundTasks = Task.WhenAll(
                ClientConnections.AcceptAsync(listener, OnAccepted, logger, stopping),
                new FailoverNotifier(this).RunAsync(stopping),
                new MembershipNotifier(this).RunAsync(stopping),
                CloseUnauthorizedClientsAsync(stopping),
                pubSub.RunAsync(stopping),
                KeyspaceNotifications.RunAsync(loop, pubSub, stopping),
                Tracking.RunAsync(stopping));
            await backgroundTasks.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await listener.UnbindAsync();
            await CloseAllAsync();
        }
    }

    private async Task CloseAllAsync()
    {
        foreach (var connection in Connections)
        {
            connection.RequestClose();
        }

        await Task.WhenAll(_connections.Values)
            .WaitAsync(options.WriteTimeout)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        foreach (var tunnel in _tunnels.Keys)
        {
            tunnel.Link.Abort();
        }

        await Task.WhenAll(_tunnels.Values).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        // Every write has its reply by now, so the remaining clients are not reading.
        foreach (var connection in Connections)
        {
            connection.Abort();
        }

        await Task.WhenAll(_connections.Values);
    }

    private void OnAccepted(ConnectionContext transport)
    {
        if (options.Certificates?.LocalCertificate is { } certificate)
        {
            transport = new TlsConnection(transport, certificate, RedisBinding.PlaintextError, MaxUnsentBytes);
        }

        StartServing(transport);
    }

    private void OnStreamOpened(TunnelStream stream)
    {
        if (Stopping.IsCancellationRequested)
        {
            stream.Abort();
        }
        else
        {
            StartServing(stream);
        }
    }

    private void StartServing(ConnectionContext transport)
    {
        var connection = new RedisConnection(transport, this, Interlocked.Increment(ref _lastClientId));
        _ = connection.TryStartSession(); // After an error, each request tries again.
        statistics.Add(Counter.Connections);

        // Serving can finish synchronously and remove the entry, so a placeholder goes in first and is only ever
        // updated.
        _connections[connection] = Task.CompletedTask;
        var serving = clients.ServeAsync(
            transport, () => ServeAsync(connection, transport), () => RejectAsync(connection, transport));
        _connections.TryUpdate(connection, serving, Task.CompletedTask);
    }

    private async Task ServeAsync(RedisConnection connection, ConnectionContext transport)
    {
        await using (connection)
        {
            try
            {
                await connection.RunAsync();
                if (connection.BecomesTunnel && !Stopping.IsCancellationRequested)
                {
                    await ServeTunnelAsync(connection, transport);
                }
            }
            catch (Exception e)
            {
                // A failure affects only this client. Usually the client has disconnected or has stopped reading.
                connection.Abort();
                if (e is not (IOException or OperationCanceledException or TimeoutException))
                {
                    logger.RedisConnectionFailed(e);
                }
            }
        }

        _connections.TryRemove(connection, out _);
    }

    private async Task ServeTunnelAsync(RedisConnection connection, ConnectionContext transport)
    {
        var tunnel = new Tunnel(TunnelLink.FromAccepted(transport), MaxUnsentBytes, OnStreamOpened);
        _connections.TryRemove(connection, out _);
        try
        {
            await (_tunnels[tunnel] = tunnel.RunAsync());
        }
        catch (InvalidDataException)
        {
            // Like any other protocol error of a client, this only closes the connection.
        }
        finally
        {
            _tunnels.TryRemove(tunnel, out _);
        }
    }

    private async Task RejectAsync(RedisConnection connection, ConnectionContext transport)
    {
        statistics.Add(Counter.RejectedConnections);
        var error = Reply.Error($"ERR max number of clients reached. {ClientConnections.LimitMessage}");
        error.WriteTo(transport.Transport.Output, isResp3: false);
        await transport.Transport.Output.FlushAsync();
        (transport as TunnelStream)?.Abort(); // Rejected streams must not pile up in a tunnel that nobody reads.
        await transport.DisposeAsync();
        _connections.TryRemove(connection, out _);
    }

    // As in Redis, a client is disconnected when its user is deleted or loses access to a subscribed channel.
    private async Task CloseUnauthorizedClientsAsync(CancellationToken stopping)
    {
        while (true)
        {
            var snapshot = users.Current;
            foreach (var connection in Connections.Where(connection => !connection.Session.IsValidIn(snapshot)))
            {
                connection.Kill();
            }

            await loop.ReadWhenAsync(_ => !users.IsCurrent(snapshot), static _ => true, stopping);
        }
    }
}
