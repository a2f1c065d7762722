using KvStore.Backup;
using KvStore.Node.Configuration;
using KvStore.Storage;
using Microsoft.Extensions.Logging.Abstractions;

namespace KvStore.Node.Integrity;

/// <summary>
/// Opens a node's store, and decides when to close it and start a new replica in the same process: when a full
/// disk has room again, to replace a damaged store, and to recover a cluster (Rules 20 and 26 in docs/replication.md).
/// </summary>
/// <remarks>
/// To the protocol, reopening is a crash and a restart. The class has no thread and its clock is injected, so the
/// simulation runs it too. Calls must not overlap, and can block on the disk.
/// </remarks>
internal sealed partial class StoreSupervisor(IDataDirectory directory, TimeProvider time)
{
    /// <summary>The number of rebuilds within an hour after which the disk counts as broken.</summary>
    public const int MaxRebuilds = 5;

    private static readonly TimeSpan RebuildPeriod = TimeSpan.FromHours(1);

    // A failure within this time of the last reopening doubles the delay before the next one.
    private static readonly TimeSpan StablePeriod = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan MinReopenDelay = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan MaxReopenDelay = TimeSpan.FromSeconds(30);

    // How long a node waits for permission to rebuild before it tries its store again, in case the error has passed.
    private static readonly TimeSpan PlaceholderPeriod = TimeSpan.FromSeconds(30);

    private readonly Queue<long> _recentRebuilds = new(); // Timestamps.
    private ILogger _log = NullLogger.Instance;
    private StoreHealth? _health; // Of the store that was opened last.
    private StoreState _state;
    private bool _wasDamagedAtOpen;
    private long _openedAt;
    private TimeSpan _reopenDelay; // Counted from _openedAt.
    private long _rebuildCount;
    private RecoveryRequest? _recovery;
    private volatile string? _recoveryFailure;
    private volatile bool _isReopenRequested;
    private bool _hasReachedRebuildLimit; // Lasts until the process ends, however often the store is reopened.

    /// <summary>The number of damaged stores that this process has set aside. Thread-safe.</summary>
    public long RebuildCount => Volatile.Read(ref _rebuildCount);

    /// <summary>Why the last recovery has left the store in its old cluster; null if none has. Thread-safe.</summary>
    public string? RecoveryFailure => _recoveryFailure;

    /// <summary>Whether the next <see cref="Open"/> moves the store to a new cluster. Thread-safe.</summary>
    public bool HasRecoveryRequest => Volatile.Read(ref _recovery) is not null;

    /// <summary>Makes <see cref="Poll"/> ask for the store to be reopened. Thread-safe.</summary>
    public void RequestReopen() => _isReopenRequested = true;

    /// <summary>Has the store reopened as part of a new cluster. Thread-safe.</summary>
    /// <param name="usesBackups">Whether the source first takes from the backups what its log lacks.</param>
    public void RequestRecovery(ClusterRecovery recovery, bool usesBackups)
    {
        _recoveryFailure = null;
        Volatile.Write(ref _recovery, new RecoveryRequest(recovery, usesBackups));
    }

    /// <summary>
    /// Opens the store and creates a replica on it. If the store is too damaged or the disk too full for that, the
    /// replica gets a placeholder. The previous replica must have been stopped, and its store disposed.
    /// </summary>
    /// <param name="createReplica">Calls the replica's constructor with the arguments given to it.</param>
    /// <param name="backups">The cluster's backups, for a recovery; null if it has none.</param>
    /// <exception cref="StorageException">The store cannot be used, and only the operator can change that.</exception>
    public TReplica Open<TReplica>(
        ReplicaOptions options,
        Random random,
        ILogger log,
        Func<ReplicaOptions, NodeStore, StoreHealth, TReplica> createReplica,
        IBackupTarget? backups = null)
    {
        _log = log;
        _isReopenRequested = false;
        var previous = _health;
        var damage = previous?.Damage;
        DiskFullException? diskFull = null;
        NodeStore? store = null;
        try
        {
            if (previous is { MayRebuild: true })
            {
                SetAside();
                damage = null;
                previous = null;
            }

            if (Interlocked.Exchange(ref _recovery, null) is var (recovery, usesBackups))
            {
                var needsBackups = usesBackups && backups is not null && recovery.SourceId == options.NodeId;
                if (!needsBackups || TryCatchUp(recovery.OldClusterId, backups!))
                {
                    Recover(recovery, options.NodeId, random);
                }
            }

            // Damage that has halted even a replica that was prepared for it would halt the next one as well.
            if (previous?.Failure is not CorruptionException || !_wasDamagedAtOpen)
            {
                store = directory.Open(isDamaged: damage is not null);
            }
        }
        catch (CorruptionException e)
        {
            damage ??= e.Message;
        }
        catch (DiskFullException e)
        {
            diskFull = e;
        }

        _state = store is null ? StoreState.Placeholder
            : directory.IsRebuilding ? StoreState.Rebuilding
            : StoreState.Normal;
        store ??= NodeStore.OpenPlaceholder(options.NodeId, random);
        var isStable = previous is null || time.GetElapsedTime(_openedAt) >= StablePeriod;
        _reopenDelay = isStable ? MinReopenDelay : TimeSpans.Min(2 * _reopenDelay, MaxReopenDelay);
        _openedAt = time.GetTimestamp();
        _wasDamagedAtOpen = damage is not null;
        options = options with { StoreState = _state, CanRebuild = CanRebuild() };
        _health = new StoreHealth(options, damage, diskFull);
        try
        {
            return createReplica(options, store, _health);
        }
        catch
        {
            store.Dispose();
            throw;
        }
    }

