namespace KvStore.Storage;

/// <summary>
/// The layout of the rows of top-level keys. A <i>stored key</i> combines a client's key with the <i>namespace</i> that
/// holds its database; see <see cref="DatabaseCatalog"/>. The log, the cache and the engine know only stored keys.
/// </summary>
/// <remarks>
/// Namespace 0 stores a key as it is, like the releases that had one database of text keys. Only a key that is empty,
/// or starts with a byte that the state machine reserves, follows <see cref="EscapeMarker"/>. In any other namespace,
/// the key follows <see cref="NamespaceMarker"/> and the namespace's number (32 bits, big-endian). Each namespace is
/// thus one key range.
/// </remarks>
public static class StoredKey
{
    /// <summary>The most bytes that a stored key has in addition to the client's key.</summary>
    internal const int MaxPrefixBytes = 1 + sizeof(int);

    // No UTF-8 text starts with either byte.
    private const byte EscapeMarker = 0xF5;
    private const byte NamespaceMarker = 0xF6;

    private const int MaxStackBytes = 256;

    /// <summary>An upper bound for range deletions in any column family. No key starts with 0xFF.</summary>
    internal static readonly byte[] UpperBound = [.. Enumerable.Repeat((byte)0xFF, 1100)];

    /// <summary>Returns whether a key is its own stored key.</summary>
    internal static bool IsVerbatim(int ns, ReadOnlySpan<byte> key) =>
        ns == 0 && key is [> ExpiryIndexRow.Marker and < EscapeMarker, ..];

    /// <summary>Returns whether bytes are the stored form of any key.</summary>
    internal static bool IsValid(ReadOnlySpan<byte> stored) => stored switch
    {
        [EscapeMarker, .. var key] => !IsVerbatim(ns: 0, key),
        [NamespaceMarker, ..] => stored.Length >= MaxPrefixBytes && GetNamespace(stored) > 0,
        _ => IsVerbatim(ns: 0, stored),
    };

    /// <summary>Returns the stored key, which may be the given memory itself.</summary>
    internal static ReadOnlyMemory<byte> Encode(int ns, ReadOnlyMemory<byte> key)
    {
        if (IsVerbatim(ns, key.Span))
        {
            return key;
        }

        var stored = new byte[(ns == 0 ? 1 : MaxPrefixBytes) + key.Length];
        Encode(ns, key.Span, stored);
        return stored;
    }

    /// <summary>Returns the stored key without allocating: either the key itself, or the start of a buffer.</summary>
    /// <param name="buffer">Room for the key and <see cref="MaxPrefixBytes"/>.</param>
    internal static ReadOnlySpan<byte> Encode(int ns, ReadOnlySpan<byte> key, Span<byte> buffer)
    {
        if (IsVerbatim(ns, key))
        {
            return key;
        }

        buffer[0] = ns == 0 ? EscapeMarker : NamespaceMarker;
        var prefixBytes = 1;
        if (ns != 0)
        {
            BinaryPrimitives.WriteInt32BigEndian(buffer[1..], ns);
            prefixBytes = MaxPrefixBytes;
        }

        key.CopyTo(buffer[prefixBytes..]);
        return buffer[..(prefixBytes + key.Length)];
    }

    /// <summary>Extracts the client's key.</summary>
    public static ReadOnlyMemory<byte> Decode(ReadOnlyMemory<byte> stored) => stored[GetPrefixBytes(stored.Span)..];

    /// <summary>Extracts the namespace.</summary>
    public static int GetNamespace(ReadOnlySpan<byte> stored) =>
        stored is [NamespaceMarker, ..] ? BinaryPrimitives.ReadInt32BigEndian(stored[1..]) : 0;

    /// <summary>Returns the number of bytes that precede the client's key.</summary>
    internal static int GetPrefixBytes(ReadOnlySpan<byte> stored) => stored[0] switch
    {
        EscapeMarker => 1,
        NamespaceMarker => MaxPrefixBytes,
        _ => 0,
    };

    /// <summary>
    /// Returns the bytes with which all stored keys of a namespace start. There are none for namespace 0.
    /// </summary>
    internal static ReadOnlyMemory<byte> GetNamespacePrefix(int ns) => ns == 0 ? default : Encode(ns, default);

    /// <summary>Returns the range of the stored keys of a namespace whose client's key starts with a prefix.</summary>
    /// <remarks>The range is in the byte order of the client's keys, except that escaped keys come last.</remarks>
    /// <param name="after">A client's key after which the range starts, or null.</param>
    public static KeyRange GetRange(int ns, ReadOnlyMemory<byte> prefix = default, byte[]? after = null)
    {
        var range = ns == 0 && prefix.IsEmpty
            ? new KeyRange(default, [NamespaceMarker])
            : KeyRange.WithPrefix(Encode(ns, prefix));
        if (after is null)
        {
            return range;
        }

        var start = KeyRange.Successor(Encode(ns, after).Span);
        return KeyRange.IsBefore(range.Start.Span, start) ? range with { Start = start } : range;
    }

    /// <summary>Computes <see cref="KeyComparer.HashKey"/> of the stored key.</summary>
    public static int Hash(int ns, ReadOnlySpan<byte> key)
    {
        return IsVerbatim(ns, key) ? KeyComparer.HashKey(key) : HashEncoded(ns, key);

        static int HashEncoded(int ns, ReadOnlySpan<byte> key)
        {
            var maxBytes = MaxPrefixBytes + key.Length;
            var buffer = maxBytes <= MaxStackBytes ? stackalloc byte[MaxStackBytes] : new byte[maxBytes];
            return KeyComparer.HashKey(Encode(ns, key, buffer));
        }
    }
}
