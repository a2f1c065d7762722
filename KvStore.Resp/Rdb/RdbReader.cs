using System.IO.Hashing;

namespace KvStore.Resp.Rdb;

/// <summary>
/// Reads what all formats of Redis consist of: lengths, strings and numbers. What it returns is good for ever.
/// </summary>
internal sealed class RdbReader
{
    /// <summary>What an element counts for beside its bytes: about what it takes of memory, and in the log.</summary>
    public const int ElementOverheadBytes = 24;

    private const int StringBytesMax = 512 << 20; // Redis has none that are longer.
    private const int ChunkBytes = 64 << 10;

    private readonly Stream? _stream;
    private ReadOnlyMemory<byte> _bytes;
    private byte[] _buffer = []; // They stand at its beginning, if they come from a stream.
    private int _at;
    private Crc64? _checksum;
    private int _summed; // Up to here they are in the checksum.
    private int _keptFrom = -1;
    private long _passed; // What is not in memory any more.
    private long _bytesLeft;

    /// <param name="maxBytes">How much it may come to, however well it is packed (BOUNDED).</param>
    public RdbReader(ReadOnlyMemory<byte> bytes, long maxBytes = long.MaxValue)
    {
        _bytes = bytes;
        _bytesLeft = maxBytes;
    }

    public RdbReader(Stream stream)
    {
        _stream = stream;
        _bytesLeft = long.MaxValue;
    }

    /// <summary>Begins a checksum of what is read from now on.</summary>
    public void BeginChecksum()
    {
        _checksum = new Crc64(RdbPayload.Checksum);
        _summed = _at;
    }

    /// <summary>The checksum up to here.</summary>
    public ulong GetChecksum()
    {
        _checksum?.Append(_bytes.Span[_summed.._at]);
        _summed = _at;
        return _checksum?.GetCurrentHashAsUInt64() ?? 0;
    }

    /// <summary>Keeps what is read from now on as it stands there, for <see cref="EndCapture"/>.</summary>
    public void BeginCapture() => _keptFrom = _at;

    /// <summary>What was read since <see cref="BeginCapture"/>; null when that was more than so much.</summary>
    public ReadOnlyMemory<byte>? EndCapture(int maxBytes)
    {
        var kept = _keptFrom >= 0 && _at - _keptFrom <= maxBytes ? _bytes[_keptFrom.._at] : (ReadOnlyMemory<byte>?)null;
        _keptFrom = -1;
        return kept;
    }

    /// <summary>Counts what is made of the input.</summary>
    /// <exception cref="RdbException">It is too much.</exception>
    public void ChargeBytes(long bytes)
    {
        _bytesLeft -= bytes;
        RdbException.ThrowIf(_bytesLeft < 0, "The value is too large");
    }

    /// <summary>How many bytes were read.</summary>
    public long Position => _passed + _at;

    /// <summary>Whether there is more without a wait.</summary>
    public bool HasBufferedData => _at < _bytes.Length;

    public byte ReadByte() => Read(1).Span[0];

    public ReadOnlyMemory<byte> Read(long count)
    {
        if (count > _bytes.Length - _at)
        {
            Fill(count);
        }

        _at += (int)count;
        return _bytes[(_at - (int)count).._at];
    }

    /// <summary>A whole number of 1 to 8 bytes, the least significant first.</summary>
    public long ReadInteger(int bytes)
    {
        var all = Read(bytes).Span;
        var number = 0UL;
        for (var i = 0; i < bytes; i++)
        {
            number |= (ulong)all[i] << (8 * i);
        }

        var unused = 64 - (8 * bytes);
        return (long)(number << unused) >> unused;
    }

    /// <summary>A whole number without a sign, the most significant byte first.</summary>
    public ulong ReadBigEndian(int bytes)
    {
        var number = 0UL;
        foreach (var part in Read(bytes).Span)
        {
            number = (number << 8) | part;
        }

        return number;
    }

    public double ReadDouble() => BitConverter.Int64BitsToDouble(ReadInteger(sizeof(double)));

    public ulong ReadLength()
    {
        var length = ReadLength(out var isCode);
        RdbException.ThrowIf(isCode);
        return length;
    }

    /// <summary>A string, however it is packed.</summary>
    public ReadOnlyMemory<byte> ReadString()
    {
        var length = ReadLength(out var isCode);
        if (!isCode)
        {
            RdbException.ThrowIf(length > StringBytesMax);
            return Read((long)length);
        }

        return length switch
        {
            0 => FormatInteger(ReadInteger(1)),
            1 => FormatInteger(ReadInteger(2)),
            2 => FormatInteger(ReadInteger(4)),
            3 => Unpack(),
            _ => throw new RdbException(),
        };
    }

    /// <summary>The text up to the end of the line.</summary>
    public string ReadLine()
    {
        var line = new StringBuilder();
        for (var next = ReadByte(); next != '\n'; next = ReadByte())
        {
            line.Append((char)next);
        }

        return line.ToString().TrimEnd('\r');
    }

    /// <summary>So many of them; read as they are asked for.</summary>
    public IEnumerable<ReadOnlyMemory<byte>> ReadStrings(ulong count)
    {
        for (; count > 0; count--)
        {
            ChargeBytes(ElementOverheadBytes);
            yield return ReadString();
        }
    }

    public static ReadOnlyMemory<byte> FormatInteger(long number)
    {
        Span<byte> text = stackalloc byte[20];
        number.TryFormat(text, out var length, provider: CultureInfo.InvariantCulture);
        return text[..length].ToArray();
    }

    // The first two bits say how long it is, or that the others are the code of a way to pack a string.
    private ulong ReadLength(out bool isCode)
    {
        var first = ReadByte();
        isCode = first >> 6 == 3;
        return (first >> 6) switch
        {
            0 or 3 => first & 0x3FU,
            1 => ((first & 0x3FU) << 8) | ReadByte(),
            _ => first switch { 0x80 => ReadBigEndian(4), 0x81 => ReadBigEndian(8), _ => throw new RdbException() },
        };
    }

    private byte[] Unpack()
    {
        var packedLength = ReadLength();
        var length = ReadLength();
        RdbException.ThrowIf(packedLength > StringBytesMax || length > StringBytesMax);
        ChargeBytes((long)length);
        var packed = Read((long)packedLength);
        return Lzf.Decompress(packed.Span, (int)length);
    }

    // What was read stays where it is: what comes next goes behind it, or to another place.
    private void Fill(long count)
    {
        RdbException.ThrowIf(_stream is null || count > StringBytesMax);
        var missing = (int)count - (_bytes.Length - _at);
        if (missing > _buffer.Length - _bytes.Length)
        {
            GetChecksum();
            var from = _keptFrom >= 0 && _at - _keptFrom <= StringBytesMax ? _keptFrom : _at;
            var rest = _bytes[from..];
            _buffer = new byte[Math.Max(ChunkBytes, Math.Max(rest.Length + missing, 2 * (_at - from)))];
            rest.CopyTo(_buffer);
            _passed = _passed + from;
            _at = _at - from;
            _summed = _summed - from;
            _keptFrom = from == _keptFrom ? 0 : -1;
            _bytes = _buffer.AsMemory(0, rest.Length);
        }

        var read = _stream!.ReadAtLeast(_buffer.AsSpan(_bytes.Length), missing);
        _bytes = _buffer.AsMemory(0, _bytes.Length + read);
    }
}
