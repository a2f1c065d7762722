using System.Runtime.CompilerServices;

namespace KvStore.Storage;

/// <summary>Reads the variable-length integers of Protocol Buffers in place.</summary>
internal static class VarintReader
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
}
