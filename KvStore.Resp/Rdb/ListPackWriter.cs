namespace KvStore.Resp.Rdb;

/// <summary>Writes what <see cref="CompactEncodings.ReadListPack"/> reads.</summary>
internal sealed class ListPackWriter
{
    private const int HeadBytes = sizeof(int) + sizeof(ushort);

    private readonly ArrayBufferWriter<byte> _elements = new();
    private int _count;

    public void Add(long number)
    {
        if (number is >= 0 and < 0x80)
        {
            Add([(byte)number], []);
            return;
        }

        Span<byte> bytes = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(bytes, number);
        Add([0xF4], bytes);
    }

    public void Add(ReadOnlySpan<byte> text)
    {
        Span<byte> head = [0xF0, 0, 0, 0, 0];
        BinaryPrimitives.WriteInt32LittleEndian(head[1..], text.Length);
        Add(text.Length < 0x40 ? [(byte)(0x80 | text.Length)] : head, text);
    }

    public byte[] ToBytes()
    {
        var bytes = new byte[HeadBytes + _elements.WrittenCount + 1];
        BinaryPrimitives.WriteInt32LittleEndian(bytes, bytes.Length);
        BinaryPrimitives.WriteUInt16LittleEndian(bytes.AsSpan(sizeof(int)), (ushort)Math.Min(_count, ushort.MaxValue));
        _elements.WrittenSpan.CopyTo(bytes.AsSpan(HeadBytes));
        bytes[^1] = 0xFF;
        return bytes;
    }

    // Behind each element stands how long it is, in 7 bits of each byte, for those who come from behind: all but the
    // first go on.
    private void Add(ReadOnlySpan<byte> head, ReadOnlySpan<byte> body)
    {
        _count++;
        _elements.Write(head);
        _elements.Write(body);
        var length = head.Length + body.Length;
        for (var left = CompactEncodings.GetBacklenSize(length) - 1; left >= 0; left--)
        {
            var isFirst = left == CompactEncodings.GetBacklenSize(length) - 1;
            _elements.Write([(byte)(((length >> (7 * left)) & 0x7F) | (isFirst ? 0 : 0x80))]);
        }
    }
}
