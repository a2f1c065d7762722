namespace KvStore.Storage;

/// <summary>
/// A point-in-time view of one column family. The view wraps a single iterator, so it is not thread-safe, and starting
/// an enumeration invalidates the previous one.
/// </summary>
internal interface IStorageView : IDisposable
{
    /// <summary>Enumerates the rows at or after <paramref name="from"/> in ascending key order.</summary>
    /// <exception cref="StorageException">The engine failed to read.</exception>
    IEnumerable<(byte[] Key, byte[] Value)> Rows(ReadOnlyMemory<byte> from = default);

    /// <summary>Passes the rows at or after <paramref name="from"/> to a callback without copying them.</summary>
    /// <returns>The key at which to resume, or null if no rows remain.</returns>
    byte[]? Visit(ReadOnlySpan<byte> from, RowVisitor visit);
}
