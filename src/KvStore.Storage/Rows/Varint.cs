using System.Runtime.CompilerServices;

namespace KvStore.Storage;

/// <summary>Reads and writes the variable-length integers of Protocol Buffers in place.</summary>
public static class Varint
{
    /// <summary>Reads a varint, and advances the position past it. The end of the bytes also ends the number.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static long Read(ReadOnlySpan<byte> bytes, ref int position)
    {
        var number = 0L;
        for (var shift = 0; position < bytes.Length; shift += 7)
        {
            var next = bytes[position++];
            number |= (long)(next & 0x7F) << shift;
            if (next < 0x80)
            {
                break;
            }
        }

        return number;
    }

    /// <summary>Writes a varint, and advances the position past it.</summary>
    public static void Write(Span<byte> bytes, ref int position, long number)
    {
        var rest = (ulong)number;
        for (; rest >= 0x80; rest >>= 7)
        {
            bytes[position++] = (byte)(rest | 0x80);
        }

        bytes[position++] = (byte)rest;
    }
}
