namespace KvStore.Storage;

/// <summary>
/// The key counts and the expiry index on disk. Both are derived from the keys, and each apply updates them. They are
/// computed from scratch for a snapshot, and if an earlier release has left none.
/// </summary>
internal static class StoredCounts
{
    private const int MaxIndexRowsPerBatch = 50_000;

    public static void Put(IStorageBatch batch, long index, NamespaceCounts counts) =>
        batch.Put(ColumnFamily.Meta, MetaRow.CountsKey, BigEndian.Encode(index, after: counts.Encode()));

    /// <summary>Reads the counts at the applied index; null if the stored ones are of another index.</summary>
    public static NamespaceCounts? Load(IStorageEngine engine, long appliedIndex)
    {
        var row = engine.Get(ColumnFamily.Meta, MetaRow.CountsKey);
        return appliedIndex == 0 ? default(NamespaceCounts)
            : row is not null && BinaryPrimitives.ReadInt64BigEndian(row) == appliedIndex
                ? NamespaceCounts.Decode(row.AsSpan(sizeof(long)))
            : null;
    }

    /// <summary>Scans all keys, stores their counts, and rebuilds the expiry index.</summary>
    public static NamespaceCounts Recompute(IStorageEngine engine, ColumnFamily family, long appliedIndex)
    {
        var indexer = new KeyIndexer();
        using var state = engine.OpenView(family);
        byte[] firstKey = [ExpiryIndexRow.Marker + 1];
        var next = firstKey;
        var hasIndexRows = state.Rows().Take(1).Any(row => row.Key[0] == ExpiryIndexRow.Marker);
        while (next is not null)
        {
            using var batch = engine.CreateBatch();
            if (next == firstKey && hasIndexRows)
            {
                batch.Delete(ColumnFamily.Meta, MetaRow.CountsKey);
                batch.DeleteRange(family, [], firstKey);
            }

            var rowCount = 0;
            next = state.Visit(next, (key, row) =>
            {
                indexer.Add(key, row);
                return ++rowCount < MaxIndexRowsPerBatch && !ElementRow.IsElementKey(key);
            });
            indexer.WriteIndexRows(batch, family);
            if (next is null || ElementRow.IsElementKey(next))
            {
                next = null;
                Put(batch, appliedIndex, indexer.Counts);
            }

            engine.Commit(batch, sync: false);
        }

        return indexer.Counts;
    }
}
