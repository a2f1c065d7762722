using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>An integer at an arbitrary bit offset in a string, stored most significant bit first.</summary>
/// <param name="IsSigned">Whether the integer is in two's complement.</param>
/// <param name="Width">The number of bits: at most 64 if signed, otherwise at most 63.</param>
/// <param name="Offset">The position of the first bit.</param>
internal readonly record struct BitField(bool IsSigned, int Width, long Offset)
{
    private const int WindowBytes = 16;

    private const string InvalidOffset = "ERR bit offset is not an integer or out of range";

    private const string InvalidEncoding =
        "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.";

    /// <summary>The length of the shortest string that contains the whole field.</summary>
    public int RequiredBytes => (int)((Offset + Width + 7) / 8);

    public Int128 MaxValue => (Int128.One << (IsSigned ? Width - 1 : Width)) - 1;

    public Int128 MinValue => IsSigned ? -MaxValue - 1 : 0;

    private int FirstByte => (int)(Offset / 8);

    // The number of bits after the field in a 128-bit window that starts at its first byte.
    private int Shift => 128 - (int)(Offset % 8) - Width;

    /// <summary>Parses the offset argument of <c>GETBIT</c> or <c>SETBIT</c>.</summary>
    /// <exception cref="CommandException">The offset is invalid.</exception>
    public static BitField ParseSingleBit(ReadOnlySpan<byte> offset) =>
        new(IsSigned: false, Width: 1, ParseOffset(offset, multiplier: 1));

    /// <summary>
    /// Parses an encoding such as <c>u8</c> and an offset in bits or, after a <c>#</c>, in multiples of the width.
    /// </summary>
    /// <exception cref="CommandException">The encoding or the offset is invalid.</exception>
    public static BitField Parse(ReadOnlySpan<byte> encoding, ReadOnlySpan<byte> offset)
    {
        CommandException.ThrowIf(encoding is not [(byte)'i' or (byte)'u', ..], InvalidEncoding);
        var isSigned = encoding[0] == 'i';
        var width = Arguments.ParseInteger(encoding[1..], InvalidEncoding);
        CommandException.ThrowIf(width < 1 || width > (isSigned ? 64 : 63), InvalidEncoding);
        var bitOffset = offset is [(byte)'#', ..] ? ParseOffset(offset[1..], width) : ParseOffset(offset, 1);
        return new BitField(isSigned, (int)width, bitOffset);
    }

    /// <summary>Returns the value of the field that has the same low bits as a number.</summary>
    public long Wrap(Int128 number)
    {
        // Shifting left and back again extends the sign, or clears the high bits.
        var bits = (long)number << (64 - Width);
        return IsSigned ? bits >> (64 - Width) : bits >>> (64 - Width);
    }

    /// <summary>Reads the field. Bits beyond the end of the string are zero.</summary>
    public long Read(StoredString bitmap) => Wrap(ReadWindow(bitmap) >> Shift);

    /// <summary>Writes the low bits of a value into the field.</summary>
    public void Write(StoredString bitmap, long value)
    {
        var mask = ((Int128.One << Width) - 1) << Shift;
        Span<byte> window = stackalloc byte[WindowBytes];
        BinaryPrimitives.WriteInt128BigEndian(window, (ReadWindow(bitmap) & ~mask) | (((Int128)value << Shift) & mask));
        bitmap.Write(FirstByte, window[..(RequiredBytes - FirstByte)]);
    }

    private static long ParseOffset(ReadOnlySpan<byte> text, long multiplier)
    {
        var offset = Arguments.ParseInteger(text, InvalidOffset);
        CommandException.ThrowIf(offset < 0 || offset > uint.MaxValue / multiplier, InvalidOffset);
        return offset * multiplier;
    }

    private Int128 ReadWindow(StoredString bitmap)
    {
        Span<byte> window = stackalloc byte[WindowBytes];
        bitmap.CopyTo(FirstByte, window[..(RequiredBytes - FirstByte)]);
        return BinaryPrimitives.ReadInt128BigEndian(window);
    }
}
