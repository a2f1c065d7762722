using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Decides how much of the log to keep (Rule 12): an amount in proportion to the disk, more of recent entries and for
/// peers and backups that are behind, and less once most data has been deleted, because the old entries then take more
/// space than the snapshot that can replace them.
/// </summary>
internal sealed class LogRetention(RaftLimits limits, NodeStore store, RaftNode raft)
{
    private const int CatchUpSizeFactor = 4;
    private const int RecentSizeFactor = 16;

    // Followers and watchers have this long to read the deletes.
    private static readonly TimeSpan GracePeriod = TimeSpan.FromSeconds(10);

    // The last index at each measurement within RetainedLogTime. The entries after the oldest of them are recent.
    private readonly Queue<(TimeSpan Time, long LastIndex)> _recent = new();

    private long _retainedBytes = limits.RetainedLogBytes;
    private long _maxRecentBytes = limits.RetainedLogBytes;
    private long _maxReplicaBytes = long.MaxValue; // The most that is kept for a read replica.
    private long _oldIndex; // The entries up to it are not recent.
    private long _compactionLimit; // At most the applied index as of the last fsync.
    private bool _isDiskLow; // The log then grows neither for a large snapshot nor for backups that are behind.
    private long _peakStateBytes; // Since the last trim.
    private (long Index, TimeSpan DueAt)? _scheduledTrim;
    private long _obsoleteIndex; // The data that the entries up to it wrote is gone.
    private bool _isTrimming; // Entries have just become obsolete, so large writes among them need not be kept.

    /// <summary>
    /// The index up to which the backups no longer need the log; 0 if that is unknown. The leader's archiver sets it,
    /// and the followers adopt it, so that the next leader still has the entries that follow. It is not persisted.
    /// </summary>
    public long ArchivedIndex { get; set; }

    /// <summary>How far another shard has copied slots, and the size of its snapshot; null if none does.</summary>
    public (long Index, long SnapshotBytes)? Export { get; set; }

    /// <summary>Whether the log outgrows the <see cref="Export"/>, which has to hurry or will lose it.</summary>
    public bool IsExportBehind =>
        Export is var (index, bytes) && raft.Status.GetLogBytesAfter(index) > _retainedBytes + bytes;

    /// <summary>Adjusts the retention to a measurement of the disk.</summary>
    /// <param name="isDiskLow">Whether the disk is nearly full.</param>
    /// <param name="isNearQuota">Whether the data nearly fills the quota.</param>
    public void OnDiskMeasured(DiskUsage usage, long? quotaBytes, bool isDiskLow, bool isNearQuota, TimeSpan now)
    {
        if (isDiskLow || isNearQuota)
        {
            raft.AbandonDispensableSnapshots();
        }

        // No write needs a read replica, so it must not take the space that writes need.
        _maxReplicaBytes = isDiskLow ? 0 : usage.AvailableBytes / 4;
        var budgetBytes = DiskUsage.GetBudgetBytes(usage.CapacityBytes, quotaBytes);
        _retainedBytes = Math.Min(budgetBytes / 16, limits.RetainedLogBytes);
        _isDiskLow = isDiskLow;
        UpdateRecent(usage, now);
        _isTrimming = now >= _scheduledTrim?.DueAt;
        if (_isTrimming)
        {
            _obsoleteIndex = _scheduledTrim!.Value.Index;
            _scheduledTrim = null;
            store.RequestDurableApplies(); // Without further writes, the entries of the last apply would have to stay.
        }

        _peakStateBytes = Math.Max(_peakStateBytes, usage.StateBytes);
        var freedBytes = _peakStateBytes - usage.StateBytes;

        // Persisting the memtables or a routine compaction frees less.
        if (freedBytes >= _retainedBytes / 2 && freedBytes >= 3 * usage.StateBytes && _scheduledTrim is null)
        {
            _peakStateBytes = usage.StateBytes;
            _scheduledTrim = (raft.Status.ApplicableIndex, now + GracePeriod);
        }
    }

    /// <summary>Notes which entries the store and the backups still need after a step has been persisted.</summary>
    public void OnPersisted()
    {
        if (raft.Status.LeaderHealth.ArchivedIndex > 0)
        {
            ArchivedIndex = raft.Status.LeaderHealth.ArchivedIndex;
        }

        // A backup target that is down must not stop writes (the Bounded Resources invariant).
        var maxBytes = Math.Min(limits.MaxUnarchivedLogBytes, _isDiskLow ? _retainedBytes : long.MaxValue);
        var keepsUnarchived = maxBytes > 0 && raft.Status.GetLogBytesAfter(ArchivedIndex) <= maxBytes;
        var storeLimit = store.Log.GetCompactionLimit(_isTrimming ? 0 : _retainedBytes);
        _compactionLimit = keepsUnarchived ? Math.Min(storeLimit, ArchivedIndex) : storeLimit;
    }

