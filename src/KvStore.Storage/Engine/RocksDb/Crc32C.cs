using System.Numerics;

namespace KvStore.Storage;

/// <summary>The CRC-32C checksum, which RocksDB uses for whole files and for the records of its manifest.</summary>
internal static class Crc32C
{
    /// <summary>Returns the checksum of some bytes followed by more.</summary>
    /// <param name="checksum">The checksum of the earlier bytes; 0 if there are none.</param>
    public static uint Append(uint checksum, ReadOnlySpan<byte> bytes)
    {
        var crc = ~checksum;
        for (; bytes.Length >= sizeof(ulong); bytes = bytes[sizeof(ulong)..])
        {
            crc = BitOperations.Crc32C(crc, BinaryPrimitives.ReadUInt64LittleEndian(bytes));
        }

        foreach (var last in bytes)
        {
            crc = BitOperations.Crc32C(crc, last);
        }

        return ~crc;
    }
}
