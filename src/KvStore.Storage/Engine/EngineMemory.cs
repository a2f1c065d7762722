namespace KvStore.Storage;

/// <summary>The memory of a storage engine, in bytes. All of it counts toward the node's cache.</summary>
/// <param name="ReservedBytes">The part of the cache that the engine always has. It borrows the rest from rows.</param>
/// <param name="BlockCacheCapacityBytes">The current size of the block cache.</param>
/// <param name="BlockCacheBytes">The blocks that it holds: of rows, of indexes and of Bloom filters.</param>
/// <param name="MemtableBytes">The writes that are not in files yet.</param>
/// <param name="TableReaderBytes">What the open files take outside the block cache.</param>
public readonly record struct EngineMemory(
    long ReservedBytes, long BlockCacheCapacityBytes, long BlockCacheBytes, long MemtableBytes, long TableReaderBytes)
{
    /// <summary>The memory that is in use.</summary>
    public long UsedBytes => BlockCacheBytes + MemtableBytes + TableReaderBytes;

    /// <summary>What the engine needs beyond <see cref="ReservedBytes"/>.</summary>
    internal long BorrowedBytes => BlockCacheCapacityBytes - ReservedBytes + MemtableBytes + TableReaderBytes;
}
