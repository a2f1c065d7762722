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
            var position = 0;
            var tag = (uint)VarintReader.Read(encoded, ref position);
            var number = VarintReader.Read(encoded, ref position);
            encoded = encoded[position..];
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
}
