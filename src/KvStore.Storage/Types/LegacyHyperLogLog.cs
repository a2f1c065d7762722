using System.IO.Hashing;
using System.Numerics;
using static KvStore.Storage.HyperLogLog;

namespace KvStore.Storage;

/// <summary>
/// Reads a <see cref="HyperLogLog"/> that was stored in format 0. After the magic comes either one byte per register
/// (dense), or a big-endian register number and a rank for each non-empty register (sparse).
/// </summary>
/// <remarks>
/// That format also had a different hash function. Its values must keep that function, because switching would count
/// their existing elements a second time.
/// </remarks>
internal static class LegacyHyperLogLog
{
    private const int HeaderBytes = 5;
    private const int PairBytes = sizeof(ushort) + 1;

    private static ReadOnlySpan<byte> Magic => "HYLL\u0001"u8;

    /// <summary>
    /// Distinguishes this format from Redis's sparse encoding, which starts with the same five bytes but has a zero
    /// where this format has its first rank. The body is not validated.
    /// </summary>
    public static bool Matches(ReadOnlySpan<byte> stored)
    {
        if (!stored.StartsWith(Magic))
        {
            return false;
        }

        var isEmptyOrDense = stored.Length is HeaderBytes or HeaderBytes + RegisterCount;
        return isEmptyOrDense || (stored.Length >= HeaderBytes + PairBytes && stored[HeaderBytes + PairBytes - 1] > 0);
    }

    /// <summary>Returns the register that an element maps to, and the element's rank.</summary>
    public static (int Register, byte Rank) HashElement(ReadOnlySpan<byte> element)
    {
        // The top bits select the register, and the rank counts the leading zeros of the remaining bits.
        var hash = XxHash3.HashToUInt64(element);
        var zeros = BitOperations.LeadingZeroCount((hash << IndexBits) | (RegisterCount >> 1));
        return ((int)(hash >> (64 - IndexBits)), (byte)(zeros + 1));
    }

    /// <summary>Raises each register to at least its rank in a serialized value.</summary>
    /// <returns>False if the value is malformed.</returns>
    public static bool TryMerge(ReadOnlySpan<byte> stored, Span<byte> registers)
    {
        var body = stored[HeaderBytes..];
        if (body.Length == RegisterCount)
        {
            for (var register = 0; register < RegisterCount; register++)
            {
                registers[register] = Math.Max(registers[register], body[register]);
            }

            return true;
        }

        if (body.Length % PairBytes != 0)
        {
            return false;
        }

        for (var offset = 0; offset < body.Length; offset += PairBytes)
        {
            var register = BinaryPrimitives.ReadUInt16BigEndian(body[offset..]) % RegisterCount;
            registers[register] = Math.Max(registers[register], body[offset + sizeof(ushort)]);
        }

        return true;
    }
}
