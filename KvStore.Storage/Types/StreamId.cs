namespace KvStore.Storage.Types;

/// <summary>
/// What an entry of a stream is called: a time in milliseconds since 1970, and a number within that millisecond.
/// </summary>
/// <param name="Value">Both in one number: greater ones come later.</param>
internal readonly record struct StreamId(UInt128 Value) : IComparable<StreamId>
{
    public const int Bytes = 16;

    public static readonly StreamId Min = new(UInt128.MinValue);
    public static readonly StreamId Max = new(UInt128.MaxValue);

    public StreamId(ulong ms, ulong sequence) : this(new UInt128(ms, sequence))
    {
    }

    public ulong Ms => (ulong)(Value >> 64);

    public ulong Sequence => (ulong)Value;

    public StreamId Next => new(Value + 1);

    public StreamId Previous => new(Value - 1);

    public static bool operator <(StreamId a, StreamId b) => a.Value < b.Value;

    public static bool operator >(StreamId a, StreamId b) => a.Value > b.Value;

    public static bool operator <=(StreamId a, StreamId b) => a.Value <= b.Value;

    public static bool operator >=(StreamId a, StreamId b) => a.Value >= b.Value;

    /// <summary>From 16 bytes, or from none for the least.</summary>
    public static StreamId Read(ReadOnlySpan<byte> bytes) =>
        bytes.IsEmpty ? Min : new(BinaryPrimitives.ReadUInt128BigEndian(bytes));

    /// <summary>Reads it as clients write it.</summary>
    /// <param name="sequence">What it has when only the time is given.</param>
    public static StreamId? Parse(ReadOnlySpan<byte> text, ulong sequence = 0)
    {
        var dash = text.IndexOf((byte)'-');
        return TryParse(dash < 0 ? text : text[..dash], out var ms)
                && (dash < 0 || TryParse(text[(dash + 1)..], out sequence))
            ? new StreamId(ms, sequence) : null;

        static bool TryParse(ReadOnlySpan<byte> text, out ulong sequence) =>
            ulong.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out sequence);
    }

    public byte[] ToBytes()
    {
        var bytes = new byte[Bytes];
        BinaryPrimitives.WriteUInt128BigEndian(bytes, Value);
        return bytes;
    }

    public int CompareTo(StreamId other) => Value.CompareTo(other.Value);

    public override string ToString() => $"{Ms}-{Sequence}";
}
