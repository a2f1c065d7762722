using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>A storage engine that keeps its data on a <see cref="MemoryDisk"/> instead of in RocksDB.</summary>
internal sealed class MemoryEngine(MemoryDisk disk) : IStorageEngine
{
    private MemoryDisk? _pinnedRows; // What a reader of one point in time reads in place of the disk's rows.

    /// <summary>Whether a compaction can meet a corrupt row. See <see cref="DiskDefects.FailsCompaction"/>.</summary>
    public bool HasCompactions { get; init; } = true;

    /// <inheritdoc />
    public Action<CorruptionException>? OnCorruption { get; set; }

    /// <inheritdoc />
    public BulkLoad BulkLoad => disk.BulkLoad;

    /// <summary>The sizes that the latest apply has reported.</summary>
    public AppliedBytes LastApplied { get; private set; }

    /// <inheritdoc />
    public byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> key)
    {
        disk.OnRead();
        disk.ReadCount++;
        CheckRead(family, key);
        var value = (_pinnedRows ?? disk)[family].Get(key);
        disk.OnReadCompleted();
        return value;
    }

    /// <inheritdoc />
    public bool TryGet(ColumnFamily family, ReadOnlySpan<byte> key, out byte[]? value)
    {
        value = disk[family].Get(key);
        return key.Length % 2 != 0 && !disk.Defects.HasDamage; // Simulates a cache miss for half of the keys.
    }

    /// <inheritdoc />
    public void ObserveLoad(Func<bool> isBusy) => disk.IsNodeBusy = isBusy;

    /// <inheritdoc />
    public void Scan(ColumnFamily family, byte[] start, byte[] end, bool isReverse, bool cacheOnly, RowVisitor visit)
    {
        var rows = (_pinnedRows ?? disk)[family];
        var first = rows.LowerBound(start);
        var count = rows.LowerBound(end) - first;
        if (cacheOnly && (count % 2 != 0 || disk.Defects.HasDamage))
        {
            throw new ExecutionInterruptedException(Interruption.NeedsDisk); // For half of the ranges.
        }

        for (var i = 0; i < count; i++)
        {
            var (key, value) = rows[first + (isReverse ? count - 1 - i : i)];
            CheckRead(family, key);
            if (!visit(key, value))
            {
                return;
            }
        }
    }

    /// <inheritdoc />
    public IStorageReader OpenReader()
    {
        disk.OpenViewCount++;
        return new MemoryEngine(disk) { _pinnedRows = disk.Copy(), OnCorruption = OnCorruption };
    }

    /// <inheritdoc />
    public DiskUsage? MeasureDisk(ColumnFamily state) => disk.Volume?.Measure(disk, state);

    /// <inheritdoc/>
    public void OnApplied(ColumnFamily state, AppliedBytes bytes) => LastApplied = bytes;

    /// <inheritdoc />
    public IStorageBatch CreateBatch() => new Batch();

    /// <inheritdoc />
    public IStorageBatch CreateSortedBatch(ColumnFamily family, byte splitAt, bool isSnapshot = false) =>
        new Batch { IsSorted = true };

    /// <inheritdoc />
    public void Commit(IStorageBatch batch, bool sync)
    {
        ThrowIfWriteFails((Batch)batch);
        if (batch is Batch { IsSorted: true, Changes.Count: 0 })
        {
            throw new StorageException("RocksDB refuses to ingest no files.");
        }

        // RocksDB ingests a sorted batch as SST files, which are always synced.
        if (sync || ((Batch)batch).IsSorted)
        {
            disk.ApplyAndSync(((Batch)batch).Changes);
        }
        else
        {
            disk.Apply(((Batch)batch).Changes);
        }
    }

    /// <inheritdoc />
    public void DeleteFiles(ColumnFamily family, ReadOnlySpan<byte> end) => disk[family].DeleteBefore(end);

    /// <inheritdoc />
    public IStorageView OpenView(ColumnFamily family)
    {
        disk.OpenViewCount++;
        return new View(disk[family].Copy(), disk, this, family);
    }

    /// <inheritdoc />
    public void Dispose() => disk.OpenViewCount -= _pinnedRows is null ? 0 : 1;

    private void CheckRead(ColumnFamily family, ReadOnlySpan<byte> key)
    {
        if (disk.Defects.GetReadError(family, key) is { } error)
        {
            OnCorruption?.Invoke(error);
            throw error;
        }
    }

    private void ThrowIfWriteFails(Batch batch)
    {
        var defects = disk.Defects;
        if (defects.FailsCompaction && HasCompactions)
        {
            throw new CorruptionException("A simulated checksum mismatch in a compaction.");
        }

        if (defects is { IsFull: true, KeepsFailedWrites: true } && !batch.IsSorted)
        {
            disk.Apply(batch.Changes);
        }

        defects.ThrowIfFull();
    }

    private sealed class Batch : IStorageBatch
    {
        public List<DiskChange> Changes { get; } = [];

        public bool IsSorted { get; init; }

        public void Put(ColumnFamily family, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value) =>
            Add(new DiskChange(DiskChangeKind.Put, family, key.ToArray(), value.ToArray()));

        public void Delete(ColumnFamily family, ReadOnlySpan<byte> key) =>
            Add(new DiskChange(DiskChangeKind.Delete, family, key.ToArray(), []));

        public void DeleteRange(ColumnFamily family, ReadOnlySpan<byte> from, ReadOnlySpan<byte> end) =>
            Changes.Add(new DiskChange(DiskChangeKind.DeleteRange, family, from.ToArray(), end.ToArray()));

        public void Dispose()
        {
        }

        private void Add(DiskChange change)
        {
            if (IsSorted && Changes is [.., var last] && last.Key.AsSpan().SequenceCompareTo(change.Key) >= 0)
            {
                throw new InvalidOperationException("RocksDB requires ascending keys in a sorted batch.");
            }

            Changes.Add(change);
        }
    }

    private sealed class View(SortedRows rows, MemoryDisk disk, MemoryEngine engine, ColumnFamily family) : IStorageView
    {
        public IEnumerable<(byte[] Key, byte[] Value)> Rows(ReadOnlyMemory<byte> from)
        {
            for (var i = rows.LowerBound(from.Span); i < rows.Count; i++)
            {
                engine.CheckRead(family, rows[i].Key);
                yield return (rows[i].Key, rows[i].Value);
            }
        }

        public byte[]? Visit(ReadOnlySpan<byte> from, RowVisitor visit)
        {
            for (var i = rows.LowerBound(from); i < rows.Count; i++)
            {
                engine.CheckRead(family, rows[i].Key);
                if (!visit(rows[i].Key, rows[i].Value))
                {
                    return i + 1 < rows.Count ? rows[i + 1].Key : null;
                }
            }

            return null;
        }

        public void Dispose() => disk.OpenViewCount--;
    }
}
