namespace KvStore.Storage;

/// <summary>
/// The key layout of a hash's field expiry index. Every field with a TTL has a second, empty row under the hash's
/// <see cref="CollectionMetadata.ExpiryIndexId"/>. Its element name is the big-endian expiry time followed by the
/// field, so a scan returns the fields in the order in which they expire.
/// </summary>
internal static class FieldExpiryRow
{
    public static byte[] CreateKey(
        ReadOnlySpan<byte> expiryIndexId, long expiresAtMs, ReadOnlySpan<byte> field = default)
    {
        var time = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(time, expiresAtMs);
        return ElementRow.CreateKey(expiryIndexId, [.. time, .. field]);
    }

    /// <summary>Extracts the expiry time, in Unix milliseconds, from an index row's key.</summary>
    public static long GetExpiry(ReadOnlyMemory<byte> key) =>
        BinaryPrimitives.ReadInt64BigEndian(ElementRow.GetElement(key).Span);

    /// <summary>Extracts the field name from an index row's key.</summary>
    public static ReadOnlyMemory<byte> GetField(ReadOnlyMemory<byte> key) => ElementRow.GetElement(key)[sizeof(long)..];

    /// <summary>Returns the range of index rows whose fields have expired at <paramref name="nowMs"/>.</summary>
    /// <param name="earliestMs">
    /// A lower bound on all expiry times in the index. Starting there skips the tombstones of earlier rows.
    /// </param>
    public static RowRange GetExpiredRange(ReadOnlySpan<byte> expiryIndexId, long earliestMs, long nowMs) =>
        new(CreateKey(expiryIndexId, earliestMs), CreateKey(expiryIndexId, nowMs + 1));
}