    /// <summary>Discards the entries that need not be kept.</summary>
    public void CompactIfDue()
    {
        // The margin amortizes compaction, which costs the same for many entries as for one.
        var marginBytes = _retainedBytes / 16;
        var isOverSize = raft.Status.GetLogBytesAfter(0) >= _retainedBytes + marginBytes;
        var hasObsoleteEntries = raft.Status.FirstIndex <= _obsoleteIndex;
        if (!isOverSize && !hasObsoleteEntries)
        {
            return;
        }

        var upTo = Math.Min(_compactionLimit, GetCatchUpLimit());
        if (hasObsoleteEntries)
        {
            raft.CompactLog(Math.Min(upTo, _obsoleteIndex), marginBytes);
        }

        if (isOverSize)
        {
            var isOverMax = raft.Status.GetLogBytesAfter(0) >= _maxRecentBytes + marginBytes;
            raft.CompactLog(Math.Min(upTo, _oldIndex), _retainedBytes);
            raft.CompactLog(isOverMax ? upTo : 0, _maxRecentBytes);
        }
    }

    // Recent entries may take a sixteenth of the free space, unless the disk or the quota is small.
    private void UpdateRecent(DiskUsage usage, TimeSpan now)
    {
        _recent.Enqueue((now, raft.Status.LastIndex));
        while (_recent.TryPeek(out var oldest) && now - oldest.Time >= limits.RetainedLogTime)
        {
            _oldIndex = _recent.Dequeue().LastIndex;
        }

        var hasRoom =
            limits.RetainedLogTime > TimeSpan.Zero && _retainedBytes == limits.RetainedLogBytes && !_isDiskLow;
        var maxBytes = hasRoom ? RecentSizeFactor * _retainedBytes : _retainedBytes;
        _maxRecentBytes = Math.Clamp(usage.AvailableBytes / 16, _retainedBytes, maxBytes);
    }

    // Keeps the entries of peers that are behind, so that they do not need one snapshot after another.
    private long GetCatchUpLimit()
    {
        // Writes are rejected before too many entries are pending, so these are bounded like uncommitted ones.
        var limit = raft.Status.PendingAfterIndex;
        foreach (var peer in raft.Status.KnownNodes)
        {
            if (peer.Snapshot is { } snapshot && CanKeepEntriesAfter(snapshot.Index, peer))
            {
                limit = Math.Min(limit, snapshot.Index);
            }
        }

        foreach (var follower in raft.Status.Followers)
        {
            if (follower is { IsProbed: true, IsPaused: false, Peer.SnapshotIndex: 0 }
                && CanKeepEntriesAfter(follower.MatchIndex, follower.Peer))
            {
                limit = Math.Min(limit, follower.MatchIndex);
            }
        }

        return Export is var (index, bytes) && CanKeepEntriesAfter(index, bytes) ? Math.Min(limit, index) : limit;
    }

    // The log kept for a peer is limited to a multiple of the retained size, plus the size of the latest snapshot that
    // the peer was sent (the Bounded Resources invariant). No fixed limit would do, because a larger snapshot takes
    // longer. With this one, a single snapshot of any size is enough if it is transferred faster than the log grows.
    // Writes that pile up uncommitted meanwhile come on top, because they may be waiting for that very peer.
    private bool CanKeepEntriesAfter(long index, Peer peer)
    {
        long chunkCount = Math.Max(peer.LastChunkNumber, peer.Snapshot is null ? 0 : 1); // The first has the number 0.
        return CanKeepEntriesAfter(index, chunkCount * limits.MaxMessageBytes)
            && (peer.Role != MemberRole.ReadReplica || raft.Status.GetLogBytesAfter(index) <= _maxReplicaBytes);
    }

    private bool CanKeepEntriesAfter(long index, long snapshotBytes)
    {
        var extraBytes = _isDiskLow || snapshotBytes == 0 ? 0 : snapshotBytes + limits.MaxPendingBytes;
        var maxBytes = (CatchUpSizeFactor * _retainedBytes) + extraBytes;
        return index >= raft.Status.FirstIndex - 1 && raft.Status.GetLogBytesAfter(index) <= maxBytes;
    }
}
