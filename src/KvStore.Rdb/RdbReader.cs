using System.IO.Hashing;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>
/// Reads the primitives of the RDB format (lengths, strings and numbers) from memory or from a stream. Buffers are
/// never reused, so returned memory stays valid indefinitely.
/// </summary>
/// <param name="input">Input that is in memory.</param>
/// <param name="maxBytes">The budget for <see cref="ChargeBytes"/>, which guards against compression bombs.</param>
public sealed class RdbReader(ReadOnlyMemory<byte> input, long maxBytes = long.MaxValue)
{
    /// <summary>The approximate cost of an element in memory and in the log, in addition to its bytes.</summary>
    internal const int ElementOverheadBytes = 24;

    private const int MaxStringBytes = 512 << 20; // Redis's own limit.
    private const int MinBufferBytes = 64 << 10;
    private const long MaxGrowthFactor = 16;
    private const int BytesPerStep = 512;
    private const int NotCapturing = -1;

    private readonly long _maxBytes = maxBytes;
    private readonly Func<Span<byte>, int, int>? _readAtLeast; // Null if all input is in memory.
    private byte[] _buffer = []; // Backs _data when reading from a stream.
    private ReadOnlyMemory<byte> _data = input; // What is in memory. The three offsets below are relative to it.
    private int _offset;
    private int _checksumOffset;
    private int _captureOffset = NotCapturing;
    private long _discardedBytes; // The input before _data.
    private long _chargedBytes;
    private Crc64? _checksum;

    /// <summary>Creates a reader that blocks on a stream, which the caller disposes.</summary>
    public RdbReader(Stream stream)
        : this(ReadOnlyMemory<byte>.Empty) => _readAtLeast = (buffer, minBytes) => stream.ReadAtLeast(buffer, minBytes);

    /// <summary>Creates a reader that blocks on a function which works like <see cref="Stream.ReadAtLeast"/>.</summary>
    public RdbReader(Func<Span<byte>, int, int> readAtLeast)
        : this(ReadOnlyMemory<byte>.Empty) => _readAtLeast = readAtLeast;

    /// <summary>The transaction that is charged for the parsing as it proceeds, or null.</summary>
    internal Transaction? Transaction { get; init; }

    /// <summary>The number of bytes consumed so far.</summary>
    public long Position => _discardedBytes + _offset;

    /// <summary>Whether at least one byte can be read without blocking on the stream.</summary>
    public bool HasBufferedData => _offset < _data.Length;

    /// <summary>Formats an integer as decimal text, which is how Redis presents integer-encoded strings.</summary>
    public static ReadOnlyMemory<byte> FormatInteger(long number)
    {
        Span<byte> text = stackalloc byte[20];
        number.TryFormat(text, out var length, provider: CultureInfo.InvariantCulture);
        return text[..length].ToArray();
    }

    /// <summary>Starts a CRC-64 over everything that is read from now on.</summary>
    internal void BeginChecksum()
    {
        _checksum = new Crc64(RdbPayload.Checksum);
        _checksumOffset = _offset;
    }

    /// <summary>Returns the CRC-64 of the bytes read since <see cref="BeginChecksum"/>.</summary>
    internal ulong GetChecksum()
    {
        UpdateChecksum();
        return _checksum?.GetCurrentHashAsUInt64() ?? 0;
    }

    /// <summary>Starts retaining the raw bytes that are read, for <see cref="EndCapture"/>.</summary>
    internal void BeginCapture() => _captureOffset = _offset;

    /// <summary>Returns the bytes read since <see cref="BeginCapture"/>, or null if they exceed the limit.</summary>
    internal ReadOnlyMemory<byte>? EndCapture(int maxBytes)
    {
        var start = _captureOffset;
        _captureOffset = NotCapturing;
        if (start == NotCapturing || _offset - start > maxBytes)
        {
            return null;
        }

        return _data[start.._offset];
    }

    /// <summary>Counts memory that parsing allocates against the reader's budget.</summary>
    /// <exception cref="RdbException">The budget is exceeded.</exception>
    internal void ChargeBytes(long bytes)
    {
        _chargedBytes += bytes;
        if (_chargedBytes > _maxBytes)
        {
            throw new RdbException(
                CommandException.DescribeLimit("The value is too large", _chargedBytes, _maxBytes, "bytes or more"));
        }

        if (Transaction is { } txn)
        {
            txn.Budget.Steps += 1 + (bytes / BytesPerStep);
        }
    }

    /// <summary>Reads one byte, and fails like <see cref="Read"/>.</summary>
    public byte ReadByte() => Read(1).Span[0];

    /// <summary>Reads exactly <paramref name="count"/> bytes.</summary>
    /// <exception cref="RdbException">The in-memory input is too short.</exception>
    /// <exception cref="EndOfStreamException">The stream is too short.</exception>
    public ReadOnlyMemory<byte> Read(long count)
    {
        if (count > _data.Length - _offset)
        {
            Fill(count);
        }

        var start = _offset;
        _offset += (int)count;
        return _data[start.._offset];
    }

    /// <summary>Reads a signed little-endian integer of 1 to 8 bytes.</summary>
    internal long ReadInteger(int byteCount)
    {
        // Reversing puts the number into the highest bytes, from where the shift extends its sign.
        var number = (long)BinaryPrimitives.ReverseEndianness(ReadBigEndian(byteCount));
        return number >> (8 * (sizeof(long) - byteCount));
    }

