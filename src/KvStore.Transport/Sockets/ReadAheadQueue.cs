namespace KvStore.Transport;

/// <summary>Input that has been received while its reader was not reading. Not thread-safe.</summary>
internal sealed class ReadAheadQueue(MemoryAccount account)
{
    private const int ChunkOverheadBytes = 32;
    private const int GuaranteedShare = 16; // Of the memory budget.

    private readonly Queue<byte[]> _chunks = new();
    private MemoryCharge _charge = new(account, MemoryUse.ReadAhead);
    private long _heldBytes;
    private int _firstChunkOffset;

    public bool IsEmpty => _chunks.Count == 0;

    /// <summary>
    /// Whether more may be added: a small share of the budget, and more while a quarter of it is free. One client's
    /// input alone never makes memory scarce, which also leaves room for the replies to it.
    /// </summary>
    public bool HasRoom
    {
        get
        {
            var limitBytes = account.Budget.LimitBytes;
            var shareBytes = limitBytes / GuaranteedShare;
            return _heldBytes < shareBytes
                || (_heldBytes < (limitBytes / 2) - shareBytes && account.Budget.UsedBytes < limitBytes / 4 * 3);
        }
    }

    public void Add(ReadOnlySpan<byte> bytes)
    {
        _chunks.Enqueue(bytes.ToArray());
        _heldBytes += ChunkOverheadBytes + bytes.Length;
        _charge.Set(_heldBytes);
    }

    /// <summary>Moves the oldest bytes to a buffer, and returns their number.</summary>
    public int Take(Span<byte> buffer)
    {
        var chunk = _chunks.Peek();
        var count = Math.Min(buffer.Length, chunk.Length - _firstChunkOffset);
        chunk.AsSpan(_firstChunkOffset, count).CopyTo(buffer);
        _firstChunkOffset += count;
        if (_firstChunkOffset == chunk.Length)
        {
            _chunks.Dequeue();
            _firstChunkOffset = 0;
            _heldBytes -= ChunkOverheadBytes + chunk.Length;
            _charge.Set(_heldBytes);
        }

        return count;
    }
}
