using KvStore.Storage.Trees;

namespace KvStore.Storage;

/// <summary>
/// The layout of the expiry index, through which the leader finds expired keys without scanning the keyspace. Each key
/// with a <see cref="KeySummary.NextExpiryMs"/> has an empty row whose key is <see cref="Marker"/> followed by its
/// name: the big-endian time and the key. Each node derives the index from the log.
/// </summary>
internal static class ExpiryIndexRow
{
    /// <summary>The first byte of index rows. No valid key starts with it, so they sort before all keys.</summary>
    public const byte Marker = 0;

    public static byte[] CreateName(long expiresAtMs, ReadOnlySpan<byte> key) =>
        FieldExpiryRow.CreateName(expiresAtMs, key);

    /// <summary>Returns the row's key in the state machine.</summary>
    public static byte[] CreateKey(ReadOnlySpan<byte> name) => [Marker, .. name];

    /// <summary>Extracts the key that a row lists from the row's name.</summary>
    public static ReadOnlyMemory<byte> GetKey(ReadOnlyMemory<byte> name) => name[sizeof(long)..];

    /// <summary>Returns the range of the names whose time is at or before <paramref name="nowMs"/>.</summary>
    public static KeyRange GetDueRange(long nowMs) => new(default, CreateName(nowMs + 1, default));
}
