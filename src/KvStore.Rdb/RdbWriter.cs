using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>Writes the primitives of the RDB format, and values through their <see cref="RdbForm"/>.</summary>
/// <param name="format">It must hold the values.</param>
/// <param name="sink">Receives the output in pieces, so that it need not fit into memory; null to keep all.</param>
internal sealed class RdbWriter(RdbFormat format, Action<ReadOnlySpan<byte>>? sink = null)
{
    private const int PieceBytes = 60 << 10; // A copy of a piece stays off the large object heap.

    private readonly ArrayBufferWriter<byte> _buffer = new();

    /// <summary>The output that no sink has received.</summary>
    public ReadOnlySpan<byte> Buffered => _buffer.WrittenSpan;

    /// <summary>Returns the <see cref="RdbType"/> in which a value is written.</summary>
    public byte GetEncoding(ValueSource value) => value.Form.GetEncoding(value, format);

    /// <param name="type">The result of <see cref="GetEncoding"/>, which is not written.</param>
    /// <returns>False if the output is invalid, because the value does not have as many elements as it says.</returns>
    public bool TryWriteValue(byte type, ValueSource value) => value.Form.Write(this, type, value) == value.Count;

    /// <param name="sources">The source code of function libraries.</param>
    public void WriteLibraries(IEnumerable<ReadOnlyMemory<byte>> sources)
    {
        foreach (var source in sources)
        {
            WriteByte(RdbOpcode.FunctionLibrary);
            WriteString(source.Span);
        }
    }

    public void WriteByte(byte value) => Write([value]);

    public void WriteLength(long length) => WriteLength((ulong)length);

    public void WriteString(ReadOnlySpan<byte> text)
    {
        WriteLength(text.Length);
        Write(text);
    }

    /// <summary>Writes eight bytes in little-endian order, as a time or a checksum.</summary>
    public void WriteInt64(long number)
    {
        Span<byte> bytes = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(bytes, number);
        Write(bytes);
    }

    public void Write(ReadOnlySpan<byte> bytes)
    {
        while (sink is not null && _buffer.WrittenCount + bytes.Length >= PieceBytes)
        {
            var room = PieceBytes - _buffer.WrittenCount;
            _buffer.WriteWithSpareRoom(bytes[..room]);
            bytes = bytes[room..];
            Flush();
        }

        _buffer.WriteWithSpareRoom(bytes);
    }

    /// <summary>Passes what is <see cref="Buffered"/> to the sink.</summary>
    public void Flush()
    {
        sink!(Buffered);
        _buffer.ResetWrittenCount();
    }

    // The first two bits tell whether the length has 6 or 14 bits. Otherwise 32 or 64 bits follow the first byte.
    public void WriteLength(ulong length)
    {
        Span<byte> bytes = stackalloc byte[1 + sizeof(ulong)];
        BinaryPrimitives.WriteUInt64BigEndian(bytes[1..], length);
        var (byteCount, marker) = length switch
        {
            < 1 << 6 => (1, 0x00),
            < 1 << 14 => (2, 0x40),
            <= uint.MaxValue => (1 + sizeof(uint), 0x80),
            _ => (1 + sizeof(ulong), 0x81),
        };
        bytes[^byteCount] |= (byte)marker;
        Write(bytes[^byteCount..]);
    }

    public void WriteId(StreamId id)
    {
        WriteLength(id.Ms);
        WriteLength(id.Sequence);
    }
}
