namespace KvStore.Storage;

/// <summary>
/// The key layout of collection elements (subkeys, in Kvrocks). Each element is a state machine row whose key is
/// <see cref="Marker"/>, the collection's ID and the element's name. Because the collection's own key is not part of
/// it, renaming a collection does not touch its elements.
/// </summary>
public static class ElementRow
{
    /// <summary>The first byte of element keys. Elements sort after every <see cref="StoredKey"/>.</summary>
    internal const byte Marker = 0xFE;

    /// <summary>The first byte of the IDs of search indexes, whose rows thus sort after all others.</summary>
    internal const byte IndexMarker = 0xFF;

    internal const int IdBytes = 16;

    /// <summary>The length of the marker and the ID.</summary>
    internal const int PrefixBytes = 1 + IdBytes;

    /// <summary>The reserved collection ID under which the script cache is stored.</summary>
    public static readonly ByteString ScriptsId = CreateReservedId(0);

    /// <summary>The reserved collection ID under which function libraries are stored.</summary>
    public static readonly ByteString FunctionsId = CreateReservedId(1);

    /// <summary>The reserved collection ID under which ACL users are stored.</summary>
    public static readonly ByteString UsersId = CreateReservedId(2);

    /// <summary>The reserved collection ID under which the <see cref="DatabaseCatalog"/> is stored.</summary>
    internal static readonly ByteString CatalogId = CreateReservedId(3);

    /// <summary>The ID of the list of <see cref="LazyFreeing"/>. Unlike reserved ones, it goes with all keys.</summary>
    internal static readonly ByteString FreeListId = CreateReservedId(4);

    /// <summary>The key after all reserved collections. Real IDs start with a time, so they sort after it.</summary>
    internal static readonly byte[] ReservedEnd = CreateKey(FreeListId.Span, default);

    /// <summary>Returns whether a row's key is that of an element, rather than a top-level key.</summary>
    public static bool IsElementKey(ReadOnlySpan<byte> key) => key is [Marker, ..];

    /// <summary>Returns whether a row belongs to a reserved collection, which deleting all keys leaves alone.</summary>
    internal static bool IsReservedKey(ReadOnlySpan<byte> key) =>
        IsElementKey(key) && key.SequenceCompareTo(ReservedEnd) < 0;

    /// <summary>Returns whether a row belongs to a search index.</summary>
    internal static bool IsIndexKey(ReadOnlySpan<byte> key) => key is [Marker, IndexMarker, ..];

    /// <summary>Returns whether an ID can be that of a client's collection.</summary>
    internal static bool IsCollectionId(ReadOnlySpan<byte> id) =>
        id.Length == IdBytes && id.SequenceCompareTo(FreeListId.Span) > 0;

    internal static byte[] CreateKey(ReadOnlySpan<byte> id, ReadOnlySpan<byte> element) => [Marker, .. id, .. element];

    /// <summary>Extracts the marker and the collection ID from an element key.</summary>
    internal static ReadOnlySpan<byte> GetCollectionPrefix(ReadOnlySpan<byte> key) => key[..PrefixBytes];

    internal static ByteString GetCollectionId(ReadOnlyMemory<byte> key) =>
        UnsafeByteOperations.UnsafeWrap(key[1..PrefixBytes]);

    internal static ReadOnlyMemory<byte> GetElement(ReadOnlyMemory<byte> key) => key[PrefixBytes..];

    internal static KeyRange GetRange(ReadOnlySpan<byte> id) => KeyRange.WithPrefix(CreateKey(id, default));

    private static ByteString CreateReservedId(byte number) => ByteString.CopyFrom([.. new byte[IdBytes - 1], number]);
}
