namespace KvStore.Storage;

/// <summary>The memory for cached rows, of which up to three quarters can be lent out. Thread-safe.</summary>
internal sealed class CacheBudget(long totalBytes)
{
    /// <summary>
    /// A cached row costs the process about twice its size, because the rows that were replaced or evicted stay on the
    /// heap until a full garbage collection, and leave gaps after it.
    /// </summary>
    public const int HeapOverheadFactor = 2;

    private readonly Lock _lock = new();
    private long _lentBytes;

    public long TotalBytes => totalBytes;

    /// <summary>The total size of the rows that may be cached now.</summary>
    public long RowBytes => (totalBytes - Volatile.Read(ref _lentBytes)) / HeapOverheadFactor;

    /// <summary>Changes the size of a loan.</summary>
    /// <returns>Its new size, which is less than was wanted if no more can be spared.</returns>
    public long ResizeLoan(long currentBytes, long wantedBytes)
    {
        lock (_lock)
        {
            var addedBytes = Math.Min(wantedBytes - currentBytes, (totalBytes / 4 * 3) - _lentBytes);
            Volatile.Write(ref _lentBytes, _lentBytes + addedBytes);
            return currentBytes + addedBytes;
        }
    }
}
