namespace KvStore.Storage;

/// <summary>The memory for cached rows, of which up to three quarters can be lent out. Thread-safe.</summary>
internal sealed class CacheBudget(long totalBytes)
{
    private readonly Lock _lock = new();
    private long _lentBytes;

    public long TotalBytes => totalBytes;

    /// <summary>The memory that is not lent out.</summary>
    public long AvailableBytes => totalBytes - Volatile.Read(ref _lentBytes);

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
