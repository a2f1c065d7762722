namespace KvStore.Scripting;

/// <summary>Reads and writes binary integers in Lua strings, which hold one byte per character.</summary>
internal static class BinaryString
{
    /// <summary>Appends the low bytes of a value. Bytes beyond the eighth are zero.</summary>
    public static StringBuilder AppendInteger(
        this StringBuilder output, ulong value, int byteCount, bool isLittleEndian = false)
    {
        for (var i = 0; i < byteCount; i++)
        {
            var byteIndex = isLittleEndian ? i : byteCount - 1 - i;
            output.Append((char)(byte)(byteIndex < sizeof(ulong) ? value >> (8 * byteIndex) : 0));
        }

        return output;
    }

    public static StringBuilder AppendByte(this StringBuilder output, int value) => output.Append((char)(byte)value);

    /// <summary>Reads an unsigned integer. If it has more than eight bytes, only the low eight are kept.</summary>
    public static ulong ReadInteger(ReadOnlySpan<char> bytes, bool isLittleEndian = false)
    {
        var value = 0UL;
        for (var i = 0; i < bytes.Length; i++)
        {
            value = (value << 8) | bytes[isLittleEndian ? bytes.Length - 1 - i : i];
        }

        return value;
    }

    /// <summary>Interprets the low <paramref name="byteCount"/> bytes as a two's complement integer.</summary>
    public static long SignExtend(ulong value, int byteCount)
    {
        var unusedBits = 64 - (8 * byteCount);
        return (long)(value << unusedBits) >> unusedBits;
    }
}
