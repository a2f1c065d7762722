namespace KvStore.Storage;

/// <summary>What eviction needs to know of a key's row.</summary>
/// <param name="Key">The <see cref="StoredKey"/>.</param>
/// <param name="Index">The log index of the entry that wrote the row.</param>
/// <param name="ExpiresAtMs">The expiry in cluster time, or 0 if there is no TTL.</param>
/// <param name="SizeBytes">See <see cref="KeySize"/>.</param>
internal readonly record struct KeyHeader(ReadOnlyMemory<byte> Key, long Index, long ExpiresAtMs, long SizeBytes)
{
    public static KeyHeader Of(in StateRow row) =>
        new(row.Key, row.Index, row.ExpiresAtMs, KeySize.Of(row) + KeySize.OverheadBytes);

    /// <summary>Describes a row in its stored form, and copies its key.</summary>
    public static KeyHeader OfStored(ReadOnlySpan<byte> key, ReadOnlySpan<byte> row) => new(
        key.ToArray(),
        BinaryPrimitives.ReadInt64BigEndian(row),
        StateRow.DecodeExpiry(row),
        KeySize.OfStored(key, row) + KeySize.OverheadBytes);
}
