namespace KvStore.Storage;

/// <summary>The state at an index with all that stands with it, in parts: for a follower, or for a file.</summary>
/// <param name="head">What the first part says beside its rows.</param>
internal sealed class SnapshotReader(StateView view, SnapshotPart head, IEnumerable<IdempotencyRow> idempotency, int partBytes)
    : IDisposable
{
    private const int BlockBytes = 64 << 10;

    private readonly IEnumerator<IdempotencyRow> _idempotency = idempotency.GetEnumerator();
    private readonly IEnumerator<SnapshotRow> _rows = view.AllRows().Select(RowOf).GetEnumerator();
    private readonly ArrayBufferWriter<byte> _block = new();
    private byte[]? _nextKey = [];
    private int _number;

    /// <summary>
    /// The engine's rows, if the view has no others and its reader takes them as they are: neither makes an object of each.
    /// </summary>
    public IStorageView? Stored { get; init; }

    /// <summary>Takes the next key, or value, off one of a part's <see cref="SnapshotPart.Stored"/>.</summary>
    public static ReadOnlySpan<byte> TakeFrom(ref ReadOnlySpan<byte> block)
    {
        var bytes = block.Slice(sizeof(int), BinaryPrimitives.ReadInt32LittleEndian(block));
        block = block[(sizeof(int) + bytes.Length)..];
        return bytes;
    }

    /// <summary>Reads the next part, which there must be; any one thread.</summary>
    public SnapshotPart Read()
    {
        var part = _number == 0 ? head : new SnapshotPart();
        (part.Index, part.Number) = (view.Index, _number++);
        var bytes = 0;
        for (; bytes < partBytes && _idempotency.MoveNext(); bytes += _idempotency.Current.CalculateSize())
        {
            part.Idempotency.Add(_idempotency.Current);
        }

        while (bytes < partBytes && !part.IsLast)
        {
            bytes += Stored is null ? AddRow(part) : AddBlock(part, Stored);
        }

        return part;
    }

    public void Dispose()
    {
        _idempotency.Dispose();
        _rows.Dispose();
        view.Dispose();
    }

    private int AddRow(SnapshotPart part)
    {
        part.IsLast = !_rows.MoveNext();
        if (part.IsLast)
        {
            return 0;
        }

        part.Rows.Add(_rows.Current);
        return _rows.Current.CalculateSize();
    }

    private int AddBlock(SnapshotPart part, IStorageView stored)
    {
        _block.ResetWrittenCount();
        _nextKey = stored.Visit(_nextKey, (key, value) =>
        {
            Write(key);
            Write(value);
            return _block.WrittenCount < Math.Min(partBytes, BlockBytes);
        });
        part.Stored.Add(ByteString.CopyFrom(_block.WrittenSpan));
        part.IsLast = _nextKey is null;
        return _block.WrittenCount;
    }

    private void Write(ReadOnlySpan<byte> bytes)
    {
        var room = _block.GetSpan(sizeof(int) + bytes.Length);
        BinaryPrimitives.WriteInt32LittleEndian(room, bytes.Length);
        bytes.CopyTo(room[sizeof(int)..]);
        _block.Advance(sizeof(int) + bytes.Length);
    }

    private static SnapshotRow RowOf(StateRow row) => new()
    {
        Key = UnsafeByteOperations.UnsafeWrap(row.Key),
        Version = row.Version,
        Value = UnsafeByteOperations.UnsafeWrap(row.Value),
        ExpiresAtMs = row.ExpiresAtMs,
        Kind = row.Kind,
    };
}
