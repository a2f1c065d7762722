using KvStore.Resp;

namespace KvStore.Node.ExactlyOnce;

/// <summary>
/// The RESP of a write's large reply, for the log. The executing thread encodes it, so that a very large one does not
/// hold the replication loop up. It refers to the largest values instead of copying them.
/// </summary>
internal sealed class EncodedReply : IBufferWriter<byte>, ISharingWriter
{
    private const int BufferBytes = 32 << 10;

    private readonly List<ReadOnlyMemory<byte>> _segments = [];
    private Memory<byte> _free; // The rest of the buffer for short items.
    private Memory<byte> _reserved;

    public EncodedReply(in Reply reply, bool isResp3) => reply.WriteTo(this, isResp3);

    public int Length { get; private set; }

    /// <summary>The memory that the encoding takes beyond that of the reply.</summary>
    public long CopiedBytes { get; private set; }

    /// <summary>Fills a buffer with the bytes from an offset on.</summary>
    public void CopyTo(int offset, Span<byte> destination)
    {
        foreach (var segment in _segments)
        {
            var source = segment.Span[Math.Min(offset, segment.Length)..];
            var count = Math.Min(source.Length, destination.Length);
            source[..count].CopyTo(destination);
            destination = destination[count..];
            offset = Math.Max(offset - segment.Length, 0);
        }
    }

    Memory<byte> IBufferWriter<byte>.GetMemory(int sizeHint) => Reserve(sizeHint);

    Span<byte> IBufferWriter<byte>.GetSpan(int sizeHint) => Reserve(sizeHint).Span;

    void IBufferWriter<byte>.Advance(int count)
    {
        Add(_reserved[..count]);
        if (_reserved.Equals(_free))
        {
            _free = _free[count..];
        }
    }

    void ISharingWriter.WriteShared(ReadOnlyMemory<byte> bytes) => Add(bytes);

    // A long value gets a buffer of its own, so that little of any buffer stays unused.
    private Memory<byte> Reserve(int bytes)
    {
        var fits = _free.Length >= Math.Max(bytes, 1);
        if (!fits && bytes > BufferBytes / 8)
        {
            return _reserved = Allocate(bytes);
        }

        if (!fits)
        {
            _free = Allocate(BufferBytes);
        }

        return _reserved = _free;
    }

    private byte[] Allocate(int bytes)
    {
        CopiedBytes += bytes;
        return GC.AllocateUninitializedArray<byte>(bytes);
    }

    private void Add(ReadOnlyMemory<byte> segment)
    {
        _segments.Add(segment);
        Length = checked(Length + segment.Length);
    }
}
