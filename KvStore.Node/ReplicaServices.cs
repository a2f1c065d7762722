using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Node.Integrity;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node;

/// <summary>The part of the composition root that opens the store and runs a <see cref="Replica"/> on it.</summary>
/// <remarks>
/// The container disposes services in the reverse order of their creation. <see cref="StartReplica"/> creates the store
/// first and the loop next, so that the store outlives the loop, and the loop outlives all that use it.
/// </remarks>
internal static class ReplicaServices
{
    /// <summary>Registers the replica, its loop, and those of its parts that other threads may use.</summary>
    public static void AddReplica(this IServiceCollection services, NodeOptions options)
    {
        services.AddSingleton<IDataDirectory>(provider =>
            new DataDirectory(
                options.DataDirectory,
                options.NodeId,
                options.CacheBytes,
                reservedBytes: options.MinFreeDiskBytes,
                options.QuotaBytes)
            {
                OnWaitingForLock = timeout =>
                    GetLogger(provider).WaitingForDatabase(options.DataDirectory, timeout.TotalSeconds),
            });
        services.AddSingleton<StoreSupervisor>();
        services.AddSingleton(provider => new Alarms(GetTime(provider), GetLogger(provider)));
        services.AddSingleton(provider => new DirectorySize(options.DataDirectory, GetTime(provider)));
        services.AddSingleton(_ => new Volume(options.DataDirectory));
        services.AddSingleton<NodeMetrics>();
        services.AddSingleton<IdleTimes>();

        services.AddSingleton(provider => new PeerDirectory(options.NodeId, options.Addresses, GetTime(provider)));
        services.AddSingleton<PeerNetwork>();
        services.AddSingleton(_ => new LoopSignal(options.Connections.UsesRuntimeSockets ? null : new Poller()));
        services.AddSingleton<NodeThreads>();
        services.AddSingleton(provider => OpenReplica(provider, options));
        AddPart(replica => replica.Store);
        AddPart(replica => replica.Health);
        AddPart(replica => replica.Clock);
        AddPart(replica => replica.Writes.Queue);
        AddPart(replica => replica.Writes.Executor);
        AddPart(replica => replica.ReadExecutor);
        AddPart(replica => replica.ReadIndexes);
        AddPart(replica => replica.Reporting.Publisher);
        AddPart(replica => replica.Writes.Fences);
        AddPart(replica => replica.Quota);
        AddPart(replica => replica.Comparison);
        AddPart(replica => replica.Pacer);
        AddPart(replica => replica.Statistics);

        services.AddSingleton(provider => CreateWatchdog(provider, options.NodeId));
        services.AddSingleton(provider => new LoopThread(
            options.NodeId,
            provider.GetRequiredService<Replica>(),
            provider.GetRequiredService<LoopSignal>(),
            provider.GetRequiredService<NodeThreads>(),
            provider.GetRequiredService<PeerNetwork>().CheckConnections,
            provider.GetRequiredService<Watchdog>().Loop));
        services.AddSingleton(provider => new KeepAliveThread(
            provider.GetRequiredService<Replica>(),
            provider.GetRequiredService<LoopSignal>(),
            provider.GetRequiredService<PeerNetwork>().SendKeepAlives,
            GetTime(provider)));
        services.AddSingleton<ReplicationLoop>();
        services.AddSingleton<ClientPause>();
        services.AddSingleton<LoopMaintenance>();
        services.AddSingleton<NodeStatus>();
        services.AddSingleton<ClusterAdmin>();

        void AddPart<T>(Func<Replica, T> select)
            where T : class => services.AddSingleton(provider => select(provider.GetRequiredService<Replica>()));
    }

    /// <summary>Opens the store and starts the loop. Call it before any other service is resolved.</summary>
    /// <exception cref="StorageException">
    /// The store is locked or too new, or belongs to another node, or the directory has Redis's files instead.
    /// </exception>
    public static void StartReplica(this IServiceProvider provider)
    {
        _ = provider.GetRequiredService<NodeStore>();
        provider.GetRequiredService<Watchdog>().Start();
        provider.GetRequiredService<LoopThread>().Start();
        provider.GetRequiredService<KeepAliveThread>().Start();
        var maintenance = provider.GetRequiredService<LoopMaintenance>();
        maintenance.Start();
        ObserveMetrics(provider, maintenance);
    }

    private static Replica OpenReplica(IServiceProvider provider, NodeOptions options)
    {
        RedisFiles.ThrowIfPresent(options);
        var logger = GetLogger(provider);
        var network = provider.GetRequiredService<PeerNetwork>();
        var threads = provider.GetRequiredService<NodeThreads>();
        var alarms = provider.GetRequiredService<Alarms>();
        var supervisor = provider.GetRequiredService<StoreSupervisor>();
        var replica = supervisor.Open(options, Random.Shared, logger, CreateReplica, options.Backup?.Target);
        var metrics = provider.GetRequiredService<NodeMetrics>();
        replica.LogWriter.OnFsync = metrics.RecordFsync;
        replica.OnElected = metrics.RecordElection;
        replica.Reporting.Failovers.RecordTrace = NodeTracing.RecordFailover;
        replica.Writes.Waits.OnEnded = (command, reason, duration, endedAt) =>
        {
            metrics.RecordWait(reason, duration);
            if (command.Trace.TraceFlags.HasFlag(ActivityTraceFlags.Recorded))
            {
                NodeTracing.RecordWait(command.Trace, reason, duration, GetTime(provider).GetElapsedTime(endedAt));
            }
        };
        return replica;

        Replica CreateReplica(ReplicaOptions replicaOptions, NodeStore store, StoreHealth health)
        {
            store.State.DefaultKeyspaceEvents = options.KeyspaceEvents;
            store.State.IdleTimes = provider.GetRequiredService<IdleTimes>();
            return new Replica(
                replicaOptions, store, health, network, threads, GetTime(provider), Random.Shared, logger, alarms);
        }
    }

    private static Watchdog CreateWatchdog(IServiceProvider provider, string nodeId)
    {
        var policies = provider.GetRequiredService<Replica>().Policies;
        return new Watchdog(
            nodeId,
            provider.GetRequiredService<SocketThreads>(),
            isStalled => policies.Leadership.AreClientsStalled = isStalled,
            reason => ProcessExit.FailFast(nodeId, reason),
            GetTime(provider),
            provider.GetRequiredService<ILogger<Watchdog>>())
        {
            GetSyncMs = () => policies.Disk.SyncMs,
        };
    }

    private static void ObserveMetrics(IServiceProvider provider, LoopMaintenance maintenance)
    {
        var meter = provider.GetRequiredService<NodeMetrics>().Meter;
        var metrics = new ReplicaMetrics(meter, provider.GetRequiredService<Replica>());
        metrics.ObserveNode();
        metrics.ObserveFollowers(maintenance);
        metrics.ObserveData();
        metrics.ObserveDisk(
            provider.GetRequiredService<DirectorySize>(),
            provider.GetRequiredService<Volume>(),
            provider.GetRequiredService<StoreSupervisor>());
    }

    private static TimeProvider GetTime(IServiceProvider provider) => provider.GetRequiredService<TimeProvider>();

    private static ILogger GetLogger(IServiceProvider provider) => provider.GetRequiredService<ILogger<Replica>>();
}
