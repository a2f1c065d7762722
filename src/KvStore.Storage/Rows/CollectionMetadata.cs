namespace KvStore.Storage;

/// <content>The members of a collection's metadata that are not generated from rows.proto.</content>
public sealed partial class CollectionMetadata
{
    /// <summary>
    /// Whether half of the elements have gone since the size was estimated. The estimate's error stays while they go,
    /// and would come to outweigh the rest.
    /// </summary>
    internal bool IsEstimateOutdated => EstimatedCount > 0 && Count <= EstimatedCount / 2;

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
    internal static long ReadNextFieldExpiryMs(ReadOnlySpan<byte> encoded) =>
        ReadNumber(encoded, NextFieldExpiryMsFieldNumber);

    /// <summary>Reads the <see cref="Id"/>, which is the first field and follows a tag and a length.</summary>
    internal static ReadOnlySpan<byte> ReadId(ReadOnlySpan<byte> encoded) =>
        encoded.Length >= 2 + ElementRow.IdBytes ? encoded.Slice(2, ElementRow.IdBytes) : default;

    /// <summary>Reads <see cref="ElementBytes"/> from encoded metadata without allocating.</summary>
    internal static long ReadElementBytes(ReadOnlySpan<byte> encoded) => ReadNumber(encoded, ElementBytesFieldNumber);

    /// <summary>Reads <see cref="StringBytes"/>, or else <see cref="Count"/>, without allocating.</summary>
    internal static long ReadLength(ReadOnlySpan<byte> encoded) =>
        ReadNumber(encoded, StringBytesFieldNumber) is > 0 and var bytes
            ? bytes
            : ReadNumber(encoded, CountFieldNumber);

    /// <summary>Adjusts <see cref="ElementBytes"/>, unless the collection has yet to be measured.</summary>
    /// <param name="count">The number of elements that are added; negative if they are removed.</param>
    /// <param name="bytes">The change in the total length of the elements.</param>
    internal void CountElements(long count, long bytes)
    {
        if (HasElementBytes)
        {
            // The size of a collection from an earlier format began as an estimate, which may have been too low.
            ElementBytes = Math.Max(0, ElementBytes + bytes + (count * KeySize.OverheadBytes));
        }
    }

    private static long ReadNumber(ReadOnlySpan<byte> encoded, int fieldNumber)
    {
        // Every field is either a varint or length-delimited, so a varint follows each tag.
        while (!encoded.IsEmpty)
        {
            var position = 0;
            var tag = (uint)Varint.Read(encoded, ref position);
            var number = Varint.Read(encoded, ref position);
            encoded = encoded[position..];
            if (WireFormat.GetTagFieldNumber(tag) == fieldNumber)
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
