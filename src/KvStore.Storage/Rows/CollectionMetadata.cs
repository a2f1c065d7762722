namespace KvStore.Storage;

/// <content>The members of a collection's metadata that are not generated from rows.proto.</content>
public sealed partial class CollectionMetadata
{
    /// <summary>Equals <c>ToByteArray</c>, but allocates nothing besides the result.</summary>
    internal byte[] Encode()
    {
        var bytes = new byte[CalculateSize()];
        this.WriteTo(bytes.AsSpan());
        return bytes;
    }

    /// <summary>
    /// Reads <see cref="NextFieldExpiryMs"/> from encoded metadata without allocating. Every read and write of a hash
    /// needs it.
    /// </summary>
    internal static long ReadNextFieldExpiryMs(ReadOnlySpan<byte> encoded)
    {
        // Every field is either a varint or length-delimited, so a varint follows each tag.
        while (!encoded.IsEmpty)
        {
            var tag = (uint)ReadVarint(ref encoded);
            var number = ReadVarint(ref encoded);
            if (WireFormat.GetTagFieldNumber(tag) == NextFieldExpiryMsFieldNumber)
            {
                return number;
            }

            if (WireFormat.GetTagWireType(tag) == WireFormat.WireType.LengthDelimited)
            {
                encoded = encoded[(int)Math.Min(number, encoded.Length)..];
            }
        }

        return 0;
    }

    /// <summary>Reads a Protocol Buffers varint, and advances past it.</summary>
    internal static long ReadVarint(ref ReadOnlySpan<byte> bytes)
    {
        var number = 0L;
        for (var shift = 0; !bytes.IsEmpty; shift += 7)
        {
            var next = bytes[0];
            bytes = bytes[1..];
            number |= (long)(next & 0x7F) << shift;
            if (next < 0x80)
            {
                break;
            }
        }

        return number;
    }
}
