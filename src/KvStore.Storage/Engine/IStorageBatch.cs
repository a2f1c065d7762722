namespace KvStore.Storage;

/// <summary>A write batch: changes that are applied atomically, in the order in which they were added.</summary>
internal interface IStorageBatch : IDisposable
{
    void Put(ColumnFamily family, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value);

    void Delete(ColumnFamily family, ReadOnlySpan<byte> key);

    /// <summary>Deletes the keys in [<paramref name="from"/>, <paramref name="end"/>).</summary>
    void DeleteRange(ColumnFamily family, ReadOnlySpan<byte> from, ReadOnlySpan<byte> end);

    /// <summary>
    /// Does as much of the commit as is possible without any effect, so that another thread than the committing one can
    /// do it. No changes may be added afterwards.
    /// </summary>
    void Seal()
    {
    }
}
