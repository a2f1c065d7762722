namespace KvStore.Storage;

/// <summary>A stream entry ID: a Unix time in milliseconds and a sequence number within that millisecond.</summary>
/// <param name="Value">The time in the high 64 bits and the sequence number in the low 64 bits.</param>
public readonly record struct StreamId(UInt128 Value) : IComparable<StreamId>
{
    /// <summary>The size of the big-endian binary form.</summary>
    public const int Bytes = 16;

    /// <summary>The maximum length of the text form: two 64-bit numbers and a dash.</summary>
    public const int MaxTextBytes = 41;

    /// <summary>The lowest ID, <c>0-0</c>.</summary>
    public static readonly StreamId Min = new(UInt128.MinValue);

    /// <summary>The highest ID.</summary>
    public static readonly StreamId Max = new(UInt128.MaxValue);

    /// <summary>Creates an ID from its two parts.</summary>
    public StreamId(ulong ms, ulong sequence)
        : this(new UInt128(ms, sequence))
    {
    }

    /// <summary>The first part, usually a time in Unix milliseconds.</summary>
    public ulong Ms => (ulong)(Value >> 64);

    /// <summary>The second part, which orders the IDs of one millisecond.</summary>
    public ulong Sequence => (ulong)Value;

    /// <summary>The ID that follows this one. It wraps around after <see cref="Max"/>.</summary>
    public StreamId Next => new(Value + 1);

    /// <summary>The ID that precedes this one. It wraps around before <see cref="Min"/>.</summary>
    public StreamId Previous => new(Value - 1);

    /// <summary>Returns whether the first ID precedes the second.</summary>
    public static bool operator <(StreamId a, StreamId b) => a.Value < b.Value;

    /// <summary>Returns whether the first ID follows the second.</summary>
    public static bool operator >(StreamId a, StreamId b) => a.Value > b.Value;

    /// <summary>Returns whether the first ID precedes or equals the second.</summary>
    public static bool operator <=(StreamId a, StreamId b) => a.Value <= b.Value;

    /// <summary>Returns whether the first ID follows or equals the second.</summary>
    public static bool operator >=(StreamId a, StreamId b) => a.Value >= b.Value;

    /// <summary>Decodes the binary form. An empty span, as in an unset protobuf field, is <see cref="Min"/>.</summary>
    public static StreamId Read(ReadOnlySpan<byte> bytes) =>
        bytes.IsEmpty ? Min : new(BinaryPrimitives.ReadUInt128BigEndian(bytes));

    /// <summary>Parses <c>ms-sequence</c> or <c>ms</c>, or returns null if the text is malformed.</summary>
    /// <param name="sequence">The sequence number to use if the text has none.</param>
    public static StreamId? Parse(ReadOnlySpan<byte> text, ulong sequence = 0)
    {
        var dash = text.IndexOf((byte)'-');
        var isValid = dash < 0
            ? TryParseNumber(text, out var ms)
            : TryParseNumber(text[..dash], out ms) && TryParseNumber(text[(dash + 1)..], out sequence);
        return isValid ? new StreamId(ms, sequence) : null;
    }

    /// <summary>Returns the 16 big-endian bytes of the ID, which sort like the ID itself.</summary>
    public byte[] ToBytes()
    {
        var bytes = new byte[Bytes];
        WriteTo(bytes);
        return bytes;
    }

    internal void WriteTo(Span<byte> destination) => BinaryPrimitives.WriteUInt128BigEndian(destination, Value);

    /// <summary>Writes the text form to a buffer of at least <see cref="MaxTextBytes"/>.</summary>
    /// <returns>The length of the text.</returns>
    public int Format(Span<byte> destination)
    {
        Ms.TryFormat(destination, out var msBytes, provider: CultureInfo.InvariantCulture);
        destination[msBytes] = (byte)'-';
        Sequence.TryFormat(destination[(msBytes + 1)..], out var sequenceBytes, provider: CultureInfo.InvariantCulture);
        return msBytes + 1 + sequenceBytes;
    }

    /// <inheritdoc/>
    public int CompareTo(StreamId other) => Value.CompareTo(other.Value);

    /// <summary>Hashes all bits with the process's random seed, because clients choose IDs.</summary>
    public override int GetHashCode() =>
        HashCode.Combine((uint)(Ms >> 32), (uint)Ms, (uint)(Sequence >> 32), (uint)Sequence);

    /// <summary>Returns the ID in Redis's notation, such as <c>1526919030474-55</c>.</summary>
    public override string ToString() => $"{Ms}-{Sequence}";

    private static bool TryParseNumber(ReadOnlySpan<byte> text, out ulong number) =>
        ulong.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out number);
}
