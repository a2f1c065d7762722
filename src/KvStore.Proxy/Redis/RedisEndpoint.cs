using KvStore.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Proxy;

/// <summary>Accepts the Redis clients of the primary endpoint, and holds what their sessions share.</summary>
internal sealed class RedisEndpoint(
    ProxyOptions options,
    LeaderTracker tracker,
    ListenerFactory listeners,
    Admission admission,
    CommandClassifier commands,
    ProxyMetrics metrics,
    TimeProvider time,
    IHostApplicationLifetime lifetime,
    ILogger<RedisEndpoint> logger) : IHostedService, IDisposable
{
    // A client that reads slowly holds up its own stream from the leader, which buffers far more.
    private const int MaxUnsentBytes = 256 << 10;

    private const int MaxClientIdPrefix = 1 << 20; // Keeps IDs below 2^53, which JavaScript and Lua represent exactly.

    // Covers a failover with the default timeouts, and ends before Compose and Kubernetes kill the process.
    private static readonly TimeSpan DrainTimeout = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan ShutdownTimeout = TimeSpan.FromSeconds(5);

    /// <summary>Whether the leader has asked the latest session to log in.</summary>
    public volatile bool RequiresLogin;

    // Each open session, with the task that serves it.
    private readonly ConcurrentDictionary<ClientSession, Task> _sessions = [];
    private readonly Lock _gate = new();
    private (Leader? Leader, string Cause) _lastFailure;
    private volatile Leader? _unreachable; // Since a session failed to reach it, no probe has succeeded.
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

    public SubscriberGate Subscribers { get; } = new(time);

    /// <remarks>The nodes' certificates are validated against the system's CAs, unless others are configured.</remarks>
    public LeaderTunnels Tunnels { get; } =
        new(options.Certificates ?? new(null, null, null, time), options.PeerToken, time, logger);

    public CancellationToken Stopping => lifetime.ApplicationStopping;

    /// <exception cref="IOException">The port cannot be bound.</exception>
    public async Task StartAsync(CancellationToken cancellationToken)
    {
        metrics.Meter.CreateObservableGauge<long>(
            "kvstore.proxy.redis.clients", () => _sessions.Count, "{client}", "Redis clients that are connected.");
        var listener =
            await listeners.BindRedisAsync(options.RedisPort, MaxUnsentBytes, options.Certificates, cancellationToken);
        logger.ListeningForRedis($"{listener.EndPoint}");
        logger.ClientLimit(admission.MaxClients, ClientLimits.MaxOpenFiles);
        _runTask = RunAsync(listener);
    }

    /// <summary>Waits until the requests in flight have their replies and every connection has closed.</summary>
    public Task StopAsync(CancellationToken cancellationToken) => _runTask;

    public void Dispose() => AttachQueue.Dispose();

    /// <summary>Reports that a leader's Redis listener could not be reached. A repeated cause is logged once.</summary>
    public void ReportFailure(Leader leader, Exception failure)
    {
        tracker.ReportFailure(leader);
        _unreachable = failure is TunnelRefusedException ? null : leader;
        lock (_gate)
        {
            var cause = failure is OperationCanceledException ? "The connection timed out." : failure.Message;
            if ((leader, cause) != _lastFailure && !leader.Retired.IsCancellationRequested)
            {
                _lastFailure = (leader, cause);
                logger.RedisListenerUnreachable(leader.NodeId, cause);
            }
        }
    }

    /// <summary>Returns false if a session has failed to reach a leader's Redis port, and a probe does too.</summary>
    public async Task<bool> CanReachAsync(Leader leader, TimeSpan timeout)
    {
        if (_unreachable != leader)
        {
            return true;
        }

        Task opening = Tunnels.GetAnyAsync(leader);
        await opening.WaitAsync(timeout, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var hasAnswered = opening
            is { IsCompletedSuccessfully: true } or { Exception.InnerException: TunnelRefusedException };
        _unreachable = hasAnswered ? null : _unreachable;
        return hasAnswered;
    }

    private async Task RunAsync(MultiAddressListener listener)
    {
        await using (listener)
        {
            const ConfigureAwaitOptions Quietly = ConfigureAwaitOptions.SuppressThrowing;
            var warmingUp = new FollowerWarmUp(tracker, Tunnels, time).RunAsync(Stopping);
            await listener.AcceptAsync(OnAccepted, logger, Stopping).ConfigureAwait(Quietly);
            await listener.UnbindAsync();
            await warmingUp.ConfigureAwait(Quietly);
            await Task.WhenAll(_sessions.Values).WaitAsync(DrainTimeout, time).ConfigureAwait(Quietly);
            foreach (var session in _sessions.Keys)
            {
                session.Abort();
            }

            await Task.WhenAll(_sessions.Values).WaitAsync(ShutdownTimeout, time).ConfigureAwait(Quietly);
            await Tunnels.CloseAsync().WaitAsync(ShutdownTimeout, time).ConfigureAwait(Quietly);
        }
    }

    private void OnAccepted(ConnectionContext client)
    {
        admission.Enter(client);

        // Serving can finish synchronously and remove the entry, so a placeholder goes in first.
        var session = new ClientSession(client, Interlocked.Increment(ref _lastClientId), this);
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
