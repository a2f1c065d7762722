using System.IO.Hashing;
using System.Numerics;

namespace KvStore.Storage.Types;

/// <summary>
/// How a <see cref="HyperLogLog"/> was stored up to version 1.0: all registers, one byte each, or those that hold
/// something, each behind its number. It had another hash, which it keeps: with that of today it would count once more
/// what it knows.
/// </summary>
internal static class LegacyHyperLogLog
{
    private const int IndexBits = 14;
    private const int Size = 1 << IndexBits;
    private const int HeadBytes = 5;
    private const int PairBytes = sizeof(ushort) + 1;

    private static ReadOnlySpan<byte> Mark => "HYLL\u0001"u8;

    /// <summary>Whether it is one, if it is any.</summary>
    public static bool Matches(ReadOnlySpan<byte> stored) => stored.StartsWith(Mark)
        && (stored.Length is HeadBytes or HeadBytes + Size
            || (stored.Length >= HeadBytes + PairBytes && stored[HeadBytes + PairBytes - 1] > 0));

    /// <summary>Which register an element has to do with, and what it must hold.</summary>
    public static (int Register, byte Held) HashElement(ReadOnlySpan<byte> element)
    {
        var hash = XxHash3.HashToUInt64(element);
        // Behind the bits that name the register.
        var zeros = BitOperations.LeadingZeroCount((hash << IndexBits) | (Size >> 1));
        return ((int)(hash >> (64 - IndexBits)), (byte)(zeros + 1));
    }

    /// <summary>Whichever of the two is shorter.</summary>
    public static byte[] Write(ReadOnlySpan<byte> registers)
    {
        var stored = new List<byte>(Mark.ToArray());
        for (var register = 0; register < Size; register++)
        {
            if (registers[register] > 0)
            {
                stored.AddRange([(byte)(register >> 8), (byte)register, registers[register]]);
            }
        }

        return stored.Count < HeadBytes + Size ? [.. stored] : [.. Mark, .. registers];
    }

    /// <returns>False when it is something else.</returns>
    public static bool TryRead(ReadOnlySpan<byte> stored, Func<(int Register, byte Held), bool> raise)
    {
        var body = stored[HeadBytes..];
        var isFull = body.Length == Size;
        if (!isFull && body.Length % PairBytes > 0)
        {
            return false;
        }

        for (var at = 0; at < body.Length; at += isFull ? 1 : PairBytes)
        {
            raise(
                isFull
                    ? (at, body[at])
                    : (BinaryPrimitives.ReadUInt16BigEndian(body[at..]) % Size, body[at + PairBytes - 1]));
        }

        return true;
    }
}
