using System.Collections.Immutable;

namespace KvStore.Tests.Simulation;

/// <summary>A key-value pair on a <see cref="MemoryDisk"/>.</summary>
internal readonly record struct DiskRow(byte[] Key, byte[] Value);

/// <summary>The rows of one column family of a <see cref="MemoryDisk"/>, sorted by key.</summary>
internal sealed class SortedRows
{
    private static readonly Comparer<DiskRow> ByKey =
        Comparer<DiskRow>.Create((a, b) => a.Key.AsSpan().SequenceCompareTo(b.Key));

    // A balanced tree, in which both an insertion and a copy are cheap however many rows there are.
    private ImmutableList<DiskRow>.Builder _rows = ImmutableList.CreateBuilder<DiskRow>();

    public int Count => _rows.Count;

    public DiskRow this[int position] => _rows[position];

    /// <summary>Returns the position of the first row whose key is not less than the given key.</summary>
    public int LowerBound(ReadOnlySpan<byte> key)
    {
        var position = Search(key.ToArray());
        return position < 0 ? ~position : position;
    }

    /// <summary>Returns the value of a key, or null if the key does not exist.</summary>
    public byte[]? Get(ReadOnlySpan<byte> key)
    {
        var position = Search(key.ToArray());
        return position < 0 ? null : _rows[position].Value;
    }

    /// <summary>Creates a copy that later changes do not affect.</summary>
    public SortedRows Copy() => new() { _rows = _rows.ToImmutable().ToBuilder() };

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
        if (change.Kind != DiskChangeKind.DeleteRange)
        {
            var previous = Set(change.Key, change.Kind == DiskChangeKind.Put ? change.Value : null);
            return () => Set(change.Key, previous);
        }

        var start = LowerBound(change.Key);
        var removed = _rows.GetRange(start, Math.Max(0, LowerBound(change.Value) - start));
        _rows.RemoveRange(start, removed.Count);
        return () => _rows.InsertRange(LowerBound(change.Key), removed);
    }

    // A null value deletes the row. Returns the previous value.
    private byte[]? Set(byte[] key, byte[]? value)
    {
        var position = Search(key);
        var previous = position < 0 ? null : _rows[position].Value;
        if (value is null && previous is not null)
        {
            _rows.RemoveAt(position);
        }
        else if (value is not null && previous is null)
        {
            _rows.Insert(~position, new DiskRow(key, value));
        }
        else if (value is not null)
        {
            _rows[position] = new DiskRow(key, value);
        }

        return previous;
    }

    private int Search(byte[] key) => _rows.BinarySearch(new DiskRow(key, []), ByKey);
}
