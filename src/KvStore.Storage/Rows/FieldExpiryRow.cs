namespace KvStore.Storage;

/// <summary>
/// The layout of a hash's field expiry index. Every field with a TTL has a second, empty row under the hash's
/// <see cref="CollectionMetadata.ExpiryIndexId"/>. Its element name is the big-endian expiry time followed by the
/// field, so a scan returns the fields in the order in which they expire.
/// </summary>
internal static class FieldExpiryRow
{
    public static byte[] CreateName(long expiresAtMs, ReadOnlySpan<byte> field = default) =>
        BigEndian.Encode(expiresAtMs, after: field);

    /// <summary>Extracts the expiry time, in Unix milliseconds, from an index row's name.</summary>
    public static long GetExpiry(ReadOnlyMemory<byte> name) => BinaryPrimitives.ReadInt64BigEndian(name.Span);

    public static ReadOnlyMemory<byte> GetField(ReadOnlyMemory<byte> name) => name[sizeof(long)..];

    /// <summary>Returns the range of index rows whose fields have expired at <paramref name="nowMs"/>.</summary>
    /// <param name="earliestMs">
    /// A lower bound on all expiry times in the index. Starting there skips the tombstones of earlier rows on disk.
    /// </param>
    public static KeyRange GetExpiredRange(long earliestMs, long nowMs) =>
        new(CreateName(earliestMs), CreateName(nowMs + 1));
}
