using KvStore.Storage.Trees;

namespace KvStore.Storage;

/// <content>
/// Applying log entries to the state machine. Entries are applied in batches, in which only the last write to each row
/// reaches the engine, and become durable with the next <see cref="Commit"/>. The rows of bulk writes are written as
/// SST files and ingested, which is several times faster.
/// </content>
public sealed partial class NodeStore
{
    // A batch takes several times its size in memory, and a regular one blocks the loop while it is committed.
    private const int MaxBatchBytes = 4 << 20;
    private const int MaxInlineRows = 2_000; // A batch with more rows is prepared off the replication loop.

    // A batch with a large write can exceed MaxBatchBytes. From this size on, it is ingested.
    private const int MinIngestBytes = 2 * MaxBatchBytes;

    private ApplyOperation? _applyInProgress;

    /// <summary>
    /// The minimum number of rows of bulk writes for a batch to be ingested as SST files. With fewer, creating the
    /// files costs more than it saves. Tests lower the value.
    /// </summary>
    public int MinIngestRows { get; set; } = 10_000;

    /// <summary>The total size of the entries that have not been applied yet.</summary>
    public long UnappliedBytes { get; private set; }

    /// <summary>How much of <see cref="UnappliedBytes"/> belongs to bulk writes.</summary>
    public long BlockBytes { get; private set; }

    /// <summary>The number of keys that expiration has deleted since the store was opened. Thread-safe.</summary>
    public long ExpiredKeyCount
    {
        get => Volatile.Read(ref field);
        private set => Volatile.Write(ref field, value);
    }

    /// <summary>
    /// Returns how far the log can be applied if all entries up to an index are committed and visible. The fragments of
    /// a large write, and the entries among them, wait for its end.
    /// </summary>
    public long GetApplyTarget(long applicableIndex) => _fragments.RoundDown(applicableIndex);

    /// <summary>
    /// Starts applying the next batch of entries. The caller runs the returned action on any thread and then calls
    /// <see cref="EndApply"/> on the replication loop.
    /// </summary>
    /// <param name="target">The highest index to apply, from <see cref="GetApplyTarget"/>.</param>
    /// <param name="maxEntries">The maximum number of entries in the batch, which is also limited in bytes.</param>
    /// <param name="isBulk">True if the returned action is too slow to run on the replication loop.</param>
    /// <returns>An action that writes the rows into the batch.</returns>
    public Action BeginApply(long target, int maxEntries, out bool isBulk)
    {
        Invariant.Check(
            _pendingBatch is null && target > AppliedIndex && target <= LastIndex,
            $"Log Matching: cannot apply up to {target}; the applied index is {AppliedIndex}, the last {LastIndex}.");

        var batch = _engine.CreateBatch();

        // A run of fragments is a batch of its own, whatever its size.
        var isRun = _cache.Entries[0].Entry.Fragment is not null;
        var lastIndex = isRun ? _fragments.GetLastIndex(AppliedIndex + 1) : Math.Min(target, AppliedIndex + maxEntries);
        var candidates = _cache.Entries[..(int)(lastIndex - AppliedIndex)];
        var deletesAll = false;
        var count = 0;
        var bytes = 0L;
        var rowCount = 0;
        var bulkRowCount = 0;
        while (count < candidates.Length && (isRun || bytes < MaxBatchBytes))
        {
            // The deletion of all keys must precede every row of its batch. In a run, the leader ensures that.
            var entry = candidates[count].Entry;
            if (!isRun && count > 0 && (entry.DeletesAll || entry.Fragment is not null))
            {
                break;
            }

            count++;
            deletesAll |= entry.DeletesAll;
            bytes += entry.DataBytes;
            rowCount += entry.RowCount;
            bulkRowCount += IsBulkWrite(entry) ? entry.RowCount : 0;
            if (entry.IdempotencyKey.Length > 0)
            {
                ApplyIdempotency(batch, IdempotencyKeys.CreateRow(entry));
            }
        }

        var isIngested = (bulkRowCount >= MinIngestRows || bytes >= MinIngestBytes) && !deletesAll;
        var sortedBatch = isIngested ? _engine.CreateSortedBatch(_cache.Family, ElementRow.Marker) : null;
        var operation = new ApplyOperation(_cache, candidates[..count].ToArray(), batch, sortedBatch);
        _applyInProgress = operation;
        isBulk = isIngested || rowCount > MaxInlineRows || bytes >= MinIngestBytes;
        return () => WriteRows(operation);
    }

