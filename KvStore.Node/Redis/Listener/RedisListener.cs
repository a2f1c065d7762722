using KvStore.Node.ExactlyOnce;
using KvStore.ServiceDefaults;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Node.Redis;

/// <summary>
/// Accepts Redis clients on <c>REDIS_PORT</c>, runs a <see cref="RequestLoop"/> for each, and owns the background tasks
/// for pub/sub, client-side caching and failovers.
/// </summary>
internal sealed class RedisListener(
    RedisServer server, ListenerFactory listeners, TaskWatcher watcher, ILogger<RedisListener> logger) : IHostedService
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

    // A damaged store has reported itself. The node must keep running, so that it can rebuild the store.
    private static async Task IgnoreStoreFailureAsync(Task task)
    {
        try
        {
            await task;
        }
        catch (StorageException)
        {
            // Reopening the store starts all tasks again.
        }
    }

    private async Task RunAsync(MultiAddressListener listener)
    {
        await using (listener)
        {
            // The handover of subscribers needs the other nodes' responses, so pub/sub outlasts the connections.
            using var closed = new CancellationTokenSource();
            var pubSub = watcher.WatchAsync(server.PubSub.RunAsync(closed.Token));
            var stopping = server.Stopping;
            server.Loop.Post(ScriptCache.AcceptShared);
            NodeReports.Serve(server);
            Task[] backgroundTasks =
            [
                ConfigCommands.FollowAsync(server, stopping),
                server.Monitors.RunAsync(stopping),
                listener.AcceptAsync(client => StartServing(client, tunnel: null), logger, stopping),
                new FailoverNotifier(server).RunAsync(stopping),
                .. new MembershipNotifier(server).Start(stopping),
                new IdleClientSweeper(server).RunAsync(stopping),
                new RelaySweeper(server).RunAsync(stopping),
                .. new ClientAccessMonitor(server).Start(stopping),
                KeyspaceNotifications.RunAsync(server.Loop, server.Store, server.Node.CatchUp, server.PubSub, stopping),
                server.Tracking.RunAsync(stopping),
            ];
            await watcher.WatchAsync(backgroundTasks.Select(IgnoreStoreFailureAsync));
            await listener.UnbindAsync();
            await CloseAllAsync();
            await closed.CancelAsync();
            await pubSub;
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
}
