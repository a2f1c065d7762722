namespace KvStore.Storage;

/// <summary>
/// The writes of an entry, sorted by key and packed into one buffer (<see cref="Entry.PackedRows"/>). They are read in
/// place, because an object per row would dominate the cost of the entry on every node.
/// </summary>
/// <remarks>
/// The buffer holds the rows, then the end offset of each row (32 bits), then the row count (32 bits). A row is its key
/// length (32 bits), its <see cref="StateRow.ExpiresAtMs"/> (64 bits), its type (8 bits), its key and its value. All
/// numbers are little-endian.
/// </remarks>
internal sealed class RowBlock
{
    /// <summary>The number of rows from which an entry counts as a bulk write.</summary>
    public const int MinLargeRows = 100;

    /// <summary>The size of the key length, the expiry and the type that precede a row's key.</summary>
    public const int HeaderBytes = sizeof(int) + sizeof(long) + 1;

    private readonly ReadOnlyMemory<byte> _bytes;
    private readonly int _rowBytes;

    /// <param name="bytes">The output of <see cref="RowBlockBuilder"/>. It is not copied and must not change.</param>
    /// <exception cref="StorageException">The buffer is truncated or is not a row block.</exception>
    public RowBlock(ReadOnlyMemory<byte> bytes)
    {
        Count = bytes.Length < sizeof(int) ? -1 : BinaryPrimitives.ReadInt32LittleEndian(bytes.Span[^sizeof(int)..]);
        var rowBytes = bytes.Length - ((Count + 1L) * sizeof(int));
        if (Count <= 0 || rowBytes < (long)Count * HeaderBytes)
        {
            throw new StorageException("A log entry is corrupt: its packed rows are truncated.");
        }

        _bytes = bytes;
        _rowBytes = (int)rowBytes;
        var end = GetOffset(bytes.Span, Count);
        if (end != rowBytes)
        {
            throw new StorageException(
                $"A log entry is corrupt: its packed rows end at byte {end} instead of {rowBytes}.");
        }

        KeyCount = LowerBound([ElementRow.Marker]);
    }

    public int Count { get; }

    /// <summary>The number of top-level rows, which precede the elements.</summary>
    public int KeyCount { get; }

    /// <summary>The row at a position, without a log index.</summary>
    public StateRow this[int position]
    {
        get
        {
            var bytes = _bytes.Span;
            var start = GetOffset(bytes, position);
            var keyStart = start + HeaderBytes;
            var valueStart = keyStart + BinaryPrimitives.ReadInt32LittleEndian(bytes[start..]);
            var expiresAtMs = BinaryPrimitives.ReadInt64LittleEndian(bytes[(start + sizeof(int))..]);
            var value = _bytes[valueStart..GetOffset(bytes, position + 1)];
            var type = StateRow.DecodeType(bytes[keyStart - 1]);
            return new StateRow(_bytes[keyStart..valueStart], 0, value, expiresAtMs, type);
        }
    }

    /// <summary>Encodes rows, which must have distinct keys, as a row block.</summary>
    public static ByteString Pack(IEnumerable<StateRow> rows)
    {
        var builder = RowBlockBuilder.Create();
        foreach (var row in WriteSorter.Sort<StateRow>([.. rows]))
        {
            builder.Add(row);
        }

        return builder.Build();
    }

    /// <summary>Returns the position of the first row at or after a key, or <see cref="Count"/> if none is.</summary>
    public int LowerBound(ReadOnlySpan<byte> key)
    {
        var low = 0;
        var high = Count;
        while (low < high)
        {
            var middle = (low + high) >>> 1;
            if (GetKey(middle).SequenceCompareTo(key) < 0)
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

    public ReadOnlySpan<byte> GetKey(int position)
    {
        var bytes = _bytes.Span;
        var row = bytes[GetOffset(bytes, position)..];
        return row.Slice(HeaderBytes, BinaryPrimitives.ReadInt32LittleEndian(row));
    }

    private int GetOffset(ReadOnlySpan<byte> bytes, int position) =>
        position == 0
            ? 0
            : BinaryPrimitives.ReadInt32LittleEndian(bytes[(_rowBytes + ((position - 1) * sizeof(int)))..]);
}
