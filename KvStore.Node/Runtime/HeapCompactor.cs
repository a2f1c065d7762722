namespace KvStore.Node.Runtime;

/// <summary>Compacts the managed heap when it has grown well beyond the cache, as it does during bulk writes.</summary>
/// <remarks>
/// The runtime collects the oldest generation in the background, which leaves gaps and returns little memory. A
/// compaction stops every thread for a time that grows with the live data, so it is done only while there is little.
/// That is why this class exists rather than <c>System.GC.ConserveMemory</c>, which would stop a node with a large
/// cache for longer than an election timeout.
/// </remarks>
internal sealed class HeapCompactor : IDisposable
{
    private const long SlackBytes = 32 << 20;
    private const long MinLimitBytes = 88 << 20; // A busy node needs nearly this much without any cache.
    private const long MaxCacheBytes = 256 << 20;
    private const int RestPerPause = 5; // After a compaction, the node runs for this many times as long as it took.

    private static readonly TimeSpan CheckInterval = TimeSpan.FromMilliseconds(100);

    private readonly long _limitBytes;
    private readonly Timer _timer;
    private int _collectionCount;

    public HeapCompactor(long cacheBytes)
    {
        _limitBytes = Math.Max(cacheBytes + SlackBytes, MinLimitBytes);
        _timer = new Timer(_ => Check());
        if (cacheBytes <= MaxCacheBytes)
        {
            _timer.Change(CheckInterval, Timeout.InfiniteTimeSpan);
        }
    }

    public void Dispose() => _timer.Dispose();

    private void Check()
    {
        var delay = CheckInterval;

        // The runtime measures the heap only when it collects.
        if (_collectionCount != GC.CollectionCount(0) && GC.GetGCMemoryInfo().TotalCommittedBytes > _limitBytes)
        {
            var startedAt = Stopwatch.GetTimestamp();
            GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
            delay += Stopwatch.GetElapsedTime(startedAt) * RestPerPause;
        }

        _collectionCount = GC.CollectionCount(0);
        _timer.Change(delay, Timeout.InfiniteTimeSpan);
    }
}
