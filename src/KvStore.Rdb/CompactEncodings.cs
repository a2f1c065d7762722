namespace KvStore.Rdb;

/// <summary>
/// Readers for the encodings in which Redis packs a small collection into one RDB string. Each reader lazily consumes
/// that string and returns its elements, with integers formatted as decimal text.
/// </summary>
internal static class CompactEncodings
{
    private const byte Terminator = 0xFF;
    private const int BacklenBitsPerByte = 7;

    /// <summary>Reads a listpack, which is used by streams and, since Redis 7, by the other types.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> ReadListPack(RdbReader input)
    {
        var pack = new RdbReader(input.ReadString());
        pack.Read(sizeof(int) + sizeof(short)); // Skip the total size and the element count.
        for (var encoding = pack.ReadByte(); encoding != Terminator; encoding = pack.ReadByte())
        {
            input.ChargeBytes(RdbReader.ElementOverheadBytes);
            var elementStart = pack.Position - 1;
            yield return encoding switch
            {
                < 0x80 => RdbReader.FormatInteger(encoding),
                < 0xC0 => pack.Read(encoding & 0x3F),
                < 0xE0 => RdbReader.FormatInteger(SignExtend13Bits(((encoding & 0x1F) << 8) | pack.ReadByte())),
                < 0xF0 => pack.Read(((encoding & 0x0F) << 8) | pack.ReadByte()),
                0xF0 => pack.Read((uint)pack.ReadInteger(4)),
                0xF1 => RdbReader.FormatInteger(pack.ReadInteger(2)),
                0xF2 => RdbReader.FormatInteger(pack.ReadInteger(3)),
                0xF3 => RdbReader.FormatInteger(pack.ReadInteger(4)),
                0xF4 => RdbReader.FormatInteger(pack.ReadInteger(8)),
                _ => throw new RdbException(),
            };
            SkipBacklen(pack, (int)(pack.Position - elementStart));
        }
    }

    /// <summary>Reads a ziplist, which is used up to Redis 6.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> ReadZipList(RdbReader input)
    {
        var pack = new RdbReader(input.ReadString());
        pack.Read((2 * sizeof(int)) + sizeof(short)); // Skip the total size, the tail offset and the element count.
        for (var previousLength = pack.ReadByte(); previousLength != Terminator; previousLength = pack.ReadByte())
        {
            input.ChargeBytes(RdbReader.ElementOverheadBytes);
            if (previousLength == 0xFE)
            {
                pack.Read(sizeof(int)); // Skip the long form of the previous element's length.
            }

            var encoding = pack.ReadByte();
            yield return encoding switch
            {
                < 0x40 => pack.Read(encoding),
                < 0x80 => pack.Read(((encoding & 0x3F) << 8) | pack.ReadByte()),
                0x80 => pack.Read((long)pack.ReadBigEndian(4)),
                0xC0 => RdbReader.FormatInteger(pack.ReadInteger(2)),
                0xD0 => RdbReader.FormatInteger(pack.ReadInteger(4)),
                0xE0 => RdbReader.FormatInteger(pack.ReadInteger(8)),
                0xF0 => RdbReader.FormatInteger(pack.ReadInteger(3)),
                0xFE => RdbReader.FormatInteger(pack.ReadInteger(1)),
                > 0xF0 and < 0xFE => RdbReader.FormatInteger((encoding & 0x0F) - 1),
                _ => throw new RdbException(),
            };
        }
    }

    /// <summary>Reads an intset, the encoding of a set that contains only integers.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> ReadIntSet(RdbReader input)
    {
        var pack = new RdbReader(input.ReadString());
        var width = pack.ReadInteger(4);
        var count = pack.ReadInteger(4);
        RdbException.ThrowIf(width is not (2 or 4 or 8));
        for (; count > 0; count--)
        {
            input.ChargeBytes(RdbReader.ElementOverheadBytes);
            yield return RdbReader.FormatInteger(pack.ReadInteger((int)width));
        }
    }

    /// <summary>Reads a zipmap, the hash encoding up to Redis 2.4, as alternating fields and values.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> ReadZipMap(RdbReader input)
    {
        var pack = new RdbReader(input.ReadString());
        pack.ReadByte(); // Skip the field count.
        for (var firstByte = pack.ReadByte(); firstByte != Terminator; firstByte = pack.ReadByte())
        {
            input.ChargeBytes(2 * RdbReader.ElementOverheadBytes);
            yield return pack.Read(ReadZipMapLength(pack, firstByte));
            var valueLength = ReadZipMapLength(pack, pack.ReadByte());
            var paddingLength = pack.ReadByte();
            yield return pack.Read(valueLength);
            pack.Read(paddingLength);
        }
    }

    /// <summary>Returns the size of the "backlen" field that follows a listpack element of a given length.</summary>
    public static int GetBacklenSize(int length) => (int.Log2(length) / BacklenBitsPerByte) + 1;

    /// <summary>
    /// Returns whether servers disagree on the backlen of an element of a given length. Before Redis 8.8 and Valkey
    /// 9.1, it has an additional leading zero. Each server misreads the other form.
    /// </summary>
    public static bool IsBacklenAmbiguous(int length) => length is 16_383 or 2_097_151 or 268_435_455;

    private static void SkipBacklen(RdbReader pack, int length)
    {
        var hasLeadingZero = pack.ReadByte() == 0 && IsBacklenAmbiguous(length);
        pack.Read(GetBacklenSize(length) - (hasLeadingZero ? 0 : 1));
    }

    private static int SignExtend13Bits(int value) => value << 19 >> 19;

    private static long ReadZipMapLength(RdbReader pack, byte firstByte) =>
        firstByte < 0xFE ? firstByte : (uint)pack.ReadInteger(4);
}
