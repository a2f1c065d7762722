namespace KvStore.Search;

/// <summary>Replaces the rows that a key has in an index.</summary>
internal static class IndexWriter
{
    private const int NanosecondsPerDocument = 3_000;
    private const int NanosecondsPerDeletion = 300;

    /// <inheritdoc cref="IIndexer.Update"/>
    public static bool Update(Transaction txn, StoredIndex index, ReadOnlyMemory<byte> key, bool mayHaveStoredRows)
    {
        var rows = IndexRows.OpenForWriting(txn, index);
        return Update(new Meter(txn), index, rows, key, Document.OpenStored, mayHaveStoredRows);
    }

    /// <summary>Makes the rows of a key those of its document, or deletes them if it has none.</summary>
    /// <inheritdoc cref="IIndexer.Update" path="/returns"/>
    public static bool Update(
        Meter meter,
        StoredIndex index,
        IndexRows rows,
        ReadOnlyMemory<byte> key,
        Func<Transaction, ReadOnlyMemory<byte>, DataType, Document?> open,
        bool mayHaveStoredRows)
    {
        // Whether a document is too large to be indexed must not depend on what else the transaction has read.
        var txn = meter.Transaction;
        var remainingReadBytes = txn.Budget.RemainingReadBytes;
        meter.ThrowIfTooLarge();
        meter.Charge(NanosecondsPerDocument);
        txn.Budget.RemainingReadBytes = long.MaxValue;

        // The key is read first, so that the list of its rows is no older than the key.
        var document = open(txn, key, index.Type);
        var documents = rows[IndexTree.Documents];
        var listed = mayHaveStoredRows ? documents.Find(key.Span) : documents.FindWritten(key.Span);
        var previous = RowGroup.Decode(listed?.Value ?? default);
        txn.Budget.RemainingReadBytes = ExecutionBudget.MinLimitBytes;
        var derived = document is null
            ? null
            : new DocumentRows(index, document, previous, meter) { MeasureElsewhere = MeasureElsewhere };
        var groups = derived?.Derive() ?? [];
        txn.Budget.RemainingReadBytes = remainingReadBytes;

        var outdated = previous.FindAll(group => !groups.Contains(group));
        var added = groups.FindAll(group => group.Rows is not null);
        foreach (var group in outdated)
        {
            // A row that stays is overwritten below, which replaces its deletion.
            var tree = rows[group.Tree];
            foreach (var name in group.GetNames())
            {
                meter.Charge(NanosecondsPerDeletion + key.Length);
                tree.Delete(Join(name, key));
            }
        }

        foreach (var group in added)
        {
            var tree = rows[group.Tree];
            group.Rows!.ForEach(row => tree.Put(Join(row.Key, key), row.Value));
        }

        if (groups.Count == 0 && listed is not null)
        {
            documents.Delete(key);
        }
        else if (outdated.Count + added.Count > 0)
        {
            txn.Growth.HasIndexedKey |= listed is null;
            documents.Put(key, RowGroup.Encode(groups));
        }

        meter.ThrowIfTooLarge(); // Some of the writes have been dropped then.
        return derived?.IsCrowdedOut != true;

        long MeasureElsewhere() => rows.OpenOthers(key)
            .SelectMany(other => RowGroup.Decode(other[IndexTree.Documents].Find(key.Span)?.Value ?? default))
            .Sum(group => group.Bytes);
    }

    private static byte[] Join(ReadOnlyMemory<byte> name, ReadOnlyMemory<byte> key) => [.. name.Span, .. key.Span];
}