    /// <summary>Maintains the data directory, and checks on the store. Call it several times a second.</summary>
    /// <returns>Whether the caller must stop the replica, dispose its store and call <see cref="Open"/>.</returns>
    public bool Poll()
    {
        var health = _health!;
        if (_state == StoreState.Rebuilding && health.StoreState == StoreState.Normal)
        {
            directory.EndRebuild();
            _state = StoreState.Normal;
        }

        if (directory.DeleteSetAsideIfShortOfSpace())
        {
            LogSetAsideDeleted(_log);
        }

        var uptime = time.GetElapsedTime(_openedAt);
        return health.Failure switch
        {
            _ when health.MayRebuild || _isReopenRequested || HasRecoveryRequest => true,
            DiskFullException => uptime >= _reopenDelay && directory.HasRoom(),
            CorruptionException => uptime >= _reopenDelay,
            _ => _state == StoreState.Placeholder && uptime >= PlaceholderPeriod,
        };
    }

    [LoggerMessage(4200, LogLevel.Warning, "Set the damaged store aside in the folder {Folder}, and started a rebuild")]
    private static partial void LogSetAside(ILogger logger, string folder);

    [LoggerMessage(4201, LogLevel.Warning, "Deleted the damaged store that was set aside, because disk space is short")]
    private static partial void LogSetAsideDeleted(ILogger logger);

    [LoggerMessage(4202, LogLevel.Warning,
        "Left cluster {OldClusterId} at index {Index} for the new cluster {NewClusterId}, which keeps the log of "
        + "{SourceId}")]
    private static partial void LogRecovered(
        ILogger logger, string oldClusterId, long index, string newClusterId, string sourceId);

    [LoggerMessage(4203, LogLevel.Error, "Stayed in the old cluster, because its backups cannot be read: {Reason}")]
    private static partial void LogCatchUpFailed(ILogger logger, string reason);

    private bool TryCatchUp(string clusterId, IBackupTarget backups)
    {
        using var store = directory.Open(isDamaged: false);
        try
        {
            if (store.Log.HardState.ClusterId == clusterId)
            {
                // The node is being built, so nothing else runs, and no thread waits for this one.
                new ArchiveCatchUp(backups, clusterId).RunAsync(store, CancellationToken.None).GetAwaiter().GetResult();
            }

            return true;
        }
        catch (Exception e) when (e is IOException or StorageException)
        {
            _recoveryFailure = e.Message;
            LogCatchUpFailed(_log, e.Message);
            return false;
        }
    }

    private void Recover(ClusterRecovery recovery, string nodeId, Random random)
    {
        using var store = directory.Open(isDamaged: false);
        if (store.Log.HardState.ClusterId == recovery.OldClusterId) // The request may have been repeated.
        {
            store.Recover(recovery, nodeId, time.GetUtcNow().ToUnixTimeMilliseconds(), random);
            LogRecovered(_log, recovery.OldClusterId, store.Bounds.LastIndex, recovery.NewClusterId, recovery.SourceId);
        }
    }

    private void SetAside()
    {
        directory.SetAside();
        _recentRebuilds.Enqueue(time.GetTimestamp());
        Interlocked.Increment(ref _rebuildCount);
        LogSetAside(_log, DataDirectory.SetAsideName);
        if (directory.DeleteSetAsideIfShortOfSpace())
        {
            LogSetAsideDeleted(_log);
        }
    }

    private bool CanRebuild()
    {
        while (_recentRebuilds.TryPeek(out var oldest) && time.GetElapsedTime(oldest) >= RebuildPeriod)
        {
            _recentRebuilds.Dequeue();
        }

        _hasReachedRebuildLimit |= _recentRebuilds.Count >= MaxRebuilds;
        return !_hasReachedRebuildLimit;
    }

    private sealed record RecoveryRequest(ClusterRecovery Recovery, bool UsesBackups);
}
