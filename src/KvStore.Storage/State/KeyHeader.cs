namespace KvStore.Storage;

/// <summary>What eviction and a <see cref="KeySurvey"/> need to know of a key's row.</summary>
/// <param name="Key">The <see cref="StoredKey"/>.</param>
/// <param name="Index">The log index of the entry that wrote the row.</param>
/// <param name="SizeBytes">See <see cref="KeySize"/>.</param>
/// <param name="Length">The bytes of a text, or the elements of a collection.</param>
public readonly record struct KeyHeader(
    ReadOnlyMemory<byte> Key, long Index, KeySummary Summary, long SizeBytes, long Length)
{
    private const int LookupBatchKeys = 128; // It bounds the values that are in memory at once.

    /// <summary>The expiry in cluster time, or 0 if there is no TTL.</summary>
    public long ExpiresAtMs => Summary.ExpiresAtMs;

    internal static KeyHeader Of(in StateRow row) => new(
        row.Key,
        row.Index,
        KeySummary.Of(row),
        KeySize.Of(row) + KeySize.OverheadBytes,
        ReadLength(row.Type.IsInline, row.Value.Span));

    /// <summary>Describes a row in its stored form, and copies its key.</summary>
    internal static KeyHeader OfStored(ReadOnlySpan<byte> key, ReadOnlySpan<byte> row) => new(
        key.ToArray(),
        BinaryPrimitives.ReadInt64BigEndian(row),
        KeySummary.OfStored(row),
        KeySize.OfStored(key, row) + KeySize.OverheadBytes,
        ReadLength(StateRow.DecodeType(row).IsInline, row[StateRow.HeaderBytes..]));

    /// <summary>Adds the headers of those stored keys that exist, without caching their values.</summary>
    internal static void LookUp(KeySource source, List<ReadOnlyMemory<byte>> keys, List<KeyHeader> headers)
    {
        var rows = new Dictionary<ReadOnlyMemory<byte>, ReadResult>(KeyComparer.Instance);
        for (var first = 0; first < keys.Count; first += LookupBatchKeys)
        {
            rows.Clear();
            source.ReadMany(keys.GetRange(first, Math.Min(LookupBatchKeys, keys.Count - first)), maxCached: 0, rows);
            foreach (var (key, row) in rows)
            {
                if (row.Value is { } value)
                {
                    headers.Add(Of(new StateRow(key, row.Position.Index, value, row.ExpiresAtMs, row.Type)));
                }
            }
        }
    }

    private static long ReadLength(bool isInline, ReadOnlySpan<byte> value) =>
        isInline ? value.Length : CollectionMetadata.ReadLength(value);
}
