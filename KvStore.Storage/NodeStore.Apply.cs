namespace KvStore.Storage;

/// <content>
/// Applying log entries to the state machine. Entries are applied in batches, in which only the last write to each row
/// reaches the engine, and become durable with the next <see cref="Commit"/>. Large batches are written as SST files
/// and ingested, which is several times faster and can be prepared off the replication loop.
/// </content>
internal sealed partial class NodeStore
{
    private const int MaxBatchBytes = 4 << 20; // A regular batch blocks the replication loop while it is written.
    private const int MaxIngestBytes = 32 << 20;

    private ApplyOperation? _applyInProgress;

    /// <summary>
    /// The minimum number of packed rows for a batch to be ingested as SST files. With fewer, creating the files costs
    /// more than it saves. Tests lower the value.
    /// </summary>
    public int MinIngestRows { get; set; } = 10_000;

    /// <summary>The total size of the packed rows that have not been applied yet.</summary>
    public long BlockBytes => Unapplied.BlockBytes;

    /// <summary>
    /// Starts applying the next batch of entries. The caller runs the returned action on any thread and then calls
    /// <see cref="EndApply"/> on the replication loop.
    /// </summary>
    /// <param name="target">The highest index to apply. All entries up to it must be committed and visible.</param>
    /// <param name="maxEntries">The maximum number of entries in the batch, which is also limited in bytes.</param>
    /// <param name="isBulk">True if the returned action is too slow to run on the replication loop.</param>
    /// <returns>An action that writes the rows into the batch.</returns>
    public Action BeginApply(long target, int maxEntries, out bool isBulk)
    {
        Invariant.Check(
            _pendingBatch is null && target > AppliedIndex && target <= LastIndex,
            $"Log Matching: cannot apply up to {target}; the applied index is {AppliedIndex}, the last {LastIndex}.");

        var batch = _engine.CreateBatch();
        var entries = new List<Entry>();
        var lastIndex = AppliedIndex;
        var bytes = 0L;
        var packedRowCount = 0;
        while (lastIndex < target
            && entries.Count < maxEntries
            && bytes < (packedRowCount > 0 ? MaxIngestBytes : MaxBatchBytes))
        {
            lastIndex++;
            var entry = Unapplied.GetEntry(lastIndex)!;
            entries.Add(entry);
            packedRowCount += entry.Block?.Count ?? 0;
            bytes += entry.Mutations.Count == 0
                ? entry.Value.Length + entry.PackedRows.Length
                : entry.Mutations.Sum(mutation => mutation.Value.Length);
            if (entry.IdempotencyKey.Length > 0)
            {
                ApplyIdempotency(batch, IdempotencyKeys.CreateRow(entry));
            }
        }

        isBulk = packedRowCount >= MinIngestRows;
        var sortedBatch = isBulk ? _engine.CreateSortedBatch(_generation.Family) : null;
        var operation = new ApplyOperation(_generation, lastIndex, batch, sortedBatch);
        _applyInProgress = operation;
        return () => WriteRows(operation, entries);
    }

    /// <summary>Commits the batch that <see cref="BeginApply"/> started and advances the applied index.</summary>
    public void EndApply()
    {
        var (generation, lastIndex, batch, sortedBatch) = _applyInProgress!;

        // The batch is obsolete if a snapshot was installed while its rows were being written.
        if (generation == LatestGeneration)
        {
            if (sortedBatch is not null)
            {
                // Ingestion is not atomic with the update of the applied index. Record the intent first, so that
                // recovery can finish the apply after a crash between the two.
                using var intent = _engine.CreateBatch();
                intent.Put(ColumnFamily.Meta, ApplyIntentKey, ToBigEndian(lastIndex));
                _engine.Commit(intent);
                _engine.Commit(sortedBatch);
            }

            _engine.Commit(batch, sync: false);
            AppliedIndex = lastIndex;
            _recentLogRows.RemoveAll(row => row.LastIndex <= lastIndex);

            // This must follow the commit, because readers check the unapplied entries first and the engine second.
            Unapplied.RemoveApplied(lastIndex);
        }

        batch.Dispose();
        sortedBatch?.Dispose();
        _applyInProgress = null;
    }

    /// <summary>Applies one batch of entries synchronously. See <see cref="BeginApply"/>.</summary>
    public void Apply(long target, int maxEntries)
    {
        var writeRows = BeginApply(target, maxEntries, out _);
        writeRows();
        EndApply();
    }

    private void WriteRows(ApplyOperation operation, List<Entry> entries)
    {
        var (generation, lastIndex, batch, sortedBatch) = operation;
        var family = generation.Family;
        var rowBatch = sortedBatch ?? batch;
        var buffer = new ArrayBufferWriter<byte>();

        // Key order also helps regular batches: the memtable is a skip list, and each insert lands near the previous
        // one. That reduces the skip list search from 17 % to 9 % of a follower's CPU time.
        foreach (var row in UnappliedEntries.Merge(entries))
        {
            if (sortedBatch is null)
            {
                DeleteExpiryRow(batch, row.Key.Span);
            }

            if (row.IsDeleted)
            {
                ExpiredKeyCount += row.IsExpiration ? 1 : 0;
                rowBatch.Delete(family, row.Key.Span);
            }
            else
            {
                PutStateRow(rowBatch, batch, family, row, buffer);
            }
        }

        var droppedIds = entries
            .Where(entry => entry.DroppedCollectionIds.Count > 0)
            .SelectMany(entry => entry.DroppedCollectionIds);
        foreach (var id in droppedIds)
        {
            var elements = ElementRow.GetRange(id.Span);
            batch.DeleteRange(family, elements.Start.Span, elements.End.Span);
        }

        batch.Put(ColumnFamily.Meta, AppliedIndexKey, ToBigEndian(lastIndex));
    }

    /// <param name="expiryBatch">
    /// Receives the expiry index row. That row sorts before all keys, so it cannot go into a sorted batch.
    /// </param>
    private void PutStateRow(
        IStorageBatch rowBatch,
        IStorageBatch expiryBatch,
        ColumnFamily family,
        in StateRow row,
        ArrayBufferWriter<byte> buffer)
    {
        Changes.ObserveType(row.Type);
        buffer.ResetWrittenCount();
        row.Encode(buffer);
        rowBatch.Put(family, row.Key.Span, buffer.WrittenSpan);

        var expiresAtMs = row.NextExpiryMs;
        if (expiresAtMs > 0)
        {
            expiryBatch.Put(family, CreateExpiryKey(expiresAtMs, row.Key.Span), []);
            _hasExpiryRows = true;
        }
    }

    private sealed record ApplyOperation(
        Generation Generation, long LastIndex, IStorageBatch Batch, IStorageBatch? SortedBatch);
}