    /// <summary>Commits the batch that <see cref="BeginApply"/> started and advances the applied index.</summary>
    public void EndApply()
    {
        var operation = _applyInProgress!;
        if (!operation.IsObsolete)
        {
            CommitApply(operation);
        }

        operation.Batch.Dispose();
        operation.SortedBatch?.Dispose();
        _applyInProgress = null;
    }

    /// <summary>Applies the entries up to a target synchronously. See <see cref="BeginApply"/>.</summary>
    public void Apply(long target, int maxEntries)
    {
        target = GetApplyTarget(Math.Min(target, AppliedIndex + maxEntries));
        while (AppliedIndex < target)
        {
            var writeRows = BeginApply(target, maxEntries, out _);
            writeRows();
            EndApply();
        }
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

    private bool IsBulkWrite(Entry entry) =>
        !entry.PackedRows.IsEmpty && entry.RowCount >= Math.Min(RowBlock.MinLargeRows, MinIngestRows);

    private void CountUnapplied(Entry entry, int sign)
    {
        var bytes = sign * entry.DataBytes;
        UnappliedBytes += bytes;
        BlockBytes += IsBulkWrite(entry) ? bytes : 0;
    }

    private void CommitApply(ApplyOperation operation)
    {
        var count = operation.Entries.Length;
        var lastIndex = operation.Entries[^1].Index;

        // A truncation of later entries may have replaced the cache. The new one must then be prepared as well.
        var trees = operation.Cache == _cache ? operation.Trees! : _cache.BeginApply(_cache.Entries[..count]);
        if (operation.SortedBatch is not null)
        {
            // Ingestion is not atomic with the update of the applied index. Record the intent first, so that
            // recovery can finish the apply after a crash between the two.
            using var intent = _engine.CreateBatch();
            intent.Put(ColumnFamily.Meta, ApplyIntentKey, ToBigEndian(lastIndex));
            _engine.Commit(intent);
            _engine.Commit(operation.SortedBatch);
        }

        _engine.Commit(operation.Batch, sync: false);
        AppliedIndex = lastIndex;
        _fragments.OnApplied(lastIndex);
        _recentLogRows.RemoveAll(row => row.LastIndex <= lastIndex);
        var unappliedBytes = UnappliedBytes;
        var replacedBytes = 0L;
        foreach (var entry in operation.Entries)
        {
            CountUnapplied(entry.Entry, sign: -1);
            replacedBytes += entry.Entry.ReplacedBytes;
        }

        _engine.OnApplied(_cache.Family, writtenBytes: unappliedBytes - UnappliedBytes, replacedBytes);

        // This must follow the commit, because readers check the cache first and the engine second.
        _cache.EndApply(count, trees);
    }

    private void WriteRows(ApplyOperation operation)
    {
        var (cache, entries, batch, sortedBatch) = operation;
        var family = cache.Family;
        operation.Trees = cache.BeginApply(entries);
        if (Array.Exists(entries, static entry => entry.Entry.DeletesAll))
        {
            batch.DeleteRange(family, [], [ElementRow.Marker]);
            batch.DeleteRange(family, ElementRow.ReservedEnd, MaxKey);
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

        batch.Put(ColumnFamily.Meta, AppliedIndexKey, ToBigEndian(entries[^1].Index));
        if (!_areCountsSuspect)
        {
            PutCounts(batch, entries[^1].Index, entries[^1].Counts);
        }
    }

    private sealed record ApplyOperation(
        StateCache Cache, UnappliedEntry[] Entries, IStorageBatch Batch, IStorageBatch? SortedBatch)
    {
        public HashSet<CachedTree>? Trees { get; set; }

        /// <summary>Whether a snapshot was installed while the rows were being written.</summary>
        public bool IsObsolete { get; set; }
    }
}
