namespace KvStore.Storage;

/// <summary>A row of the state machine, or a pending write or tombstone that overlays one.</summary>
/// <param name="Index">The log index of the entry that wrote the row. The HTTP API calls it the version.</param>
/// <param name="ExpiresAtMs">
/// The expiry in cluster time (milliseconds), or 0 if there is no TTL. Negative sentinels mark tombstones.
/// </param>
public readonly record struct StateRow(
    ReadOnlyMemory<byte> Key,
    long Index,
    ReadOnlyMemory<byte> Value,
    long ExpiresAtMs = 0,
    DataType Type = DataType.String) : IKeyed
{
    /// <summary>The size of the header before a stored value: index and expiry (both big-endian), then type.</summary>
    internal const int HeaderBytes = (2 * sizeof(long)) + 1;

    // A tombstone is a row that expired before any real time, so TTL filters drop tombstones as well.
    private const long DeletedMs = long.MinValue;
    private const long ExpiredMs = long.MinValue + 1;

    /// <summary>Whether this is a tombstone.</summary>
    public bool IsDeleted => ExpiresAtMs <= ExpiredMs;

    /// <summary>Whether this is a tombstone written by active expiration.</summary>
    public bool IsExpiration => ExpiresAtMs == ExpiredMs;

    /// <summary>Returns the tombstone that deletes a key.</summary>
    /// <param name="isExpiration">Whether the key is deleted because it has expired.</param>
    internal static StateRow Deletion(ReadOnlyMemory<byte> key, bool isExpiration = false) =>
        new(key, 0, default, isExpiration ? ExpiredMs : DeletedMs);

    /// <summary>Decodes a stored row. The result refers to the given memory, which must not change.</summary>
    internal static StateRow Decode(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> row)
    {
        var index = BinaryPrimitives.ReadInt64BigEndian(row.Span);
        return new StateRow(key, index, row[HeaderBytes..], DecodeExpiry(row.Span), DecodeType(row.Span));
    }

    internal static long DecodeExpiry(ReadOnlySpan<byte> row) =>
        BinaryPrimitives.ReadInt64BigEndian(row[sizeof(long)..]);

    internal static DataType DecodeType(ReadOnlySpan<byte> row) => DecodeType(row[HeaderBytes - 1]);

    /// <summary>Returns the type that a byte stands for, in the state and in the log.</summary>
    internal static DataType DecodeType(byte code) => (DataType)code;

    /// <summary>Returns where a scan from a key must start so that it skips the expiry index.</summary>
    internal static ReadOnlyMemory<byte> GetSeekKey(ReadOnlyMemory<byte> key) =>
        key.Span is [] or [ExpiryIndexRow.Marker, ..] ? new byte[] { ExpiryIndexRow.Marker + 1 } : key;

    /// <summary>Merges two sorted runs. For equal keys the newer row wins. Tombstones are kept.</summary>
    internal static IEnumerable<StateRow> Merge(IEnumerable<StateRow> newer, IEnumerable<StateRow> older)
    {
        using var newerRows = newer.GetEnumerator();
        var hasNewer = newerRows.MoveNext();
        foreach (var olderRow in older)
        {
            while (hasNewer && newerRows.Current.Key.Span.SequenceCompareTo(olderRow.Key.Span) < 0)
            {
                yield return newerRows.Current;
                hasNewer = newerRows.MoveNext();
            }

            var isOverridden = hasNewer && newerRows.Current.Key.Span.SequenceEqual(olderRow.Key.Span);
            if (!isOverridden)
            {
                yield return olderRow;
            }
        }

        while (hasNewer)
        {
            yield return newerRows.Current;
            hasNewer = newerRows.MoveNext();
        }
    }

    /// <summary>Returns the row of a chunked string as that of an inline one, with all of its bytes.</summary>
    internal StateRow WithWholeString(ReadOnlyMemory<byte> value) =>
        this with { Value = value, Type = DataType.String };

    /// <summary>Writes the stored form of the row: the header followed by the value.</summary>
    internal void Encode(IBufferWriter<byte> output)
    {
        var row = output.GetSpan(HeaderBytes + Value.Length);
        BinaryPrimitives.WriteInt64BigEndian(row, Index);
        BinaryPrimitives.WriteInt64BigEndian(row[sizeof(long)..], ExpiresAtMs);
        row[HeaderBytes - 1] = (byte)Type;
        Value.Span.CopyTo(row[HeaderBytes..]);
        output.Advance(HeaderBytes + Value.Length);
    }
}
