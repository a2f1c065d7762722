using KvStore.Node.Configuration;
using KvStore.Node.Integrity;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Schedules the application of committed, visible entries to the state machine. Readers see unapplied entries in
/// memory, so applying is not on the path of any request and is done in bulk. Used only on the replication loop.
/// </summary>
/// <param name="runOnWorker">Runs its first argument on a worker thread, and then its second on the loop.</param>
internal sealed class Applier(
    ReplicaOptions options,
    StateMachine state,
    RaftNode raft,
    SyncMonitor disk,
    RangeHasher hasher,
    ClusterTime clock,
    Random random,
    Action<Action, Action> runOnWorker)
{
    // This many bytes count as one entry towards _applyThreshold.
    private const int BytesPerEntry = 512;

    // Entries that are not indexed take little memory, so this many times more are applied together, and take up to
    // twice the bytes. More writes then cancel out, but a reader, a failover and a restart have more to index.
    private const int UnindexedWindowFactor = 8;

    // In a bulk load of rows, a batch has 6 to 12 MB, so that level 0 has few files. Its keys are limited too, because
    // the loop takes each out of the cache.
    private const int RowWindowFactor = 3;
    private const int KeysPerEntry = 6;

    // The backlog at which new entries have to wait, as a multiple of MaxApplyEntries: 256,000 entries or 125 MiB.
    private const int MaxBacklogFactor = 32;

    private static readonly TimeSpan ApplyInterval = TimeSpan.FromMilliseconds(150);

    // Bulk writes and unindexed entries are ingested as SST files. Fewer, larger files cause less compaction.
    private static readonly TimeSpan BlockApplyInterval = TimeSpan.FromSeconds(3);

    private TimeSpan _lastAppliedAt;
    private (long Index, TimeSpan At) _lastAdvance; // Of the index that can be applied.
    private TimeSpan _indexesUntil;
    private bool _hasStoppedIndexing;
    private int _applyThreshold; // The number of entries that triggers an apply before the interval has elapsed.
    private bool _isApplyingOnWorker;

    /// <summary>
    /// Whether so many entries wait for their batch that the log must not grow (Rule 12). They are in memory, and a
    /// worker can be slower than the loop.
    /// </summary>
    public bool IsBehind { get; private set; }

    /// <summary>Applies entries if enough of them have accumulated or the interval has elapsed.</summary>
    /// <returns>The time until the next apply is due; <see cref="TimeSpan.MaxValue"/> if none is scheduled.</returns>
    public TimeSpan ApplyIfDue()
    {
        Invariant.Check(
            state.LastIndex == raft.Status.PersistedIndex,
            $"Durability: the store ends at {state.LastIndex}, but Raft has persisted {raft.Status.PersistedIndex}.");
        if (state.ContinueSizeMeasurement() is { } measure)
        {
            runOnWorker(measure, static () => { });
        }

        var targetIndex = state.GetApplyTarget(raft.Status.ApplicableIndex);
        var wait = ApplyIfDue(Math.Min(targetIndex, hasher.ApplyLimit));

        // The batch in progress does not count, so that applying one large write holds up no others.
        var maxEntries = (long)MaxBacklogFactor * options.MaxApplyEntries;
        var bytes = raft.Status.GetLogBytesAfter(state.ApplyingIndex) - raft.Status.GetLogBytesAfter(targetIndex);
        IsBehind = Math.Max(targetIndex - state.ApplyingIndex, bytes / BytesPerEntry) >= maxEntries;
        return wait;
    }

    private TimeSpan ApplyIfDue(long targetIndex)
    {
        var backlog = targetIndex - state.AppliedIndex;
        if (backlog <= 0 || _isApplyingOnWorker || (disk.IsSlow && AreWritesWaitingForFollowers()))
        {
            return TimeSpan.MaxValue;
        }

        var now = clock.Elapsed;
        if (targetIndex != _lastAdvance.Index)
        {
            _lastAdvance = (targetIndex, now);
        }

        var isInCache = state.HasEntriesInCache;
        var bulkLoad = state.BulkLoad;
        var collectsEntries = !isInCache || bulkLoad is BulkLoad.Rows or BulkLoad.Blobs;
        var dueAt = _lastAppliedAt + (collectsEntries || state.HasBulkWrites ? BlockApplyInterval : ApplyInterval);
        if (collectsEntries)
        {
            var quietAt = _lastAdvance.At + ApplyInterval;
            if (quietAt < dueAt)
            {
                dueAt = quietAt;
            }
        }

        // A bulk load of blobs is applied in small batches. They trail the log, because the validation of a write with
        // many keys fails if an entry that came after its start is no longer in memory.
        var (entryFactor, bytesPerEntry) = bulkLoad switch
        {
            BulkLoad.Blobs => (2, 2 * BytesPerEntry),
            BulkLoad.Rows => (isInCache ? RowWindowFactor : UnindexedWindowFactor, RowWindowFactor * BytesPerEntry),
            _ => isInCache ? (1, BytesPerEntry) : (UnindexedWindowFactor, 2 * BytesPerEntry),
        };
        var weightedBacklog = Math.Max(backlog / entryFactor, state.UnappliedBytes / bytesPerEntry);
        if (bulkLoad == BulkLoad.Rows)
        {
            weightedBacklog = Math.Max(weightedBacklog, state.UnappliedKeyCount / KeysPerEntry);
        }

        if (weightedBacklog < _applyThreshold && now < dueAt)
        {
            return dueAt - now;
        }

        // The threshold is random, because writes would wait for their quorum if all nodes applied at the same time.
        var minThreshold = options.MaxApplyEntries / (entryFactor == 1 ? 4 : 2);
        _applyThreshold = random.Next(minThreshold, options.MaxApplyEntries);
        _lastAppliedAt = now;

        Invariant.Check(
            targetIndex <= raft.Status.CommitIndex,
            $"Convergence: entry {targetIndex} would be applied, but the commit index is {raft.Status.CommitIndex}.");
        var write = state.BeginApply(targetIndex, options.MaxApplyEntries * entryFactor, out var isBulk);
        if (isBulk)
        {
            _isApplyingOnWorker = true;
            runOnWorker(write, EndApply);
            return TimeSpan.MaxValue;
        }

        write();
        EndApply();
        var hasMore = state.AppliedIndex < state.GetApplyTarget(raft.Status.ApplicableIndex);
        return hasMore ? TimeSpan.Zero : TimeSpan.MaxValue;
    }

    // Applying bulk writes takes fsyncs. On a slow disk they would lengthen every round trip in which a leader probes
    // its quorum, or in which its successor catches up.
    private bool AreWritesWaitingForFollowers()
    {
        var leader = raft.Status;
        var connected = leader.Followers.Where(follower => follower is { IsVoter: true, Peer.IsConnected: true });
        return leader.IsTransferringLeadership
            || (connected.Any(follower => !follower.IsProbed)
                && connected.Count(follower => follower.IsProbed) < leader.Quorums.Commit);
    }

    private void EndApply()
    {
        var startedAt = clock.Elapsed;
        var syncCount = state.EndApply();
        if (syncCount > 0)
        {
            // An ingestion blocks the loop for several fsyncs, which can take longer than the log's.
            var now = clock.Elapsed;
            disk.Record((now - startedAt) / syncCount, now);
        }

        raft.AppliedTo(state.AppliedIndex);
        _isApplyingOnWorker = false;
        hasher.HashIfDue();
        StopIndexingIfUnread();
    }

    private void StopIndexingIfUnread()
    {
        var now = clock.Elapsed;
        var isFollower = raft.Status.Role == Role.Follower;
        if (state.TakeWasKeyRead() || !isFollower)
        {
            _indexesUntil = now + options.IdleCacheRetention;
        }
        else if (_hasStoppedIndexing && state.HasEntriesInCache)
        {
            _indexesUntil = now + options.MinIndexingTime;
        }

        _hasStoppedIndexing = !state.HasEntriesInCache
            || (isFollower && now >= _indexesUntil && state.TryStopIndexing());
    }
}
