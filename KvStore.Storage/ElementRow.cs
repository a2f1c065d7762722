namespace KvStore.Storage;

/// <summary>
/// The key layout of collection elements (subkeys, in Kvrocks). Each element is a state machine row whose key is
/// <see cref="Marker"/>, the collection's ID and the element's name. Because the collection's own key is not part of
/// it, renaming a collection does not touch its elements.
/// </summary>
internal static class ElementRow
{
    /// <summary>The first byte of element keys. It does not occur in UTF-8, so elements sort after all keys.</summary>
    public const byte Marker = 0xFE;

    /// <summary>The length of a collection ID.</summary>
    public const int IdBytes = 16;

    /// <summary>The reserved collection ID under which the script cache is stored.</summary>
    public static readonly byte[] ScriptsId = new byte[IdBytes];

    /// <summary>The reserved collection ID under which function libraries are stored.</summary>
    public static readonly byte[] FunctionsId = [.. new byte[IdBytes - 1], 1];

    /// <summary>The reserved collection ID under which ACL users are stored. All real IDs sort after it.</summary>
    public static readonly byte[] UsersId = [.. new byte[IdBytes - 1], 2];

    public static bool IsElementKey(ReadOnlySpan<byte> key) => key is [Marker, ..];

    public static byte[] CreateKey(ReadOnlySpan<byte> id, ReadOnlySpan<byte> element) => [Marker, .. id, .. element];

    /// <summary>
    /// Returns an entry's writes to top-level keys. These include every modified collection, because a change to an
    /// element always rewrites the collection's metadata.
    /// </summary>
    public static IEnumerable<Entry> GetTopLevelWrites(Entry entry) =>
        entry.Writes.Where(write => !IsElementKey(write.Key.Span));

    /// <summary>Extracts the marker and the collection ID from an element key.</summary>
    public static ReadOnlySpan<byte> GetCollectionPrefix(ReadOnlySpan<byte> key) => key[..(1 + IdBytes)];

    /// <summary>Extracts the element's name within its collection from an element key.</summary>
    public static ReadOnlyMemory<byte> GetElement(ReadOnlyMemory<byte> key) => key[(1 + IdBytes)..];

    /// <summary>Returns the range of a collection's elements whose names start with a prefix.</summary>
    public static RowRange GetRange(ReadOnlySpan<byte> id, ReadOnlySpan<byte> prefix = default)
    {
        var start = CreateKey(id, prefix);
        return new RowRange(start, GetUpperBound(start));
    }

    /// <summary>Returns the smallest key that is greater than every key with the given prefix.</summary>
    public static byte[] GetUpperBound(ReadOnlySpan<byte> prefix)
    {
        var bound = prefix.TrimEnd((byte)0xFF).ToArray();
        bound[^1]++;
        return bound;
    }
}
