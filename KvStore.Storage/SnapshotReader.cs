namespace KvStore.Storage;

/// <summary>The state at an index with all that stands with it, in parts: for a follower, or for a file.</summary>
/// <param name="head">What the first part says beside its rows.</param>
internal sealed class SnapshotReader(
    StateView view, SnapshotChunk head, IEnumerable<IdempotencyRow> idempotency, int chunkBytes)
    : IDisposable
{
    private const int BlockBytes = 64 << 10;

    private readonly IEnumerator<IdempotencyRow> _idempotency = idempotency.GetEnumerator();
    private readonly IEnumerator<SnapshotRow> _rows = view.AllRows().Select(RowOf).GetEnumerator();
    private readonly ArrayBufferWriter<byte> _block = new();
    private byte[]? _nextKey = [];
    private int _number;

    /// <summary>
    /// The engine's rows, if the view has no others and its reader takes them as they are: neither makes an object of
    /// each.
    /// </summary>
    public IStorageView? RawRows { get; init; }

    /// <summary>Takes the next key, or value, off one of a part's <see cref="SnapshotChunk.RawBlocks"/>.</summary>
    public static ReadOnlySpan<byte> ReadLengthPrefixed(ref ReadOnlySpan<byte> block)
    {
        var bytes = block.Slice(sizeof(int), BinaryPrimitives.ReadInt32LittleEndian(block));
        block = block[(sizeof(int) + bytes.Length)..];
        return bytes;
    }

    /// <summary>Reads the next part, which there must be; any one thread.</summary>
    public SnapshotChunk ReadChunk()
    {
        var chunk = _number == 0 ? head : new SnapshotChunk();
        chunk.Index = view.Index;
        chunk.Number = _number++;
        var bytes = 0;
        for (; bytes < chunkBytes && _idempotency.MoveNext(); bytes += _idempotency.Current.CalculateSize())
        {
            chunk.Idempotency.Add(_idempotency.Current);
        }

        while (bytes < chunkBytes && !chunk.IsLast)
        {
            bytes += RawRows is null ? AddRow(chunk) : AddBlock(chunk, RawRows);
        }

        return chunk;
    }

    public void Dispose()
    {
        _idempotency.Dispose();
        _rows.Dispose();
        view.Dispose();
    }

    private int AddRow(SnapshotChunk chunk)
    {
        chunk.IsLast = !_rows.MoveNext();
        if (chunk.IsLast)
        {
            return 0;
        }

        chunk.Rows.Add(_rows.Current);
        return _rows.Current.CalculateSize();
    }

    private int AddBlock(SnapshotChunk chunk, IStorageView stored)
    {
        _block.ResetWrittenCount();
        _nextKey = stored.Visit(_nextKey, (key, value) =>
        {
            Write(key);
            Write(value);
            return _block.WrittenCount < Math.Min(chunkBytes, BlockBytes);
        });
        chunk.RawBlocks.Add(ByteString.CopyFrom(_block.WrittenSpan));
        chunk.IsLast = _nextKey is null;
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
        Index = row.Index,
        Value = UnsafeByteOperations.UnsafeWrap(row.Value),
        ExpiresAtMs = row.ExpiresAtMs,
        Type = row.Type,
    };
}
