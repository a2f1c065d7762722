namespace KvStore.Storage;

/// <summary>
/// A field of a hash that ends has a second row, under the hash's <see cref="CollectionHead.EndsId"/>. It is named by the time and the
/// field, so those that end first stand first.
/// </summary>
internal static class FieldEndRow
{
    public static byte[] KeyOf(ReadOnlySpan<byte> endsId, long atMs, ReadOnlySpan<byte> field = default)
    {
        var time = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(time, atMs);
        return ElementRow.KeyOf(endsId, [.. time, .. field]);
    }

    public static long TimeOf(ReadOnlyMemory<byte> key) => BinaryPrimitives.ReadInt64BigEndian(ElementRow.ElementOf(key).Span);

    public static ReadOnlyMemory<byte> FieldOf(ReadOnlyMemory<byte> key) => ElementRow.ElementOf(key)[sizeof(long)..];

    /// <summary>Those that have ended at a time.</summary>
    /// <param name="firstMs">None ends before: there many may have stood that are deleted, which would take their time.</param>
    public static RowRange EndedBy(ReadOnlySpan<byte> endsId, long firstMs, long nowMs) =>
        new(KeyOf(endsId, firstMs), KeyOf(endsId, nowMs + 1));
}
