namespace KvStore.Storage;

/// <summary>What the key counts, the expiry index and a scan of the keyspace need to know about a key.</summary>
/// <remarks>
/// The encoded form is part of the log; see <see cref="Entry.Replaced"/>. Its first byte holds the type plus one (0 for
/// a missing key) and a flag for each time that is set. Those times follow (64 bits each, little-endian).
/// </remarks>
/// <param name="Type">The key's type, or null if the key does not exist.</param>
/// <param name="ExpiresAtMs">The key's expiry in cluster time, or 0 if it has no TTL.</param>
/// <param name="FieldExpiryMs">For a hash with field TTLs, <see cref="CollectionMetadata.NextFieldExpiryMs"/>.</param>
public readonly record struct KeySummary(DataType? Type, long ExpiresAtMs, long FieldExpiryMs)
{
    private const byte HasExpiryFlag = 0x80;
    private const byte HasFieldExpiryFlag = 0x40;
    private const byte TypeMask = 0x3F;

    // The encodings of the summaries without times, which most writes have.
    private static readonly ByteString[] SingleBytes =
        [.. Enumerable.Range(0, TypeMask + 1).Select(value => ByteString.CopyFrom((byte)value))];

    internal static KeySummary Missing => default;

    internal bool Exists => Type is not null;

    /// <summary>The earlier of the two times, under which the expiry index lists the key; 0 if none.</summary>
    public long NextExpiryMs =>
        FieldExpiryMs > 0 && (ExpiresAtMs == 0 || FieldExpiryMs < ExpiresAtMs) ? FieldExpiryMs : ExpiresAtMs;

    internal int EncodedBytes => 1 + (ExpiresAtMs == 0 ? 0 : sizeof(long)) + (FieldExpiryMs == 0 ? 0 : sizeof(long));

    internal static KeySummary Of(in StateRow row) =>
        row.IsDeleted ? Missing : Of(row.Type, row.ExpiresAtMs, row.Value.Span);

    /// <summary>Summarizes the result of a read.</summary>
    public static KeySummary Of(in ReadResult row) =>
        row.Value is { } value ? Of(row.Type, row.ExpiresAtMs, value.Span) : Missing;

    /// <summary>Summarizes a row in its stored form.</summary>
    internal static KeySummary OfStored(ReadOnlySpan<byte> row) =>
        Of(StateRow.DecodeType(row), StateRow.DecodeExpiry(row), row[StateRow.HeaderBytes..]);

    /// <summary>Decodes the summary at the start of a span.</summary>
    public static KeySummary Decode(ReadOnlySpan<byte> encoded)
    {
        var type = encoded[0] & TypeMask;
        var hasExpiry = (encoded[0] & HasExpiryFlag) != 0;
        var hasFieldExpiry = (encoded[0] & HasFieldExpiryFlag) != 0;
        var fieldExpiryOffset = hasExpiry ? 1 + sizeof(long) : 1;
        return new KeySummary(
            type == 0 ? null : (DataType)(type - 1),
            hasExpiry ? BinaryPrimitives.ReadInt64LittleEndian(encoded[1..]) : 0,
            hasFieldExpiry ? BinaryPrimitives.ReadInt64LittleEndian(encoded[fieldExpiryOffset..]) : 0);
    }

    internal ByteString Encode()
    {
        Span<byte> bytes = stackalloc byte[EncodedBytes];
        return WriteTo(bytes) == 1 ? SingleBytes[bytes[0]] : ByteString.CopyFrom(bytes);
    }

    /// <returns>The number of bytes written, which is <see cref="EncodedBytes"/>.</returns>
    internal int WriteTo(Span<byte> destination)
    {
        destination[0] = Type is { } type ? (byte)(type + 1) : (byte)0;
        var length = 1;
        if (ExpiresAtMs != 0)
        {
            destination[0] |= HasExpiryFlag;
            BinaryPrimitives.WriteInt64LittleEndian(destination[length..], ExpiresAtMs);
            length += sizeof(long);
        }

        if (FieldExpiryMs != 0)
        {
            destination[0] |= HasFieldExpiryFlag;
            BinaryPrimitives.WriteInt64LittleEndian(destination[length..], FieldExpiryMs);
            length += sizeof(long);
        }

        return length;
    }

    private static KeySummary Of(DataType type, long expiresAtMs, ReadOnlySpan<byte> value) =>
        new(type, expiresAtMs, type == DataType.Hash ? CollectionMetadata.ReadNextFieldExpiryMs(value) : 0);
}
