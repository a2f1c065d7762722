using System.Diagnostics.Metrics;
using System.Net;
using KvStore.ServiceDefaults;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Proxy;

/// <summary>Accepts the Redis clients of both endpoints, and holds what their sessions share.</summary>
internal sealed class RedisEndpoint(
    ProxyOptions options,
    LeaderTracker tracker,
    ListenerFactory listeners,
    Admission admission,
    CommandClassifier commands,
    ProxyMetrics metrics,
    TimeProvider time,
    IHostApplicationLifetime lifetime,
    TaskWatcher watcher,
    ILogger<RedisEndpoint> logger) : IHostedService, IDisposable
{
    // A client that reads slowly holds up its own stream from the leader, which buffers far more.
    private const int MaxUnsentBytes = 256 << 10;

    private const int MaxClientIdPrefix = 1 << 20; // Keeps IDs below 2^53, which JavaScript and Lua represent exactly.

    // Covers a failover with the default timeouts, and ends before Compose and Kubernetes kill the process.
    private static readonly TimeSpan DrainTimeout = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan ShutdownTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan ProbeInterval = TimeSpan.FromSeconds(1);

    // Each open session, with the task that serves it.
    private readonly ConcurrentDictionary<ClientSession, Task> _sessions = [];
    private readonly Lock _gate = new();
    private (Upstream? Node, string Cause) _lastFailure;
    private volatile Upstream? _unreachable; // Since a session failed to reach it, no probe has succeeded.
    private volatile bool _requiresLocalLogin;
    private volatile bool _requiresRemoteLogin; // In protected mode, only this one is set.
    private Task _runTask = Task.CompletedTask;

    // The random upper half separates these IDs from those of other proxies and of the nodes' direct clients.
    private long _lastClientId = (long)Random.Shared.Next(1, MaxClientIdPrefix) << 32;

    public ProxyOptions Options => options;

    public LeaderTracker Tracker => tracker;

    public Admission Admission => admission;

    public CommandClassifier Commands => commands;

    public ProxyMetrics Metrics => metrics;

    public TimeProvider Time => time;

    public ILogger Logger => logger;

    public AttachQueue AttachQueue { get; } = new();

    public AttachQueue ReaderAttachQueue { get; } = new();

    public SubscriberGate Subscribers { get; } = new(time);

    /// <remarks>The nodes' certificates are validated against the system's CAs, unless others are configured.</remarks>
    public NodeTunnels Tunnels { get; } =
        new(options.Certificates ?? new(null, null, null, time), options.PeerToken, time, logger);

    /// <summary>The port on which the primary endpoint listens.</summary>
    public int PrimaryPort { get; private set; }

    public CancellationToken Stopping => lifetime.ApplicationStopping;

    /// <exception cref="IOException">The port cannot be bound.</exception>
    public async Task StartAsync(CancellationToken cancellationToken)
    {
        metrics.Meter.CreateObservableGauge<long>(
            "kvstore.proxy.redis.clients", () => _sessions.Count, "{client}", "Redis clients that are connected.");
        metrics.Meter.CreateObservableGauge(
            "kvstore.proxy.reader.clients",
            () => tracker.Readers.CountClients().Select(node =>
                new Measurement<long>(node.Count, new KeyValuePair<string, object?>("kvstore.node", node.NodeId))),
            "{client}",
            "Clients of the reader endpoint, by the kvstore.node to which they are assigned.");
        var listener = await BindAsync("REDIS_PORT", options.RedisPort);
        MultiAddressListener? readers = null;
        try
        {
            if (options.ReaderPort is { } port)
            {
                readers = await BindAsync("READER_PORT", port);
                logger.ListeningForReaders($"{readers.EndPoint}");
            }
        }
        catch (IOException)
        {
            await listener.DisposeAsync();
            throw;
        }

        PrimaryPort = ((IPEndPoint)listener.EndPoint).Port;
        logger.ListeningForRedis($"{listener.EndPoint}");
        logger.ClientLimit(admission.MaxClients, ClientLimits.MaxOpenFiles);
        _runTask = RunAsync(listener, readers);

        Task<MultiAddressListener> BindAsync(string setting, int port) =>
            listeners.BindRedisAsync(setting, port, MaxUnsentBytes, options.Certificates, cancellationToken);
    }

    /// <summary>Waits until the requests in flight have their replies and every connection has closed.</summary>
    public Task StopAsync(CancellationToken cancellationToken) => _runTask;

    public void Dispose()
    {
        AttachQueue.Dispose();
        ReaderAttachQueue.Dispose();
    }

    /// <summary>Returns whether the leader has asked the latest session of such a client to log in.</summary>
    public bool RequiresLogin(ConnectionContext client) =>
        ProtectedMode.IsLocal(client.RemoteEndPoint) ? _requiresLocalLogin : _requiresRemoteLogin;

    /// <summary>Notes whether the leader has asked a client's session to log in.</summary>
    public void OnAttached(ConnectionContext client, bool requiresLogin)
    {
        if (ProtectedMode.IsLocal(client.RemoteEndPoint))
        {
            _requiresLocalLogin = requiresLogin;
        }
        else
        {
            _requiresRemoteLogin = requiresLogin;
        }
    }

    /// <summary>Reports that a node's Redis listener could not be reached. A repeated cause is logged once.</summary>
    public void ReportFailure(Upstream node, Exception failure, bool isReader)
    {
        if (isReader)
        {
            tracker.Readers.SetSuspended(node, isSuspended: true);
        }
        else
        {
            tracker.ReportFailure(node);
            _unreachable = failure is TunnelRefusedException ? null : node;
        }

        lock (_gate)
        {
            var cause = failure is OperationCanceledException ? "The connection timed out." : failure.Message;
            if ((node, cause) != _lastFailure && !node.Retired.IsCancellationRequested)
            {
                _lastFailure = (node, cause);
                logger.RedisListenerUnreachable(node.NodeId, cause);
            }
        }
    }

    /// <summary>Returns false if a session has failed to reach a leader's Redis port, and a probe does too.</summary>
    public async Task<bool> CanReachAsync(Upstream leader, TimeSpan timeout)
    {
        if (_unreachable != leader)
        {
            return true;
        }

        Task opening = Tunnels.GetAnyAsync(leader);
        await opening.WaitAsync(timeout, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var hasAnswered = opening
            is { IsCompletedSuccessfully: true } or { Exception.InnerException: TunnelRefusedException };
        if (hasAnswered)
        {
            _unreachable = null;
        }

        return hasAnswered;
    }

    private async Task RunAsync(MultiAddressListener listener, MultiAddressListener? readers)
    {
        await using (listener)
        await using (readers)
        {
            const ConfigureAwaitOptions Quietly = ConfigureAwaitOptions.SuppressThrowing;
            var warmingUp = new FollowerWarmUp(tracker, Tunnels, time).RunAsync(Stopping);
            Task[] serving = readers is null ? [] : [AcceptAsync(readers, isReader: true), ResumeNodesAsync()];
            await watcher.WatchAsync([AcceptAsync(listener, isReader: false), warmingUp, .. serving]);
            await Task.WhenAll(_sessions.Values).WaitAsync(DrainTimeout, time).ConfigureAwait(Quietly);
            foreach (var session in _sessions.Keys)
            {
                session.Abort();
            }

            await Task.WhenAll(_sessions.Values).WaitAsync(ShutdownTimeout, time).ConfigureAwait(Quietly);
            await Tunnels.CloseAsync().WaitAsync(ShutdownTimeout, time).ConfigureAwait(Quietly);
        }
    }

    private async Task AcceptAsync(MultiAddressListener listener, bool isReader)
    {
        try
        {
            await listener.AcceptAsync(client => OnAccepted(client, isReader), logger, Stopping);
        }
        finally
        {
            await listener.UnbindAsync();
        }
    }

    // A probe finds out whether a node is reachable again, so that no client has to.
    private async Task ResumeNodesAsync()
    {
        using var timer = new PeriodicTimer(ProbeInterval, time);
        while (await timer.WaitForNextTickAsync(Stopping))
        {
            await Task.WhenAll(tracker.Readers.Suspended.Select(async node =>
            {
                Task opening = Tunnels.GetAnyAsync(node).WaitAsync(Stopping);
                await opening.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                tracker.Readers.SetSuspended(node, isSuspended: !opening.IsCompletedSuccessfully);
            }));
        }
    }

    private void OnAccepted(ConnectionContext client, bool isReader)
    {
        admission.Enter(client);

        // Serving can finish synchronously and remove the entry, so a placeholder goes in first.
        var session = new ClientSession(client, Interlocked.Increment(ref _lastClientId), this, isReader);
        _sessions[session] = Task.CompletedTask;
        _sessions.TryUpdate(session, ServeAsync(session, client), Task.CompletedTask);
    }

    private async Task ServeAsync(ClientSession session, ConnectionContext client)
    {
        using var ticket = client.GetTicket();
        await using (session)
        {
            try
            {
                await session.RunAsync();
            }
            catch (Exception e)
            {
                // A failure affects only this client. Usually the client has disconnected or has stopped reading.
                session.Abort();
                if (e is not (IOException or OperationCanceledException))
                {
                    logger.RedisConnectionFailed(e);
                }
            }
        }

        _sessions.TryRemove(session, out _);
    }
}
