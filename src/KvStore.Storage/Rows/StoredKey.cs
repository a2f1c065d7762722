using KvStore.Storage.Trees;

namespace KvStore.Storage;

/// <summary>
/// The layout of the rows of top-level keys. A <i>stored key</i> combines a client's key with the <i>space</i> that
/// holds its database; see <see cref="DatabaseCatalog"/>. The log, the cache and the engine know only stored keys.
/// </summary>
/// <remarks>
/// Space 0 stores a key as it is, like the releases that had one database of text keys. Only a key that is empty, or
/// starts with a byte that the state machine reserves, follows <see cref="EscapeMarker"/>. In any other space, the key
/// follows <see cref="SpaceMarker"/> and the space's number (32 bits, big-endian). Each space is thus one key range.
/// </remarks>
internal static class StoredKey
{
    /// <summary>The most bytes that a stored key has in addition to the client's key.</summary>
    public const int MaxPrefixBytes = 1 + sizeof(int);

    // No UTF-8 text starts with either byte.
    private const byte EscapeMarker = 0xF5;
    private const byte SpaceMarker = 0xF6;

    private const int MaxStackBytes = 256;

    /// <summary>Returns whether a key is its own stored key.</summary>
    public static bool IsVerbatim(int space, ReadOnlySpan<byte> key) =>
        space == 0 && key is [> ExpiryIndexRow.Marker and < EscapeMarker, ..];

    /// <summary>Returns the stored key, which may be the given memory itself.</summary>
    public static ReadOnlyMemory<byte> Encode(int space, ReadOnlyMemory<byte> key)
    {
        if (IsVerbatim(space, key.Span))
        {
            return key;
        }

        var stored = new byte[(space == 0 ? 1 : MaxPrefixBytes) + key.Length];
        Encode(space, key.Span, stored);
        return stored;
    }

    /// <summary>Returns the stored key without allocating: either the key itself, or the start of a buffer.</summary>
    /// <param name="buffer">Room for the key and <see cref="MaxPrefixBytes"/>.</param>
    public static ReadOnlySpan<byte> Encode(int space, ReadOnlySpan<byte> key, Span<byte> buffer)
    {
        if (IsVerbatim(space, key))
        {
            return key;
        }

        buffer[0] = space == 0 ? EscapeMarker : SpaceMarker;
        var prefixBytes = 1;
        if (space != 0)
        {
            BinaryPrimitives.WriteInt32BigEndian(buffer[1..], space);
            prefixBytes = MaxPrefixBytes;
        }

        key.CopyTo(buffer[prefixBytes..]);
        return buffer[..(prefixBytes + key.Length)];
    }

    /// <summary>Extracts the client's key.</summary>
    public static ReadOnlyMemory<byte> Decode(ReadOnlyMemory<byte> stored) => stored.Span[0] switch
    {
        EscapeMarker => stored[1..],
        SpaceMarker => stored[MaxPrefixBytes..],
        _ => stored,
    };

    /// <summary>Extracts the space.</summary>
    public static int GetSpace(ReadOnlySpan<byte> stored) =>
        stored is [SpaceMarker, ..] ? BinaryPrimitives.ReadInt32BigEndian(stored[1..]) : 0;

    /// <summary>Returns the bytes with which all stored keys of a space start. There are none for space 0.</summary>
    public static ReadOnlyMemory<byte> GetSpacePrefix(int space) => space == 0 ? default : Encode(space, default);

    /// <summary>Returns the range of the stored keys of a space whose client's key starts with a prefix.</summary>
    /// <remarks>The range is in the byte order of the client's keys, except that escaped keys come last.</remarks>
    /// <param name="after">A client's key after which the range starts, or null.</param>
    public static KeyRange GetRange(int space, ReadOnlyMemory<byte> prefix = default, byte[]? after = null)
    {
        var range = space == 0 && prefix.IsEmpty
            ? new KeyRange(default, [SpaceMarker])
            : KeyRange.WithPrefix(Encode(space, prefix));
        if (after is null)
        {
            return range;
        }

        var start = KeyRange.Successor(Encode(space, after).Span);
        return KeyRange.IsBefore(range.Start.Span, start) ? range with { Start = start } : range;
    }

    /// <summary>Computes <see cref="KeyChangeTracker.HashKey"/> of the stored key.</summary>
    public static int Hash(int space, ReadOnlySpan<byte> key)
    {
        return IsVerbatim(space, key) ? KeyChangeTracker.HashKey(key) : HashEncoded(space, key);

        static int HashEncoded(int space, ReadOnlySpan<byte> key)
        {
            var maxBytes = MaxPrefixBytes + key.Length;
            var buffer = maxBytes <= MaxStackBytes ? stackalloc byte[MaxStackBytes] : new byte[maxBytes];
            return KeyChangeTracker.HashKey(Encode(space, key, buffer));
        }
    }
}
