namespace KvStore.Storage;

/// <summary>Maps keys to the hash slots of the Redis Cluster specification ("Key distribution model").</summary>
public static class HashSlot
{
    /// <summary>The number of slots.</summary>
    public const int Count = 16_384;

    // CRC-16/XMODEM: no reflection, and an initial value of 0.
    private const int Polynomial = 0x1021;

    private static readonly ushort[] CrcTable = [.. Enumerable.Range(0, 256).Select(ComputeTableEntry)];

    /// <summary>Returns the slot of a key: that of its hash tag if it has one, or else of all its bytes.</summary>
    public static int Of(ReadOnlySpan<byte> key)
    {
        ushort crc = 0;
        foreach (var value in key[FindTag(key) ?? Range.All])
        {
            crc = (ushort)((crc << 8) ^ CrcTable[(crc >> 8) ^ value]);
        }

        return crc % Count;
    }

    /// <summary>Finds what is between the first <c>{</c> and the next <c>}</c>; null if that is nothing.</summary>
    public static Range? FindTag(ReadOnlySpan<byte> key)
    {
        var start = key.IndexOf((byte)'{') + 1;
        var length = start == 0 ? 0 : key[start..].IndexOf((byte)'}');
        return length > 0 ? start..(start + length) : null;
    }

    /// <summary>Returns the slot of a <see cref="StoredKey"/>.</summary>
    internal static int OfStored(ReadOnlySpan<byte> stored) => Of(stored[StoredKey.GetPrefixBytes(stored)..]);

    private static ushort ComputeTableEntry(int value)
    {
        var crc = value << 8;
        for (var bit = 0; bit < 8; bit++)
        {
            crc = (crc << 1) ^ ((crc & 0x8000) != 0 ? Polynomial : 0);
        }

        return (ushort)crc;
    }
}