    /// <summary>Reads an unsigned big-endian integer of 1 to 8 bytes.</summary>
    internal ulong ReadBigEndian(int byteCount)
    {
        var number = 0UL;
        foreach (var next in Read(byteCount).Span)
        {
            number = (number << 8) | next;
        }

        return number;
    }

    /// <summary>Reads an unsigned integer in RDB's variable-size length encoding.</summary>
    internal ulong ReadLength()
    {
        var length = ReadLength(out var isSpecialEncoding);
        RdbException.ThrowIf(isSpecialEncoding);
        return length;
    }

    /// <summary>Reads a raw, integer-encoded or LZF-compressed string.</summary>
    internal ReadOnlyMemory<byte> ReadString()
    {
        var length = ReadLength(out var isSpecialEncoding);
        if (!isSpecialEncoding)
        {
            RdbException.ThrowIf(length > MaxStringBytes);
            return Read((long)length);
        }

        return length switch
        {
            0 => FormatInteger(ReadInteger(1)),
            1 => FormatInteger(ReadInteger(2)),
            2 => FormatInteger(ReadInteger(4)),
            3 => ReadCompressedString(),
            _ => throw new RdbException(),
        };
    }

    /// <summary>Lazily reads strings as <see cref="ReadElements"/> does.</summary>
    internal IEnumerable<ReadOnlyMemory<byte>> ReadStrings(ulong? count = null) =>
        ReadElements(static reader => reader.ReadString(), count);

    /// <summary>Lazily reads elements, and charges each.</summary>
    /// <param name="count">Their number; null if that precedes them in the input.</param>
    internal IEnumerable<T> ReadElements<T>(Func<RdbReader, T> readElement, ulong? count = null)
    {
        for (var remaining = count ?? ReadLength(); remaining > 0; remaining--)
        {
            ChargeBytes(ElementOverheadBytes);
            yield return readElement(this);
        }
    }

    /// <summary>Reads a line without its terminator, for the RESP that surrounds RDB data in replication.</summary>
    public string ReadLine()
    {
        var line = new StringBuilder();
        for (var next = ReadByte(); next != '\n'; next = ReadByte())
        {
            line.Append((char)next);
        }

        return line.ToString().TrimEnd('\r');
    }

    // The top two bits select a 6-bit length (00), a 14-bit length (01), a 32- or 64-bit length (10), or a special
    // string encoding whose number is in the remaining bits (11).
    private ulong ReadLength(out bool isSpecialEncoding)
    {
        var first = ReadByte();
        isSpecialEncoding = first >> 6 == 3;
        return first switch
        {
            < 0x40 or >= 0xC0 => first & 0x3FU,
            < 0x80 => ((first & 0x3FU) << 8) | ReadByte(),
            0x80 => ReadBigEndian(4),
            0x81 => ReadBigEndian(8),
            _ => throw new RdbException(),
        };
    }

    private byte[] ReadCompressedString()
    {
        var compressedLength = ReadLength();
        var length = ReadLength();
        RdbException.ThrowIf(compressedLength > MaxStringBytes || length > MaxStringBytes);
        ChargeBytes((long)length);
        return Lzf.Decompress(Read((long)compressedLength).Span, (int)length);
    }

    private void UpdateChecksum()
    {
        _checksum?.Append(_data.Span[_checksumOffset.._offset]);
        _checksumOffset = _offset;
    }

    // Reads from the stream until at least count unconsumed bytes are in memory.
    private void Fill(long count)
    {
        RdbException.ThrowIf(_readAtLeast is null || count > MaxStringBytes);
        for (var available = _data.Length - _offset; available < count; available = _data.Length - _offset)
        {
            // A length can be corrupt, so the buffer grows only in proportion to the data that has arrived.
            var missingBytes = (int)Math.Min(count - available, MaxGrowthFactor * Math.Max(MinBufferBytes, available));
            if (missingBytes > _buffer.Length - _data.Length)
            {
                SwitchToNewBuffer(missingBytes);
            }

            var bytesRead = _readAtLeast!(_buffer.AsSpan(_data.Length), missingBytes);
            _data = _buffer.AsMemory(0, _data.Length + bytesRead);
        }
    }

    // Callers may still hold slices of the old buffer, so it is abandoned rather than compacted. The unconsumed bytes
    // are carried over, and so is a capture in progress unless it has grown too large.
    private void SwitchToNewBuffer(int missingBytes)
    {
        UpdateChecksum();
        var keepsCapture = _captureOffset != NotCapturing && _offset - _captureOffset <= MaxStringBytes;
        var start = keepsCapture ? _captureOffset : _offset;
        var retained = _data[start..];

        // Doubling the captured size keeps the copying linear in the size of a large value.
        _buffer = new byte[Math.Max(MinBufferBytes, Math.Max(retained.Length + missingBytes, 2 * (_offset - start)))];
        retained.CopyTo(_buffer);
        _data = _buffer.AsMemory(0, retained.Length);
        _discardedBytes += start;
        _offset -= start;
        _checksumOffset -= start;
        _captureOffset = keepsCapture ? 0 : NotCapturing;
    }
}
