namespace KvStore.Storage;

/// <summary>Totals over the keys of one namespace, including the expired keys that have not been deleted yet.</summary>
/// <param name="ExpirySumMs">The sum of the expiry times of the keys with a TTL, for their average.</param>
public readonly record struct KeyCounts(
    long Keys, long KeysWithExpiry, long HashesWithFieldExpiry, Int128 ExpirySumMs)
{
    internal const int EncodedBytes = 40;

    /// <summary>The sum of the keys' sizes; see <see cref="KeySize"/>.</summary>
    public long SizeBytes => Keys == 0 ? 0 : Math.Max(0, RowBytes) + (Keys * KeySize.OverheadBytes);

    /// <summary>
    /// That sum without the overhead of the keys. It is not part of the encoded form. After an upgrade from format 5,
    /// it is off by a constant until the keys have been measured.
    /// </summary>
    internal long RowBytes { get; init; }

    internal static KeyCounts Decode(ReadOnlySpan<byte> bytes) => new(
        BinaryPrimitives.ReadInt64BigEndian(bytes),
        BinaryPrimitives.ReadInt64BigEndian(bytes[8..]),
        BinaryPrimitives.ReadInt64BigEndian(bytes[16..]),
        BinaryPrimitives.ReadInt128BigEndian(bytes[24..]));

    /// <summary>Returns the totals after one key has changed.</summary>
    /// <param name="addedBytes">The change in <see cref="RowBytes"/>.</param>
    internal KeyCounts Replace(in KeySummary before, in KeySummary after, long addedBytes = 0) => Add(new KeyCounts(
        Difference(before.Exists, after.Exists),
        Difference(before.ExpiresAtMs != 0, after.ExpiresAtMs != 0),
        Difference(before.FieldExpiryMs != 0, after.FieldExpiryMs != 0),
        (Int128)after.ExpiresAtMs - before.ExpiresAtMs)
    {
        RowBytes = addedBytes,
    });

    internal KeyCounts Add(in KeyCounts other) => new(
        Keys + other.Keys,
        KeysWithExpiry + other.KeysWithExpiry,
        HashesWithFieldExpiry + other.HashesWithFieldExpiry,
        ExpirySumMs + other.ExpirySumMs)
    {
        RowBytes = RowBytes + other.RowBytes,
    };

    internal byte[] Encode()
    {
        var bytes = new byte[EncodedBytes];
        BinaryPrimitives.WriteInt64BigEndian(bytes, Keys);
        BinaryPrimitives.WriteInt64BigEndian(bytes.AsSpan(8), KeysWithExpiry);
        BinaryPrimitives.WriteInt64BigEndian(bytes.AsSpan(16), HashesWithFieldExpiry);
        BinaryPrimitives.WriteInt128BigEndian(bytes.AsSpan(24), ExpirySumMs);
        return bytes;
    }

    private static int Difference(bool before, bool after) => (after ? 1 : 0) - (before ? 1 : 0);
}
