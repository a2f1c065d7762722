using System.Runtime.CompilerServices;

namespace KvStore.Storage;

/// <summary>
/// Reads and writes an encoded <see cref="StreamEntry"/> in place, without the message's objects and copies. Each item,
/// a field name or a value, is a protobuf tag, its length as a varint, and its bytes.
/// </summary>
public static class StreamEntryCodec
{
    private const byte ItemTag =
        (StreamEntry.FieldsAndValuesFieldNumber << 3) | (byte)WireFormat.WireType.LengthDelimited;

    private const int VarintBits = 7;
    private const int VarintContinuation = 1 << VarintBits;

    /// <summary>Returns the encoded size of an item with the given length.</summary>
    public static int GetEncodedBytes(int itemBytes) =>
        sizeof(byte) + CodedOutputStream.ComputeLengthSize(itemBytes) + itemBytes;

    /// <summary>Writes an item at an offset, and advances the offset past it.</summary>
    public static void WriteItem(Span<byte> entry, ref int offset, ReadOnlySpan<byte> item)
    {
        entry[offset++] = ItemTag;
        var length = item.Length;
        for (; length >= VarintContinuation; length >>= VarintBits)
        {
            entry[offset++] = (byte)(length | VarintContinuation);
        }

        entry[offset++] = (byte)length;
        item.CopyTo(entry[offset..]);
        offset += item.Length;
    }

    /// <summary>Counts the field names and values of an entry.</summary>
    public static int CountItems(ReadOnlySpan<byte> entry)
    {
        var count = 0;
        for (var offset = 0; offset < entry.Length; count++)
        {
            ReadItem(entry, ref offset);
        }

        return count;
    }

    /// <summary>Locates the bytes of the item at an offset, and advances the offset past it.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static (int Start, int Length) ReadItem(ReadOnlySpan<byte> entry, ref int offset)
    {
        var start = offset + sizeof(byte);
        var length = 0;
        var shift = 0;
        for (; entry[start] >= VarintContinuation; shift += VarintBits)
        {
            length |= (entry[start++] - VarintContinuation) << shift;
        }

        length |= entry[start++] << shift;
        offset = start + length;
        return (start, length);
    }
}
