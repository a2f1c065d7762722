namespace KvStore.Storage;

/// <content>
/// How the log moves into the state: the newest versions up to an index, in bulk, and durable with the next
/// <see cref="Commit"/>. Many rows become files of the engine, which takes a part of the time, and any thread may write
/// them.
/// </content>
internal sealed partial class NodeStore
{
    private const int MaxBatchBytes = 4 << 20; // Written while others wait.
    private const int MaxIngestBytes = 32 << 20;

    private Application? _application;

    /// <summary>
    /// From how many rows on they become files; with fewer, those cost more than they save. Tests make it small.
    /// </summary>
    public int MinIngestRows { get; set; } = 10_000;

    /// <summary>The bytes of entries with many rows that are not in the state yet.</summary>
    public long BlockBytes => Unapplied.BlockBytes;

    /// <summary>Begins to put entries into the state; <see cref="EndApply"/> follows.</summary>
    /// <param name="target">All up to here are committed and shown.</param>
    /// <param name="maxEntries">How many entries at most; a few MiB of them is also enough at once.</param>
    /// <param name="isBulk">Whether what is returned takes so long that the loop must not wait for it.</param>
    /// <returns>What writes their rows.</returns>
    public Action BeginApply(long target, int maxEntries, out bool isBulk)
    {
        Invariant.Check(_pending is null && target > AppliedIndex && target <= LastIndex,
            $"SAME LOG: applying up to {target}, from {AppliedIndex} on, in a log that ends at {LastIndex}.");
        var upTo = AppliedIndex;
        var bytes = 0L;
        var rows = 0;
        var entries = new List<Entry>();
        var batch = _engine.CreateBatch();
        while (upTo < target && entries.Count < maxEntries && bytes < (rows > 0 ? MaxIngestBytes : MaxBatchBytes))
        {
            var entry = Unapplied.GetEntry(++upTo)!;
            entries.Add(entry);
            rows += entry.Block?.Count ?? 0;
            bytes += entry.Mutations.Count == 0
                ? entry.Value.Length + entry.PackedRows.Length
                : entry.Mutations.Sum(part => part.Value.Length);
            if (entry.IdempotencyKey.Length > 0)
            {
                ApplyIdempotency(batch, IdempotencyKeys.CreateRow(entry));
            }
        }

        isBulk = rows >= MinIngestRows;
        var application =
            _application = new Application(_view, upTo, batch, isBulk ? _engine.CreateSortedBatch(_view.Active) : null);
        return () => Write(application, entries);
    }

    /// <summary>The rows are written: readers find them in the state from now on.</summary>
    public void EndApply()
    {
        var (view, upTo, batch, sorted) = _application!;
        if (view == Latest) // Else a snapshot has taken its place.
        {
            if (sorted is not null)
            {
                // A crash may come between the rows and *applied*. Then the next start finds how far they are, and ends
                // this.
                using var begun = _engine.CreateBatch();
                begun.Put(ColumnFamily.Meta, ApplyingRow, BigEndian(upTo));
                _engine.Commit(begun);
                _engine.Commit(sorted);
            }

            _engine.Commit(batch, sync: false);
            AppliedIndex = upTo;
            _recentLogRows.RemoveAll(row => row.LastIndex <= upTo);
            Unapplied.RemoveApplied(upTo); // After the write: a reader looks here first, and then into the state.
        }

        batch.Dispose();
        sorted?.Dispose();
        _application = null;
    }

    /// <summary>Both at once.</summary>
    /// <inheritdoc cref="BeginApply"/>
    public void Apply(long target, int maxEntries)
    {
        BeginApply(target, maxEntries, out _)();
        EndApply();
    }

    private void Write(Application application, List<Entry> entries)
    {
        var (view, upTo, batch, sorted) = application;
        var family = view.Active;
        var rows = sorted ?? batch;
        var buffer = new ArrayBufferWriter<byte>();

        // In the order of the keys: the engine's memory is a sorted list, and each place is found near the one before.
        // Halves what that search takes of a follower's CPU, from 17 % to 9.
        foreach (var row in UnappliedEntries.Merge(entries))
        {
            if (sorted is null)
            {
                DeleteExpiryRow(batch, row.Key.Span);
            }

            if (row.IsDeleted)
            {
                ExpiredKeyCount += row.IsExpiration ? 1 : 0;
                rows.Delete(family, row.Key.Span);
            }
            else
            {
                PutState(rows, batch, family, row, buffer);
            }
        }

        foreach (var id in entries.Where(entry => entry.DroppedCollectionIds.Count > 0)
            .SelectMany(entry => entry.DroppedCollectionIds))
        {
            var elements = ElementRow.GetRange(id.Span);
            batch.DeleteRange(family, elements.Start.Span, elements.End.Span);
        }

        batch.Put(ColumnFamily.Meta, AppliedRow, BigEndian(upTo));
    }

    /// <param name="ends">Takes when it ends, which stands before all keys: sorted rows could not.</param>
    private void PutState(
        IStorageBatch rows, IStorageBatch ends, ColumnFamily family, in StateRow row, ArrayBufferWriter<byte> buffer)
    {
        Changes.ObserveType(row.Type);
        buffer.ResetWrittenCount();
        row.Encode(buffer);
        rows.Put(family, row.Key.Span, buffer.WrittenSpan);
        if (row.NextExpiryMs is > 0 and var endsAtMs)
        {
            ends.Put(family, CreateExpiryKey(endsAtMs, row.Key.Span), []);
            _hasExpiryRows = true;
        }
    }

    // As far as that is known without a look at the disk, which would hold up the loop; FindExpired finds the others.
    // Only stores whose values end pay for it.
    private void DeleteExpiryRow(IStorageBatch batch, ReadOnlySpan<byte> key)
    {
        if (_hasExpiryRows
            && !ElementRow.IsElementKey(key)
            && _engine.TryGet(_view.Active, key, out var row)
            && row is not null
            && StateRow.Decode(default, row).NextExpiryMs is > 0 and var atMs)
        {
            batch.Delete(_view.Active, CreateExpiryKey(atMs, key));
        }
    }

    private sealed record Application(View View, long UpTo, IStorageBatch Batch, IStorageBatch? Sorted);
}
