namespace KvStore.Storage;

/// <summary>
/// Splits a point-in-time view and its idempotency keys into snapshot chunks, for another node or for a backup file.
/// The reader owns the view. Any thread may use the reader, but only one at a time.
/// </summary>
/// <param name="firstChunk">The first chunk, with any header fields already set.</param>
/// <param name="chunkBytes">The size at which a chunk is complete. The last row or block may exceed it.</param>
public sealed class SnapshotReader(
    StateView view, SnapshotChunk firstChunk, IEnumerable<IdempotencyRow> idempotency, int chunkBytes) : IDisposable
{
    private const int RawBlockBytes = 64 << 10;

    private readonly IEnumerator<IdempotencyRow> _idempotency = idempotency.GetEnumerator();
    private readonly IEnumerator<StateRow> _rows = view.AllRows().GetEnumerator();
    private ArrayBufferWriter<byte> _rawBlock = new();
    private ReadOnlyMemory<byte> _unsentFragments; // The rest of a large block.
    private int _fragmentedBlockBytes;
    private byte[]? _nextRawKey = [ExpiryIndexRow.Marker + 1]; // The receiver derives the expiry index.
    private bool _hasMoreRows = true;
    private int _nextChunkNumber;

    /// <summary>
    /// The engine rows to copy verbatim into <see cref="SnapshotChunk.RawBlocks"/>, which spares both sides an object
    /// per row. Set it only if the view has no unapplied entries.
    /// </summary>
    internal IStorageView? RawRows { get; init; }

    /// <summary>The size above which a raw block is spread over several chunks.</summary>
    internal int MaxRawBlockBytes { get; init; } = int.MaxValue;

    /// <summary>The time of a backup, in Unix milliseconds. Read it before the first chunk.</summary>
    public long UnixTimeMs => view.Catalog.Clock.ToUnixAsOfThenMs(firstChunk.TimeMs);

    private bool BlockHasRoom => _rawBlock.WrittenCount < Math.Min(chunkBytes, RawBlockBytes);

    /// <summary>Reads the next key or value from a raw block and advances the block past it.</summary>
    internal static ReadOnlyMemory<byte> ReadLengthPrefixed(ref ReadOnlyMemory<byte> block)
    {
        var bytes = block.Slice(sizeof(int), BinaryPrimitives.ReadInt32LittleEndian(block.Span));
        block = block[(sizeof(int) + bytes.Length)..];
        return bytes;
    }

    /// <summary>Reads the next chunk. Must not be called after it has returned the last one.</summary>
    public SnapshotChunk ReadChunk()
    {
        Invariant.Check(
            _hasMoreRows || !_unsentFragments.IsEmpty,
            $"Convergence: chunk {_nextChunkNumber} of the snapshot at {view.Index} follows its last one.");
        var chunk = _nextChunkNumber == 0 ? firstChunk : new SnapshotChunk();
        chunk.Index = view.Index;
        chunk.Number = _nextChunkNumber++;

        var bytes = 0;
        while (bytes < chunkBytes && _idempotency.MoveNext())
        {
            chunk.Idempotency.Add(_idempotency.Current);
            bytes += _idempotency.Current.CalculateSize();
        }

        while (bytes < chunkBytes && !chunk.IsLast && _unsentFragments.IsEmpty)
        {
            bytes += AddBlock(chunk);
        }

        if (!_unsentFragments.IsEmpty)
        {
            AddFragment(chunk);
        }

        return chunk;
    }

    /// <summary>Releases the point-in-time view.</summary>
    public void Dispose()
    {
        _idempotency.Dispose();
        _rows.Dispose();
        view.Dispose();
    }

    /// <returns>The number of bytes added.</returns>
    private int AddBlock(SnapshotChunk chunk)
    {
        _rawBlock.ResetWrittenCount();
        _hasMoreRows = RawRows is null ? EncodeRows() : CopyRows(RawRows);
        if (_rawBlock.WrittenCount > MaxRawBlockBytes)
        {
            _unsentFragments = _rawBlock.WrittenMemory;
            _fragmentedBlockBytes = _rawBlock.WrittenCount;
            _rawBlock = new ArrayBufferWriter<byte>();
            return 0;
        }

        chunk.RawBlocks.Add(ByteString.CopyFrom(_rawBlock.WrittenSpan));
        chunk.IsLast = !_hasMoreRows;
        return _rawBlock.WrittenCount;
    }

    /// <returns>Whether more rows may follow.</returns>
    private bool CopyRows(IStorageView rawRows)
    {
        _nextRawKey = rawRows.Visit(_nextRawKey, (key, value) =>
        {
            WriteLengthPrefixed(key);
            WriteLengthPrefixed(value);
            return BlockHasRoom;
        });
        return _nextRawKey is not null;
    }

    /// <returns>Whether more rows may follow.</returns>
    private bool EncodeRows()
    {
        while (BlockHasRoom && _rows.MoveNext())
        {
            WriteLengthPrefixed(_rows.Current.Key.Span);
            WriteLength(StateRow.HeaderBytes + _rows.Current.Value.Length);
            _rows.Current.Encode(_rawBlock);
        }

        return !BlockHasRoom;
    }

    private void AddFragment(SnapshotChunk chunk)
    {
        var length = Math.Min(chunkBytes, _unsentFragments.Length);
        chunk.BlockFragment = UnsafeByteOperations.UnsafeWrap(_unsentFragments[..length]);
        chunk.FragmentedBlockBytes = _fragmentedBlockBytes;
        _unsentFragments = length < _unsentFragments.Length ? _unsentFragments[length..] : default;
        chunk.IsLast = _unsentFragments.IsEmpty && !_hasMoreRows;
    }

    private void WriteLengthPrefixed(ReadOnlySpan<byte> bytes)
    {
        WriteLength(bytes.Length);
        _rawBlock.Write(bytes);
    }

    // Reserves room for the bytes as well, so that a large value grows the buffer only once.
    private void WriteLength(int length)
    {
        BinaryPrimitives.WriteInt32LittleEndian(_rawBlock.GetSpan(sizeof(int) + length), length);
        _rawBlock.Advance(sizeof(int));
    }
}
