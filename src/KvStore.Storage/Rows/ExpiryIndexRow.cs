namespace KvStore.Storage;

/// <summary>
/// The layout of the expiry index, through which the leader finds expired keys without scanning the keyspace. Each key
/// with a <see cref="KeySummary.NextExpiryMs"/> has an empty row whose key is <see cref="Marker"/> followed by its
/// name: the prefix of the key's namespace, the big-endian time and the stored key. Each node derives it from the log.
/// </summary>
internal static class ExpiryIndexRow
{
    /// <summary>The first byte of index rows. They sort before every <see cref="StoredKey"/>.</summary>
    public const byte Marker = 0;

    public static byte[] CreateName(long expiresAtMs, ReadOnlySpan<byte> storedKey) =>
        CreateName(StoredKey.GetNamespace(storedKey), expiresAtMs, storedKey);

    /// <summary>Returns the row's key in the state machine.</summary>
    public static byte[] CreateKey(long expiresAtMs, ReadOnlySpan<byte> storedKey)
    {
        var prefixBytes = StoredKey.GetNamespace(storedKey) == 0 ? 0 : StoredKey.MaxPrefixBytes;
        Span<byte> before = stackalloc byte[1 + prefixBytes];
        before[0] = Marker;
        storedKey[..prefixBytes].CopyTo(before[1..]);
        return BigEndian.Encode(expiresAtMs, before, after: storedKey);
    }

    /// <summary>Extracts the stored key that a row lists from the row's name.</summary>
    public static ReadOnlyMemory<byte> GetKey(ReadOnlyMemory<byte> name) =>
        SkipNamespace(name)[sizeof(long)..];

    /// <summary>Extracts the time from a row's name.</summary>
    public static long GetExpiry(ReadOnlyMemory<byte> name) =>
        BinaryPrimitives.ReadInt64BigEndian(SkipNamespace(name).Span);

    /// <summary>Returns the range of a namespace's names whose time is at or before <paramref name="nowMs"/>.</summary>
    public static KeyRange GetDueRange(int ns, long nowMs) =>
        new(StoredKey.GetNamespacePrefix(ns), CreateName(ns, nowMs + 1, storedKey: default));

    private static ReadOnlyMemory<byte> SkipNamespace(ReadOnlyMemory<byte> name) =>
        name[(StoredKey.GetNamespace(name.Span) == 0 ? 0 : StoredKey.MaxPrefixBytes)..];

    // Times are positive, so the names of namespace 0 cannot be mistaken for those with a prefix.
    private static byte[] CreateName(int ns, long expiresAtMs, ReadOnlySpan<byte> storedKey) =>
        BigEndian.Encode(expiresAtMs, before: StoredKey.GetNamespacePrefix(ns).Span, after: storedKey);
}
