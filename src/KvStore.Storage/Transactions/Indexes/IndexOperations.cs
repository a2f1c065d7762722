namespace KvStore.Storage;

/// <summary>The operations of a <see cref="Transaction"/> on the catalog's list of search indexes.</summary>
public static class IndexOperations
{
    /// <summary>Creates the <see cref="StoredIndex.Id"/> of a new index.</summary>
    public static ByteString CreateIndexId(this Transaction txn)
    {
        var id = new byte[ElementRow.IdBytes];
        id[0] = ElementRow.IndexMarker;
        txn.Source.GenerateId(id.AsSpan(1..^1));
        return ByteString.CopyFrom(id);
    }

    /// <summary>Adds an index, or replaces the one with the same ID. It must not be modified afterwards.</summary>
    public static void PutIndex(this Transaction txn, StoredIndex index)
    {
        var indexes = txn.Catalog.Indexes;
        var current = indexes.FirstOrDefault(listed => listed.Id == index.Id);
        txn.PutCatalog(txn.Catalog.WithIndexes(current is null ? indexes.Add(index) : indexes.Replace(current, index)));
    }

    /// <summary>Deletes the indexes that match, and their rows by range. Their keys stay.</summary>
    public static void DropIndexes(this Transaction txn, Func<StoredIndex, bool> isMatch)
    {
        var indexes = txn.Catalog.Indexes.ToLookup(isMatch);
        if (!indexes.Contains(true))
        {
            return;
        }

        foreach (var prefix in indexes[true].SelectMany(index => index.TreePrefixes))
        {
            txn.DropRows(txn.OpenIndexTree(new TreeId(prefix)));
        }

        txn.PutCatalog(txn.Catalog.WithIndexes(indexes[false]));
    }
}
