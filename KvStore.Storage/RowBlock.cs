namespace KvStore.Storage;

/// <summary>
/// The rows that an entry writes, in the order of their keys and in one piece of memory. An entry with many rows has
/// them so: an object for each would take every node longer than all else about it.
/// </summary>
/// <remarks>Behind the rows stands where each of them ends (32 bits), and how many there are.</remarks>
internal sealed class RowBlock
{
    // How long the key is, when the value ends, and what it is.
    private const int HeaderBytes = sizeof(int) + sizeof(long) + 1;

    private readonly ReadOnlyMemory<byte> _rows;
    private readonly ReadOnlyMemory<byte> _ends;
    private readonly long _version;

    /// <param name="bytes">What <see cref="Pack"/> has made, which must stay as it is.</param>
    /// <param name="index">The entry's index.</param>
    /// <exception cref="StorageException">It is something else, or not whole.</exception>
    public RowBlock(ReadOnlyMemory<byte> bytes, long index)
    {
        Count = bytes.Length < sizeof(int) ? -1 : BinaryPrimitives.ReadInt32LittleEndian(bytes.Span[^sizeof(int)..]);
        var rowBytes = bytes.Length - ((Count + 1L) * sizeof(int));
        if (Count <= 0 || rowBytes < (long)Count * HeaderBytes)
        {
            throw new StorageException($"Entry {index} is damaged: its rows are not whole.");
        }

        _rows = bytes[..(int)rowBytes];
        _ends = bytes[(int)rowBytes..^sizeof(int)];
        _version = index;
        if (StartOf(Count) != rowBytes)
        {
            throw new StorageException(
                $"Entry {index} is damaged: its rows end at byte {StartOf(Count)} of {rowBytes}.");
        }
    }

    /// <summary>How many rows there are.</summary>
    public int Count { get; }

    /// <summary>
    /// The <see cref="KeyChangeTracker.HashKey"/> of each key, ascending. Most who look for a key need no more.
    /// </summary>
    public int[] Hashes => field ??= HashAll();

    /// <summary>All rows, in the order of their keys, deleted ones too.</summary>
    public IEnumerable<StateRow> Rows => Enumerable.Range(0, Count).Select(at => this[at]);

    public StateRow this[int at]
    {
        get
        {
            var row = _rows[StartOf(at)..StartOf(at + 1)];
            var head = row.Span;
            var valueAt = HeaderBytes + BinaryPrimitives.ReadInt32LittleEndian(head);
            return new StateRow(
                row[HeaderBytes..valueAt], _version, row[valueAt..],
                BinaryPrimitives.ReadInt64LittleEndian(head[sizeof(int)..]), (DataType)head[HeaderBytes - 1]);
        }
    }

    /// <summary>Packs writes, each of another row.</summary>
    public static ByteString Pack(IEnumerable<Entry> writes)
    {
        var rows = writes.ToArray();
        Array.Sort(rows, static (a, b) => a.Key.Span.SequenceCompareTo(b.Key.Span));
        var ends = new int[rows.Length + 1];
        var end = 0;
        for (var i = 0; i < rows.Length; i++)
        {
            ends[i] = end += HeaderBytes + rows[i].Key.Length + rows[i].Value.Length;
        }

        ends[^1] = rows.Length;
        var bytes = new byte[end + (ends.Length * sizeof(int))];
        var rest = bytes.AsSpan();
        foreach (var row in rows.Select(StateRow.FromWrite))
        {
            BinaryPrimitives.WriteInt32LittleEndian(rest, row.Key.Length);
            BinaryPrimitives.WriteInt64LittleEndian(rest[sizeof(int)..], row.ExpiresAtMs);
            rest[HeaderBytes - 1] = (byte)row.Type;
            row.Key.Span.CopyTo(rest[HeaderBytes..]);
            row.Value.Span.CopyTo(rest[(HeaderBytes + row.Key.Length)..]);
            rest = rest[(HeaderBytes + row.Key.Length + row.Value.Length)..];
        }

        foreach (var number in ends)
        {
            BinaryPrimitives.WriteInt32LittleEndian(rest, number);
            rest = rest[sizeof(int)..];
        }

        return UnsafeByteOperations.UnsafeWrap(bytes);
    }

    public ReadOnlySpan<byte> KeyAt(int at)
    {
        var row = _rows.Span[StartOf(at)..];
        return row.Slice(HeaderBytes, BinaryPrimitives.ReadInt32LittleEndian(row));
    }

    /// <summary>Where the first row at or behind a key is.</summary>
    public int LowerBound(ReadOnlySpan<byte> key, out bool isThere)
    {
        var first = 0;
        var last = Count - 1;
        while (first <= last)
        {
            var middle = (first + last) / 2;
            var order = KeyAt(middle).SequenceCompareTo(key);
            if (order == 0)
            {
                isThere = true;
                return middle;
            }

            (first, last) = order < 0 ? (middle + 1, last) : (first, middle - 1);
        }

        isThere = false;
        return first;
    }

    /// <summary>Those in a range, without its limit.</summary>
    public IEnumerable<StateRow> Scan(RowRange range)
    {
        var first = LowerBound(range.Start.Span, out _);
        var end = LowerBound(range.End.Span, out _);
        for (var i = first; i < end; i++)
        {
            yield return this[range.IsReverse ? first + end - 1 - i : i];
        }
    }

    private int[] HashAll()
    {
        var hashes = new int[Count];
        for (var i = 0; i < Count; i++)
        {
            hashes[i] = KeyChangeTracker.HashKey(KeyAt(i));
        }

        Array.Sort(hashes);
        return hashes;
    }

    private int StartOf(int at) =>
        at == 0 ? 0 : BinaryPrimitives.ReadInt32LittleEndian(_ends.Span[((at - 1) * sizeof(int))..]);
}
