namespace KvStore.Storage;

/// <summary>Encodes rows, which must be added in ascending key order, as a <see cref="RowBlock"/>.</summary>
internal sealed class RowBlockBuilder
{
    private const int MaxReusedBytes = 64 << 10;

    [ThreadStatic]
    private static RowBlockBuilder? _reusable;

    private readonly ArrayBufferWriter<byte> _bytes = new();
    private readonly List<int> _endOffsets = [];
    private int _elementCount;

    public int Count => _endOffsets.Count;

    /// <inheritdoc cref="Entry.CreatedElements"/>
    public ulong CreatedElements { get; private set; }

    /// <summary>Returns an empty builder, which must not be used after <see cref="Build"/>.</summary>
    /// <param name="maxRows">An upper bound on the number of rows, if one is known.</param>
    /// <param name="maxDataBytes">An upper bound on the size of their keys and values, if one is known.</param>
    public static RowBlockBuilder Create(int maxRows = 0, long maxDataBytes = 0)
    {
        var builder = _reusable ?? new RowBlockBuilder();
        _reusable = null;
        if (maxDataBytes > MaxReusedBytes)
        {
            // Growing by doubling would allocate up to four times the size.
            builder._bytes.GetSpan((int)maxDataBytes + ((maxRows + 1) * (RowBlock.HeaderBytes + sizeof(int))));
        }

        return builder;
    }

    public void Add(in StateRow row) => Add(default, row);

    /// <summary>Adds a write to an element of a collection.</summary>
    /// <param name="prefix">The marker and the ID of the element's collection.</param>
    /// <param name="isCreated">Whether the row is known not to have existed before.</param>
    public void AddElement(ReadOnlySpan<byte> prefix, in Row row, bool isCreated)
    {
        CreatedElements |= isCreated && _elementCount < 8 * sizeof(ulong) ? 1UL << _elementCount : 0;
        _elementCount++;
        Add(prefix, row.IsDeleted ? StateRow.Deletion(row.Key) : new StateRow(row.Key, 0, row.Value, row.ExpiresAtMs));
    }

    public ByteString Build()
    {
        _endOffsets.Add(Count); // The row count follows the offsets.
        foreach (var number in _endOffsets)
        {
            BinaryPrimitives.WriteInt32LittleEndian(_bytes.GetSpan(sizeof(int)), number);
            _bytes.Advance(sizeof(int));
        }

        if (_bytes.Capacity > MaxReusedBytes)
        {
            return UnsafeByteOperations.UnsafeWrap(_bytes.WrittenMemory);
        }

        var block = ByteString.CopyFrom(_bytes.WrittenSpan);
        _bytes.ResetWrittenCount();
        _endOffsets.Clear();
        (_elementCount, CreatedElements) = (0, 0);
        _reusable = this;
        return block;
    }

    private void Add(ReadOnlySpan<byte> prefix, in StateRow row)
    {
        var keyLength = prefix.Length + row.Key.Length;
        var length = RowBlock.HeaderBytes + keyLength + row.Value.Length;
        var destination = _bytes.GetSpan(length);
        BinaryPrimitives.WriteInt32LittleEndian(destination, keyLength);
        BinaryPrimitives.WriteInt64LittleEndian(destination[sizeof(int)..], row.ExpiresAtMs);
        destination[RowBlock.HeaderBytes - 1] = (byte)row.Type;
        prefix.CopyTo(destination[RowBlock.HeaderBytes..]);
        row.Key.Span.CopyTo(destination[(RowBlock.HeaderBytes + prefix.Length)..]);
        row.Value.Span.CopyTo(destination[(RowBlock.HeaderBytes + keyLength)..]);
        _bytes.Advance(length);
        _endOffsets.Add(_bytes.WrittenCount);
    }
}
