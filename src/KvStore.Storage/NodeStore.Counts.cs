namespace KvStore.Storage;

/// <content>
/// The key counts and the expiry index on disk. Both are derived from the keys, and each apply updates them. They are
/// computed from scratch for a snapshot, and after a crash during an ingestion.
/// </content>
public sealed partial class NodeStore
{
    private const int MaxIndexRowsPerBatch = 50_000;

    // The applied index followed by the NamespaceCounts at that index.
    private static readonly byte[] CountsKey = "counts"u8.ToArray();

    private static void PutCounts(IStorageBatch batch, long index, NamespaceCounts counts) =>
        batch.Put(ColumnFamily.Meta, CountsKey, [.. ToBigEndian(index), .. counts.Encode()]);

    private NamespaceCounts LoadCounts(ColumnFamily family) =>
        _engine.Get(ColumnFamily.Meta, CountsKey) is { } row && BinaryPrimitives.ReadInt64BigEndian(row) == AppliedIndex
            ? NamespaceCounts.Decode(row.AsSpan(sizeof(long)))
            : RecomputeCounts(family);

    // Scans all keys, and rebuilds the expiry index.
    private NamespaceCounts RecomputeCounts(ColumnFamily family)
    {
        if (AppliedIndex == 0)
        {
            return default;
        }

        var indexer = new KeyIndexer();
        using var state = _engine.OpenView(family);
        byte[] firstKey = [ExpiryIndexRow.Marker + 1];
        var next = firstKey;
        var hasIndexRows = state.Rows().Take(1).Any(row => row.Key[0] == ExpiryIndexRow.Marker);
        while (next is not null)
        {
            using var batch = _engine.CreateBatch();
            if (next == firstKey && hasIndexRows)
            {
                batch.Delete(ColumnFamily.Meta, CountsKey);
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
                PutCounts(batch, AppliedIndex, indexer.Counts);
            }

            _engine.Commit(batch, sync: false);
        }

        return indexer.Counts;
    }
}
