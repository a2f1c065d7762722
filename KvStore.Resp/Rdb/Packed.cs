namespace KvStore.Resp.Rdb;

/// <summary>The forms in which servers keep small collections: one string with all elements, as text.</summary>
internal static class Packed
{
    private const byte End = 0xFF;

    /// <summary>That of Redis 7 and later.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> ReadListPack(RdbInput input)
    {
        var pack = new RdbInput(input.ReadString());
        pack.Read(sizeof(int) + sizeof(short)); // Its length, and how many there are.
        for (var first = pack.ReadByte(); first != End; first = pack.ReadByte())
        {
            input.Spend(RdbInput.ElementBytes);
            var before = pack.At;
            yield return first switch
            {
                < 0x80 => RdbInput.TextOf(first),
                < 0xC0 => pack.Read(first & 0x3F),
                < 0xE0 => RdbInput.TextOf((((first & 0x1F) << 8) | pack.ReadByte()) << 19 >> 19), // 13 bits with their sign.
                < 0xF0 => pack.Read(((first & 0x0F) << 8) | pack.ReadByte()),
                0xF0 => pack.Read((uint)pack.ReadNumber(4)),
                0xF1 or 0xF2 or 0xF3 => RdbInput.TextOf(pack.ReadNumber(first - 0xEF)),
                0xF4 => RdbInput.TextOf(pack.ReadNumber(8)),
                _ => throw new RdbException(),
            };
            pack.Read(BytesOfLength((int)(pack.At - before) + 1));
        }
    }

    /// <summary>That of Redis up to 6.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> ReadZipList(RdbInput input)
    {
        var pack = new RdbInput(input.ReadString());
        pack.Read((2 * sizeof(int)) + sizeof(short)); // Its length, where the last one stands, and how many there are.
        for (var previous = pack.ReadByte(); previous != End; previous = pack.ReadByte())
        {
            input.Spend(RdbInput.ElementBytes);
            pack.Read(previous == 0xFE ? sizeof(int) : 0); // How long the one before it is.
            var first = pack.ReadByte();
            yield return first switch
            {
                < 0x40 => pack.Read(first),
                < 0x80 => pack.Read(((first & 0x3F) << 8) | pack.ReadByte()),
                0x80 => pack.Read((long)pack.ReadBigEndian(4)),
                0xC0 => RdbInput.TextOf(pack.ReadNumber(2)),
                0xD0 => RdbInput.TextOf(pack.ReadNumber(4)),
                0xE0 => RdbInput.TextOf(pack.ReadNumber(8)),
                0xF0 => RdbInput.TextOf(pack.ReadNumber(3)),
                0xFE => RdbInput.TextOf(pack.ReadNumber(1)),
                > 0xF0 and < 0xFE => RdbInput.TextOf((first & 0x0F) - 1),
                _ => throw new RdbException(),
            };
        }
    }

    /// <summary>A set of whole numbers.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> ReadIntegers(RdbInput input)
    {
        var pack = new RdbInput(input.ReadString());
        var (bytes, count) = (pack.ReadNumber(4), pack.ReadNumber(4));
        RdbException.ThrowIf(bytes is not (2 or 4 or 8));
        for (; count > 0; count--)
        {
            input.Spend(RdbInput.ElementBytes);
            yield return RdbInput.TextOf(pack.ReadNumber((int)bytes));
        }
    }

    /// <summary>A hash of Redis 2.4 and before: its fields and their values take turns.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> ReadZipMap(RdbInput input)
    {
        var pack = new RdbInput(input.ReadString());
        pack.ReadByte(); // How many there are.
        for (var length = pack.ReadByte(); length != End; length = pack.ReadByte())
        {
            input.Spend(2 * RdbInput.ElementBytes);
            yield return pack.Read(LengthOf(length));
            var valueLength = LengthOf(pack.ReadByte());
            var unused = pack.ReadByte();
            yield return pack.Read(valueLength);
            pack.Read(unused);
        }

        long LengthOf(byte first) => first < 0xFE ? first : (uint)pack.ReadNumber(4);
    }

    /// <summary>How many bytes it takes to say behind an element of a list pack how long it is.</summary>
    public static int BytesOfLength(int length) =>
        length switch { < 128 => 1, < 16_383 => 2, < 2_097_151 => 3, < 268_435_455 => 4, _ => 5 };
}
