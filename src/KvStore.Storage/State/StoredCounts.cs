namespace KvStore.Storage;

/// <summary>The key counts on disk. Each apply updates them, and a snapshot's are computed from its rows.</summary>
internal static class StoredCounts
{
    public static void Put(IStorageBatch batch, long index, NamespaceCounts counts) =>
        batch.Put(ColumnFamily.Meta, MetaRow.CountsKey, BigEndian.Encode(index, after: counts.Encode()));

    /// <summary>Reads the counts at the applied index.</summary>
    /// <exception cref="DataTooOldException">A build that kept no counts has applied the last entries.</exception>
    public static NamespaceCounts Load(IStorageEngine engine, long appliedIndex)
    {
        if (appliedIndex == 0)
        {
            return default;
        }

        var row = engine.Get(ColumnFamily.Meta, MetaRow.CountsKey);
        return row is not null && BinaryPrimitives.ReadInt64BigEndian(row) == appliedIndex
            ? NamespaceCounts.Decode(row.AsSpan(sizeof(long)))
            : throw new DataTooOldException("The store");
    }
}
