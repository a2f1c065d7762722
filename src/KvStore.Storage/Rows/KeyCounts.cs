namespace KvStore.Storage;

/// <summary>Totals over the keys of one namespace, including the expired keys that have not been deleted yet.</summary>
/// <param name="ExpirySumMs">The sum of the expiry times of the keys with a TTL, for their average.</param>
public readonly record struct KeyCounts(
    long Keys, long KeysWithExpiry, long HashesWithFieldExpiry, Int128 ExpirySumMs)
{
    internal const int EncodedBytes = 40;

    internal static KeyCounts Decode(ReadOnlySpan<byte> bytes) => new(
        BinaryPrimitives.ReadInt64BigEndian(bytes),
        BinaryPrimitives.ReadInt64BigEndian(bytes[8..]),
        BinaryPrimitives.ReadInt64BigEndian(bytes[16..]),
        BinaryPrimitives.ReadInt128BigEndian(bytes[24..]));

    /// <summary>Returns the totals after one key has changed.</summary>
    internal KeyCounts Replace(in KeySummary before, in KeySummary after) => new(
        Keys + Difference(before.Exists, after.Exists),
        KeysWithExpiry + Difference(before.ExpiresAtMs != 0, after.ExpiresAtMs != 0),
        HashesWithFieldExpiry + Difference(before.FieldExpiryMs != 0, after.FieldExpiryMs != 0),
        ExpirySumMs + after.ExpiresAtMs - before.ExpiresAtMs);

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
