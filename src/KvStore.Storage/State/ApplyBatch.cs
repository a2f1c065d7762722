namespace KvStore.Storage;

/// <summary>
/// Consecutive entries on their way into the state machine. Only the last write to each row reaches the engine.
/// </summary>
/// <param name="writer">The writer of the cache that holds the entries.</param>
/// <param name="sortedBatch">For bulk writes, the SST files that are ingested, which is several times faster.</param>
/// <param name="storesCounts">Whether the counts that the entries carry are known to be right.</param>
internal sealed class ApplyBatch(
    CacheWriter writer, UnappliedEntry[] entries, IStorageBatch batch, IStorageBatch? sortedBatch, bool storesCounts)
    : IDisposable
{
    public CacheWriter Writer => writer;

    public UnappliedEntry[] Entries => entries;

    public long LastIndex => entries[^1].Index;

    /// <summary>The trees that <see cref="WriteRows"/> has prepared for the commit.</summary>
    public HashSet<CachedTree>? Trees { get; private set; }

    /// <summary>The number of keys that the rows delete because they have expired.</summary>
    public int ExpiredKeyCount { get; private set; }

    /// <summary>Whether a snapshot was installed while the rows were being written.</summary>
    public bool IsObsolete { get; set; }

    /// <summary>Writes the rows into the batch, without committing it. Any thread may call it.</summary>
    public void WriteRows()
    {
        var family = Writer.Cache.Family;
        Trees = Writer.BeginApply(entries);
        if (Array.Exists(entries, static entry => entry.Entry.DeletesAll))
        {
            batch.DeleteRange(family, [], [ElementRow.Marker]);
            batch.DeleteRange(family, ElementRow.ReservedEnd, StoredKey.UpperBound);
        }

        var indexRows = new List<Row>();
        var rows = new List<StateRow>(entries.Sum(static entry => entry.Entry.RowCount));
        foreach (var entry in entries)
        {
            if (entry.ChangesKeyspace)
            {
                TreeId.ExpiryIndex.CollectWrites(entry.Entry, indexRows);
            }

            for (var i = 0; i < entry.Entry.RowCount; i++)
            {
                rows.Add(entry.Entry.GetRow(i));
                ExpiredKeyCount += rows[^1].IsExpiration ? 1 : 0;
            }
        }

        // Key order also helps regular batches: the memtable is a skip list, and each insert lands near the previous
        // one. That reduces the skip list search from 17 % to 9 % of a follower's CPU time.
        PutIndexRows(batch, family, WriteSorter.Sort(indexRows));
        PutRows(sortedBatch ?? batch, family, WriteSorter.Sort(rows));
        sortedBatch?.Seal();
        foreach (var entry in entries)
        {
            for (var i = 0; i < entry.Entry.DroppedCollectionIds.Count; i++)
            {
                var elements = ElementRow.GetRange(entry.Entry.DroppedCollectionIds[i].Span);
                batch.DeleteRange(family, elements.Start.Span, elements.End);
            }
        }

        batch.Put(ColumnFamily.Meta, MetaRow.AppliedIndexKey, BigEndian.Encode(LastIndex));
        if (storesCounts)
        {
            StoredCounts.Put(batch, LastIndex, entries[^1].Counts);
        }
    }

    /// <summary>Commits the rows and the applied index. They become durable with the next fsync.</summary>
    public void Commit(IStorageEngine engine)
    {
        if (sortedBatch is not null)
        {
            // Ingestion is not atomic with the update of the applied index. Record the intent first, so that
            // recovery can finish the apply after a crash between the two.
            using var intent = engine.CreateBatch();
            intent.Put(ColumnFamily.Meta, MetaRow.ApplyIntentKey, BigEndian.Encode(LastIndex));
            engine.Commit(intent);
            engine.Commit(sortedBatch);
        }

        engine.Commit(batch, sync: false);
    }

    public void Dispose()
    {
        batch.Dispose();
        sortedBatch?.Dispose();
    }

    private static void PutIndexRows(IStorageBatch batch, ColumnFamily family, List<Row> rows)
    {
        foreach (var row in rows)
        {
            if (row.IsDeleted)
            {
                batch.Delete(family, ExpiryIndexRow.CreateKey(row.Key.Span));
            }
            else
            {
                batch.Put(family, ExpiryIndexRow.CreateKey(row.Key.Span), []);
            }
        }
    }

    private static void PutRows(IStorageBatch batch, ColumnFamily family, List<StateRow> rows)
    {
        var buffer = new ArrayBufferWriter<byte>();
        foreach (var row in rows)
        {
            if (row.IsDeleted)
            {
                batch.Delete(family, row.Key.Span);
            }
            else
            {
                buffer.ResetWrittenCount();
                row.Encode(buffer);
                batch.Put(family, row.Key.Span, buffer.WrittenSpan);
            }
        }
    }
}
