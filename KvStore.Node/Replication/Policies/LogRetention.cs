using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Keeps the log in proportion to the disk and to the data. After most data has been deleted, the old entries take more
/// space than the snapshot that can replace them. Used only on the replication loop.
/// </summary>
internal sealed class LogTrimmer(RaftNode raft)
{
    // Followers and watchers have this long to read the deletes.
    private static readonly TimeSpan GracePeriod = TimeSpan.FromSeconds(10);

    private long _peakStateBytes; // Since the last trim.
    private (long Index, TimeSpan DueAt)? _scheduled;

    /// <summary>Whether entries have just become obsolete, so that large writes among them need not be kept.</summary>
    public bool IsTrimming { get; private set; }

    /// <summary>Adjusts the log's retention to a measurement of the disk.</summary>
    public void Update(DiskUsage usage, long? quotaBytes, TimeSpan now)
    {
        raft.RetainedLogBytes = DiskUsage.GetBudgetBytes(usage.CapacityBytes, quotaBytes) / 16;
        IsTrimming = now >= _scheduled?.DueAt;
        if (IsTrimming)
        {
            raft.ObsoleteIndex = _scheduled!.Value.Index;
            _scheduled = null;
        }

        _peakStateBytes = Math.Max(_peakStateBytes, usage.StateBytes);
        var freedBytes = _peakStateBytes - usage.StateBytes;
        var retainedBytes = raft.RetainedLogBytes;

        // A flush of the memtable or a routine compaction frees less.
        if (freedBytes >= retainedBytes / 2 && freedBytes >= 3 * usage.StateBytes && _scheduled is null)
        {
            _peakStateBytes = usage.StateBytes;
            _scheduled = (raft.ApplicableIndex, now + GracePeriod);
        }
    }
}
