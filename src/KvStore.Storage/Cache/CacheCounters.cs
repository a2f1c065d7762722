namespace KvStore.Storage;

/// <summary>The counts of <see cref="CacheUsage"/>. Thread-safe.</summary>
internal sealed class CacheCounters
{
    // Every read counts a hit, so threads use separate cache lines and no atomic operation. Threads that share a stripe
    // can lose a count.
    private const int HitStripes = 64;
    private const int LongsPerCacheLine = 8;

    private readonly long[] _hits = new long[HitStripes * LongsPerCacheLine];
    private long _misses;
    private long _evictions;
    private long _rowsLoaded;

    public long Misses => Volatile.Read(ref _misses);

    public void AddHit() => _hits[(Environment.CurrentManagedThreadId & (HitStripes - 1)) * LongsPerCacheLine]++;

    /// <summary>Counts one read from the storage engine.</summary>
    public void AddMiss(int rowsLoaded)
    {
        Interlocked.Add(ref _rowsLoaded, rowsLoaded);
        Interlocked.Increment(ref _misses);
    }

    public void AddEvictions(int count) => Interlocked.Add(ref _evictions, count);

    public CacheUsage GetUsage(long rowBudgetBytes, long rowBytes, EngineMemory engine) => new(
        rowBudgetBytes + engine.ReservedBytes,
        rowBytes + engine.UsedBytes,
        _hits.Sum(),
        Misses,
        Volatile.Read(ref _evictions),
        Volatile.Read(ref _rowsLoaded),
        engine);
}
