namespace KvStore.Tests.Simulation;

/// <summary>A key-value pair on a <see cref="MemoryDisk"/>.</summary>
internal readonly record struct DiskRow(byte[] Key, byte[] Value);

/// <summary>The rows of one column family of a <see cref="MemoryDisk"/>, sorted by key.</summary>
internal sealed class SortedRows
{
    private readonly List<DiskRow> _rows = [];

    public int Count => _rows.Count;

    public DiskRow this[int position] => _rows[position];

    /// <summary>Returns the position of the first row whose key is not less than the given key.</summary>
    public int LowerBound(ReadOnlySpan<byte> key)
    {
        var low = 0;
        var high = _rows.Count;
        while (low < high)
        {
            var middle = (low + high) / 2;
            if (key.SequenceCompareTo(_rows[middle].Key) > 0)
            {
                low = middle + 1;
            }
            else
            {
                high = middle;
            }
        }

        return low;
    }

    /// <summary>Returns the value of a key, or null if the key does not exist.</summary>
    public byte[]? Get(ReadOnlySpan<byte> key)
    {
        var position = LowerBound(key);
        return HasKeyAt(position, key) ? _rows[position].Value : null;
    }

    /// <summary>Creates a copy that later changes do not affect.</summary>
    public SortedRows Copy()
    {
        var copy = new SortedRows();
        copy._rows.AddRange(_rows);
        return copy;
    }

    /// <summary>
    /// Irreversibly deletes the rows before a key, as deleting SST files does. Sometimes the first row survives, as if
    /// its file were in use.
    /// </summary>
    public void DeleteBefore(ReadOnlySpan<byte> end)
    {
        var start = Count % 2; // The first row survives if the row count is odd.
        _rows.RemoveRange(start, Math.Max(0, LowerBound(end) - start));
    }

    /// <summary>Applies a change.</summary>
    /// <returns>An action that undoes the change.</returns>
    public Action Apply(DiskChange change)
    {
        var start = LowerBound(change.Key);
        int removedCount;
        if (change.Kind == DiskChangeKind.DeleteRange)
        {
            removedCount = Math.Max(0, LowerBound(change.Value) - start);
        }
        else
        {
            removedCount = HasKeyAt(start, change.Key) ? 1 : 0;
        }

        var removed = _rows.GetRange(start, removedCount);
        _rows.RemoveRange(start, removedCount);
        if (change.Kind == DiskChangeKind.Put)
        {
            _rows.Insert(start, new DiskRow(change.Key, change.Value));
        }

        return () => Undo(change, removed);
    }

    private void Undo(DiskChange change, List<DiskRow> removed)
    {
        var position = LowerBound(change.Key);
        if (change.Kind == DiskChangeKind.Put)
        {
            _rows.RemoveAt(position);
        }

        _rows.InsertRange(position, removed);
    }

    private bool HasKeyAt(int position, ReadOnlySpan<byte> key) =>
        position < Count && key.SequenceEqual(_rows[position].Key);
}
