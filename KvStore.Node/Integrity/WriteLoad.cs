using KvStore.Storage;

namespace KvStore.Node.Integrity;

/// <summary>Tells a background task whether clients are writing so much that it should slow down.</summary>
internal sealed class WriteLoad
{
    /// <summary>The factor by which a scrub slows down while the cluster is busy.</summary>
    public const int ScrubSlowdown = 4;

    private const int BusyEntriesPerSecond = 100;

    // Keeps a few writes between two calls in quick succession from counting as a high rate.
    private const double MinSampleSeconds = 0.1;

    private (TimeSpan Time, long CommitIndex)? _previous;

    /// <summary>Returns whether the cluster has been busy since the previous call; false for the first call.</summary>
    /// <param name="now">The time on any monotonic clock.</param>
    /// <param name="bulkLoad">A bulk load is busy even if it has few entries.</param>
    public bool IsBusy(TimeSpan now, long commitIndex, BulkLoad bulkLoad)
    {
        var (time, index) = _previous ?? (now, commitIndex);
        _previous = (now, commitIndex);
        return bulkLoad != BulkLoad.None
            || commitIndex - index > BusyEntriesPerSecond * Math.Max(MinSampleSeconds, (now - time).TotalSeconds);
    }
}
