using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>The engine of one process over a <see cref="MemoryDisk"/>.</summary>
internal sealed class MemoryEngine(MemoryDisk disk) : IStorageEngine
{
    /// <inheritdoc />
    public byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> key)
    {
        disk.OnRead();
        disk.ReadCount++;
        return disk[family].Get(key);
    }

    /// <inheritdoc />
    public bool TryGet(ColumnFamily family, ReadOnlySpan<byte> key, out byte[]? value)
    {
        value = disk[family].Get(key);
        return key.Length % 2 != 0; // Half of all keys are not in memory.
    }

    /// <inheritdoc />
    public IStorageBatch CreateBatch() => new Batch();

    /// <inheritdoc />
    public IStorageBatch CreateSortedBatch(ColumnFamily family) => new Batch { IsSorted = true };

    /// <inheritdoc />
    public void Commit(IStorageBatch batch, bool sync)
    {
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
    public IStorageView OpenView(ColumnFamily family, bool fillCache, bool cacheOnly)
    {
        disk.OpenViewCount++;
        return new View(disk[family].Copy(), disk);
    }

    /// <inheritdoc />
    public void Dispose()
    {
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
                throw new InvalidOperationException("Sorted rows came in another order, which RocksDB refuses.");
            }

            Changes.Add(change);
        }
    }

    private sealed class View(SortedRows rows, MemoryDisk disk) : IStorageView
    {
        public IEnumerable<(byte[] Key, byte[] Value)> Rows(ReadOnlyMemory<byte> from, int maxValueBytes)
        {
            for (var at = rows.LowerBound(from.Span); at < rows.Count; at++)
            {
                yield return (rows[at].Key, rows[at].Value);
            }
        }

        public byte[]? Visit(ReadOnlySpan<byte> from, Func<ReadOnlySpan<byte>, ReadOnlySpan<byte>, bool> visit) =>
            Rows(from.ToArray(), int.MaxValue).SkipWhile(row => visit(row.Key, row.Value)).Skip(1).FirstOrDefault().Key;

        public IEnumerable<(byte[] Key, byte[] Value)> RowsBefore(ReadOnlyMemory<byte> end)
        {
            for (var at = rows.LowerBound(end.Span) - 1; at >= 0; at--)
            {
                yield return (rows[at].Key, rows[at].Value);
            }
        }

        public void Dispose() => disk.OpenViewCount--;
    }
}
