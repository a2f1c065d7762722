namespace KvStore.Resp.Rdb;

/// <summary>The forms in which servers keep small collections: one string with all elements, as text.</summary>
internal static class CompactEncodings
{
    private const byte End = 0xFF;

    /// <summary>That of Redis 7 and later.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> ReadListPack(RdbReader input)
    {
        var pack = new RdbReader(input.ReadString());
        pack.Read(sizeof(int) + sizeof(short)); // Its length, and how many there are.
        for (var first = pack.ReadByte(); first != End; first = pack.ReadByte())
        {
            input.ChargeBytes(RdbReader.ElementOverheadBytes);
            var before = pack.Position;
            yield return first switch
            {
                < 0x80 => RdbReader.FormatInteger(first),
                < 0xC0 => pack.Read(first & 0x3F),
                // 13 bits with their sign.
                < 0xE0 => RdbReader.FormatInteger((((first & 0x1F) << 8) | pack.ReadByte()) << 19 >> 19),
                < 0xF0 => pack.Read(((first & 0x0F) << 8) | pack.ReadByte()),
                0xF0 => pack.Read((uint)pack.ReadInteger(4)),
                0xF1 or 0xF2 or 0xF3 => RdbReader.FormatInteger(pack.ReadInteger(first - 0xEF)),
                0xF4 => RdbReader.FormatInteger(pack.ReadInteger(8)),
                _ => throw new RdbException(),
            };
            pack.Read(GetBacklenSize((int)(pack.Position - before) + 1));
        }
    }

    /// <summary>That of Redis up to 6.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> ReadZipList(RdbReader input)
    {
        var pack = new RdbReader(input.ReadString());
        pack.Read((2 * sizeof(int)) + sizeof(short)); // Its length, where the last one stands, and how many there are.
        for (var previous = pack.ReadByte(); previous != End; previous = pack.ReadByte())
        {
            input.ChargeBytes(RdbReader.ElementOverheadBytes);
            pack.Read(previous == 0xFE ? sizeof(int) : 0); // How long the one before it is.
            var first = pack.ReadByte();
            yield return first switch
            {
                < 0x40 => pack.Read(first),
                < 0x80 => pack.Read(((first & 0x3F) << 8) | pack.ReadByte()),
                0x80 => pack.Read((long)pack.ReadBigEndian(4)),
                0xC0 => RdbReader.FormatInteger(pack.ReadInteger(2)),
                0xD0 => RdbReader.FormatInteger(pack.ReadInteger(4)),
                0xE0 => RdbReader.FormatInteger(pack.ReadInteger(8)),
                0xF0 => RdbReader.FormatInteger(pack.ReadInteger(3)),
                0xFE => RdbReader.FormatInteger(pack.ReadInteger(1)),
                > 0xF0 and < 0xFE => RdbReader.FormatInteger((first & 0x0F) - 1),
                _ => throw new RdbException(),
            };
        }
    }

    /// <summary>A set of whole numbers.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> ReadIntSet(RdbReader input)
    {
        var pack = new RdbReader(input.ReadString());
        var bytes = pack.ReadInteger(4);
        var count = pack.ReadInteger(4);
        RdbException.ThrowIf(bytes is not (2 or 4 or 8));
        for (; count > 0; count--)
        {
            input.ChargeBytes(RdbReader.ElementOverheadBytes);
            yield return RdbReader.FormatInteger(pack.ReadInteger((int)bytes));
        }
    }

    /// <summary>A hash of Redis 2.4 and before: its fields and their values take turns.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> ReadZipMap(RdbReader input)
    {
        var pack = new RdbReader(input.ReadString());
        pack.ReadByte(); // How many there are.
        for (var length = pack.ReadByte(); length != End; length = pack.ReadByte())
        {
            input.ChargeBytes(2 * RdbReader.ElementOverheadBytes);
            yield return pack.Read(LengthOf(length));
            var valueLength = LengthOf(pack.ReadByte());
            var unused = pack.ReadByte();
            yield return pack.Read(valueLength);
            pack.Read(unused);
        }

        long LengthOf(byte first) => first < 0xFE ? first : (uint)pack.ReadInteger(4);
    }

    /// <summary>How many bytes it takes to say behind an element of a list pack how long it is.</summary>
    public static int GetBacklenSize(int length) =>
        length switch { < 128 => 1, < 16_383 => 2, < 2_097_151 => 3, < 268_435_455 => 4, _ => 5 };
}
