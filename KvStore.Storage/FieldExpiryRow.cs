namespace KvStore.Storage;

/// <summary>
/// A field of a hash that ends has a second row, under the hash's <see cref="CollectionMetadata.ExpiryIndexId"/>. It is
/// named by the time and the field, so those that end first stand first.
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

    public static long GetExpiry(ReadOnlyMemory<byte> key) =>
        BinaryPrimitives.ReadInt64BigEndian(ElementRow.GetElement(key).Span);

    public static ReadOnlyMemory<byte> GetField(ReadOnlyMemory<byte> key) => ElementRow.GetElement(key)[sizeof(long)..];

    /// <summary>Those that have ended at a time.</summary>
    /// <param name="earliestMs">
    /// None ends before: there many may have stood that are deleted, which would take their time.
    /// </param>
    public static RowRange GetExpiredRange(ReadOnlySpan<byte> expiryIndexId, long earliestMs, long nowMs) =>
        new(CreateKey(expiryIndexId, earliestMs), CreateKey(expiryIndexId, nowMs + 1));
}
