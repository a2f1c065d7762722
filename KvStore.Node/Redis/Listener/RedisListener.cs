using KvStore.Node.ExactlyOnce;
using KvStore.Node.Sharding;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Node.Redis;

/// <summary>
/// Accepts Redis clients on <c>REDIS_PORT</c>, runs a <see cref="RequestLoop"/> for each, and owns the background tasks
/// for pub/sub, client-side caching and failovers.
/// </summary>
internal sealed class RedisListener(RedisServer server, ListenerFactory listeners, ILogger<RedisListener> logger)
    : IHostedService
{
    // A send never waits. The request loop applies backpressure, in a way that lets a client finish its pipeline.
    private const int MaxUnsentBytes = int.MaxValue;

    // Each open tunnel, with the task that moves its data. Its streams are among the connections; it is not.
    private readonly ConcurrentDictionary<Tunnel, Task> _tunnels = [];
    private readonly RelayHandover _handover = new(server);
    private Task _runTask = Task.CompletedTask;
    private int _lastClientId;

    /// <summary>Starts listening. This must happen before the node tells its peers which port it uses.</summary>
    /// <exception cref="IOException">The port cannot be bound.</exception>
    public async Task StartAsync(CancellationToken cancellationToken)
    {
        // The clients of proxies count too.
        server.Metrics.Meter.CreateObservableGauge(
            "kvstore.redis.clients", () => server.ServingTasks.Count, "{client}", "Connected Redis clients.");
        server.Metrics.Meter.CreateObservableCounter(
            "kvstore.redis.commands",
            server.Statistics.GetCallsSinceStart,
            "{command}",
            "Commands that were executed for Redis clients.");
        server.Metrics.Meter.CreateObservableCounter(
            "kvstore.client.reads",
            server.Statistics.GetClientReadsSinceStart,
            "{read}",
            "Read-only Redis commands and HTTP reads of a key that this node has served.");
        if (server.Options.RedisPort is not { } port)
        {
            return;
        }

        var listener = await listeners.BindRedisAsync(
            "REDIS_PORT", port, MaxUnsentBytes, server.Options.Certificates, cancellationToken);
        logger.ListeningForRedis($"{listener.EndPoint}");
        server.Addresses.RedisPort = listener.EndPoint.Port;
        _runTask = RunAsync(listener);
    }

    /// <summary>Waits until every client has received its replies and every connection has closed.</summary>
    public Task StopAsync(CancellationToken cancellationToken) => _runTask;

    private async Task RunAsync(MultiAddressListener listener)
    {
        await using (listener)
        {
            // The handover of subscribers needs the other nodes' responses, so pub/sub outlasts the connections.
            using var closed = new CancellationTokenSource();
            var pubSub = server.PubSub.RunAsync(closed.Token);
            var stopping = server.Stopping;
            server.Loop.Post(ScriptCache.AcceptShared);
            NodeReports.Serve(server);
            var backgroundTasks = Task.WhenAll(
                ConfigCommands.FollowAsync(server, stopping),
                server.Monitors.RunAsync(stopping),
                listener.AcceptAsync(client => StartServing(client, tunnel: null), logger, stopping),
                new FailoverNotifier(server).RunAsync(stopping),
                new MembershipNotifier(server).RunAsync(stopping),
                new IdleClientSweeper(server).RunAsync(stopping),
                new RelaySweeper(server).RunAsync(stopping),
                CloseUnauthorizedClientsAsync(stopping),
                CloseClientsOfFormerShardAsync(stopping),
                WakeRefusedClientsAsync(stopping),
                KeyspaceNotifications.RunAsync(server.Loop, server.Store, server.Node.CatchUp, server.PubSub, stopping),
                server.Tracking.RunAsync(stopping));
            await backgroundTasks.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await listener.UnbindAsync();
            await CloseAllAsync();
            await closed.CancelAsync();
            await pubSub.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task CloseAllAsync()
    {
        foreach (var connection in server.Connections)
        {
            connection.RequestClose();
        }

        await Task.WhenAll(server.ServingTasks.Values)
            .WaitAsync(server.Options.WriteTimeout)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        foreach (var tunnel in _tunnels.Keys)
        {
            tunnel.Link.Abort();
        }

        await Task.WhenAll(_tunnels.Values).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        // Every write has its reply by now, so the remaining clients are not reading.
        foreach (var connection in server.Connections)
        {
            connection.Abort();
        }

        await Task.WhenAll(server.ServingTasks.Values);
    }

    private void OnStreamOpened(TunnelStream stream, AdmissionTicket tunnel)
    {
        if (server.Stopping.IsCancellationRequested)
        {
            stream.Abort();
            stream.GetAccount().Dispose();
        }
        else
        {
            StartServing(stream, tunnel);
        }
    }

    private void StartServing(ConnectionContext transport, AdmissionTicket? tunnel)
    {
        server.Admission.Enter(transport, tunnel);
        var connection = new RedisConnection(transport, server, Interlocked.Increment(ref _lastClientId));
        connection.AdmitIfPossible();
        server.Statistics.Add(Counter.Connections);

        // Serving can finish synchronously and remove the entry, so a placeholder goes in first and is only ever
        // updated.
        server.ServingTasks[connection] = Task.CompletedTask;
        server.ServingTasks.TryUpdate(connection, ServeAsync(connection, transport), Task.CompletedTask);
    }

    private async Task ServeAsync(RedisConnection connection, ConnectionContext transport)
    {
        using var ticket = connection.Ticket;
        await using (connection)
        {
            try
            {
                var requests = new RequestLoop(connection, transport, _handover);
                await requests.RunAsync();
                if (requests.BecomesTunnel && !server.Stopping.IsCancellationRequested)
                {
                    await ServeTunnelAsync(connection, transport);
                }
            }
            catch (Exception e)
            {
                // A failure affects only this client. Usually the client has disconnected or has stopped reading.
                connection.Abort();
                if (e is not (IOException or OperationCanceledException))
                {
                    logger.RedisConnectionFailed(e);
                }
            }
        }

        server.ServingTasks.TryRemove(connection, out _);
    }

    private async Task ServeTunnelAsync(RedisConnection connection, ConnectionContext transport)
    {
        var link = TunnelLink.FromAccepted(transport);
        var tunnel = new Tunnel(
            link, MaxUnsentBytes, stream => OnStreamOpened(stream, connection.Ticket), server.Memory)
        {
            Time = server.Time,
        };
        server.ServingTasks.TryRemove(connection, out _);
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

    // A client that needs no password may stay silent, and must not be closed for having connected too early.
    private async Task WakeRefusedClientsAsync(CancellationToken stopping)
    {
        var catchUp = server.Node.CatchUp;
        while (true)
        {
            await server.Loop.ReadWhenAsync(_ => !catchUp.IsCatchingUp, static _ => true, stopping);
            foreach (var connection in server.Connections.Where(static client => !client.Ticket.IsAdmitted))
            {
                connection.ScheduleWake();
            }

            await server.Loop.ReadWhenAsync(_ => catchUp.IsCatchingUp, static _ => true, stopping);
        }
    }

    // A subscriber would wait in vain on a shard that has left. The other clients stay to be redirected, but only until
    // the shard is added again, because the cluster may have revoked their logins meanwhile.
    private async Task CloseClientsOfFormerShardAsync(CancellationToken stopping)
    {
        while (server.Shards is { } router)
        {
            await server.Loop.ReadWhenAsync(_ => HasLeft(), static _ => true, stopping);
            Close(static client => client.Subscriber is { IsActive: true });
            await server.Loop.ReadWhenAsync(_ => !HasLeft(), static _ => true, stopping);
            Close(static client => !client.Session.IsOperator);

            bool HasLeft() => router.Membership == ShardMembership.Former;
        }

        void Close(Func<RedisConnection, bool> predicate) =>
            server.Connections.Where(predicate).ToList().ForEach(connection => connection.Kill());
    }

    // As in Redis, a client is disconnected when its user is deleted or loses access to a subscribed channel.
    private async Task CloseUnauthorizedClientsAsync(CancellationToken stopping)
    {
        while (true)
        {
            var snapshot = server.Users.Current;
            foreach (var connection in server.Connections.Where(client => !client.Session.IsValidIn(snapshot)))
            {
                connection.Kill();
            }

            await server.Loop.ReadWhenAsync(_ => !server.Users.IsCurrent(snapshot), static _ => true, stopping);
        }
    }
}
