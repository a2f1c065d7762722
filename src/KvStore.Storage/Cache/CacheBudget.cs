namespace KvStore.Storage;

/// <summary>
/// The memory for cached rows. The storage engine takes what it needs of it, and up to three quarters can be lent out.
/// A sixteenth always remains. Thread-safe.
/// </summary>
internal sealed class CacheBudget(long totalBytes)
{
    private readonly Lock _lock = new();
    private long _lentBytes;

    public long TotalBytes => totalBytes;

    /// <inheritdoc cref="EngineMemory.BorrowedBytes"/>
    public long EngineBytes
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>The size of the <see cref="AccessTable"/>, if there is one.</summary>
    public long AccessTableBytes
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>The memory that is left for rows.</summary>
    public long AvailableBytes => Math.Max(MinBytes, UnreservedBytes - Volatile.Read(ref _lentBytes));

    private long UnreservedBytes => totalBytes - EngineBytes - AccessTableBytes;

    private long MinBytes => totalBytes / 16;

    /// <summary>Changes the size of a loan.</summary>
    /// <returns>Its new size, which is less than was wanted if no more can be spared.</returns>
    public long ResizeLoan(long currentBytes, long wantedBytes)
    {
        lock (_lock)
        {
            var maxLentBytes = Math.Min(totalBytes / 4 * 3, UnreservedBytes - MinBytes);
            var addedBytes = Math.Min(wantedBytes - currentBytes, Math.Max(0, maxLentBytes - _lentBytes));
            Volatile.Write(ref _lentBytes, _lentBytes + addedBytes);
            return currentBytes + addedBytes;
        }
    }
}
