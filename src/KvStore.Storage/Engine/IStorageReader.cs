namespace KvStore.Storage;

/// <summary>Reads the rows of an <see cref="IStorageEngine"/>: the latest, or those of one point in time.</summary>
internal interface IStorageReader : IDisposable
{
    /// <summary>Returns the value of <paramref name="key"/>, or null if the key does not exist.</summary>
    byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> key);

    /// <summary>
    /// Passes the rows in [<paramref name="start"/>, <paramref name="end"/>) to a callback without copying them. They
    /// all come from one point in time.
    /// </summary>
    /// <param name="cacheOnly">Whether to throw instead of reading from disk.</param>
    /// <exception cref="ExecutionInterruptedException">A cache-only scan needs the disk.</exception>
    /// <exception cref="StorageException">The engine failed to read.</exception>
    void Scan(ColumnFamily family, byte[] start, byte[] end, bool isReverse, bool cacheOnly, RowVisitor visit);

    /// <summary>
    /// Scans forward for a caller that needs few of the values. A value that would take a disk read of its own may be
    /// passed as empty, and <see cref="Get"/> returns it.
    /// </summary>
    /// <exception cref="StorageException">The engine failed to read.</exception>
    void ScanKeys(ColumnFamily family, byte[] start, byte[] end, RowVisitor visit) =>
        Scan(family, start, end, isReverse: false, cacheOnly: false, visit);
}
