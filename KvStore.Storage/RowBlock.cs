namespace KvStore.Storage;

/// <summary>
/// The writes of a large entry, sorted by key and packed into one buffer (<see cref="Entry.PackedRows"/>). Readers
/// search the buffer in place, because an object per row would dominate the cost of the entry on every node.
/// </summary>
/// <remarks>
/// The buffer holds the rows, then the end offset of each row (32 bits), then the row count (32 bits). A row is its key
/// length (32 bits), its <see cref="StateRow.ExpiresAtMs"/> (64 bits), its type (8 bits), its key and its value. All
/// numbers are little-endian.
/// </remarks>
internal sealed class RowBlock
{
    private const int HeaderBytes = sizeof(int) + sizeof(long) + 1;

    private readonly ReadOnlyMemory<byte> _rows;
    private readonly ReadOnlyMemory<byte> _endOffsets;
    private readonly long _index;

    /// <param name="bytes">The output of <see cref="Pack"/>. It is not copied and must not change.</param>
    /// <param name="index">The log index of the entry.</param>
    /// <exception cref="StorageException">The buffer is truncated or is not a row block.</exception>
    public RowBlock(ReadOnlyMemory<byte> bytes, long index)
    {
        Count = bytes.Length < sizeof(int) ? -1 : BinaryPrimitives.ReadInt32LittleEndian(bytes.Span[^sizeof(int)..]);
        var rowBytes = bytes.Length - ((Count + 1L) * sizeof(int));
        if (Count <= 0 || rowBytes < (long)Count * HeaderBytes)
        {
            throw new StorageException($"Entry {index} is corrupt: its packed rows are truncated.");
        }

        _rows = bytes[..(int)rowBytes];
        _endOffsets = bytes[(int)rowBytes..^sizeof(int)];
        _index = index;
        if (GetOffset(Count) != rowBytes)
        {
            throw new StorageException(
                $"Entry {index} is corrupt: its packed rows end at byte {GetOffset(Count)} instead of {rowBytes}.");
        }
    }

    /// <summary>The number of rows.</summary>
    public int Count { get; }

    /// <summary>
    /// The sorted <see cref="KeyChangeTracker.HashKey"/> values of all keys. Most lookups are ruled out by searching
    /// these alone.
    /// </summary>
    public int[] Hashes => field ??= ComputeHashes();

    /// <summary>All rows in key order, including deletions.</summary>
    public IEnumerable<StateRow> Rows => Enumerable.Range(0, Count).Select(position => this[position]);

    public StateRow this[int position]
    {
        get
        {
            var row = _rows[GetOffset(position)..GetOffset(position + 1)];
            var header = row.Span;
            var valueOffset = HeaderBytes + BinaryPrimitives.ReadInt32LittleEndian(header);
            var expiresAtMs = BinaryPrimitives.ReadInt64LittleEndian(header[sizeof(int)..]);
            var type = (DataType)header[HeaderBytes - 1];
            return new StateRow(row[HeaderBytes..valueOffset], _index, row[valueOffset..], expiresAtMs, type);
        }
    }

    /// <summary>Encodes writes, which must have distinct keys, as a row block.</summary>
    public static ByteString Pack(IEnumerable<Entry> writes)
    {
        var sorted = writes.ToArray();
        Array.Sort(sorted, static (a, b) => a.Key.Span.SequenceCompareTo(b.Key.Span));

        var trailer = new int[sorted.Length + 1];
        var rowBytes = 0;
        for (var i = 0; i < sorted.Length; i++)
        {
            rowBytes += HeaderBytes + sorted[i].Key.Length + sorted[i].Value.Length;
            trailer[i] = rowBytes;
        }

        trailer[^1] = sorted.Length;

        var bytes = new byte[rowBytes + (trailer.Length * sizeof(int))];
        var remaining = bytes.AsSpan();
        foreach (var row in sorted.Select(StateRow.FromWrite))
        {
            BinaryPrimitives.WriteInt32LittleEndian(remaining, row.Key.Length);
            BinaryPrimitives.WriteInt64LittleEndian(remaining[sizeof(int)..], row.ExpiresAtMs);
            remaining[HeaderBytes - 1] = (byte)row.Type;
            row.Key.Span.CopyTo(remaining[HeaderBytes..]);
            row.Value.Span.CopyTo(remaining[(HeaderBytes + row.Key.Length)..]);
            remaining = remaining[(HeaderBytes + row.Key.Length + row.Value.Length)..];
        }

        foreach (var number in trailer)
        {
            BinaryPrimitives.WriteInt32LittleEndian(remaining, number);
            remaining = remaining[sizeof(int)..];
        }

        return UnsafeByteOperations.UnsafeWrap(bytes);
    }

    /// <summary>Returns the position of the first row at or after a key, or <see cref="Count"/> if none is.</summary>
    /// <param name="isMatch">Whether that row has exactly this key.</param>
    public int LowerBound(ReadOnlySpan<byte> key, out bool isMatch)
    {
        var low = 0;
        var high = Count - 1;
        while (low <= high)
        {
            var middle = (low + high) / 2;
            var order = GetKey(middle).SequenceCompareTo(key);
            if (order == 0)
            {
                isMatch = true;
                return middle;
            }

            if (order < 0)
            {
                low = middle + 1;
            }
            else
            {
                high = middle - 1;
            }
        }

        isMatch = false;
        return low;
    }

    /// <summary>Enumerates the rows in a range, including deletions. The range's limit is ignored.</summary>
    public IEnumerable<StateRow> Scan(RowRange range)
    {
        var start = LowerBound(range.Start.Span, out _);
        var end = LowerBound(range.End.Span, out _);
        for (var i = start; i < end; i++)
        {
            yield return this[range.IsReverse ? start + end - 1 - i : i];
        }
    }

    private ReadOnlySpan<byte> GetKey(int position)
    {
        var row = _rows.Span[GetOffset(position)..];
        return row.Slice(HeaderBytes, BinaryPrimitives.ReadInt32LittleEndian(row));
    }

    private int[] ComputeHashes()
    {
        var hashes = new int[Count];
        for (var i = 0; i < Count; i++)
        {
            hashes[i] = KeyChangeTracker.HashKey(GetKey(i));
        }

        Array.Sort(hashes);
        return hashes;
    }

    private int GetOffset(int position) =>
        position == 0 ? 0 : BinaryPrimitives.ReadInt32LittleEndian(_endOffsets.Span[((position - 1) * sizeof(int))..]);
}
