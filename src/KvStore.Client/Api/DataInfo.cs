namespace KvStore.Client;

/// <summary>The response to <c>GET /admin/data</c>: a page of a database's keys, from one node's own state.</summary>
/// <param name="KeyCounts">The number of keys in each of the 16 databases.</param>
/// <param name="Keys">Up to 50 keys, in byte order.</param>
/// <param name="HasMore">Whether further keys have the prefix.</param>
/// <param name="Version">A log index up to which the page reflects every write, from which to watch.</param>
public sealed record KeyPage(IReadOnlyList<long> KeyCounts, IReadOnlyList<KeyListing> Keys, bool HasMore, long Version)
{
    /// <summary>The size, the limit and the eviction policy of the database.</summary>
    public DatabaseInfo? Database { get; init; }

    /// <summary>The search indexes of the database.</summary>
    public IReadOnlyList<IndexListing> Indexes { get; init; } = [];
}

/// <summary>A search index.</summary>
/// <param name="NameBase64">Its name, which is base64 in JSON.</param>
/// <param name="Definition">The start of what followed the name in <c>FT.CREATE</c> and <c>FT.ALTER</c>.</param>
/// <param name="IsBuilding">Whether the leader is still adding the keys that existed before.</param>
public sealed record IndexListing(byte[] NameBase64, string Definition, bool IsBuilding);

/// <summary>The response to <c>GET /admin/data/search</c>: a page of a query's documents.</summary>
/// <param name="Total">The number of all matches.</param>
/// <param name="Keys">Up to 50 of them, in the order of <c>FT.SEARCH</c>.</param>
public sealed record SearchPage(long Total, IReadOnlyList<KeyListing> Keys);

/// <summary>A key without its value.</summary>
/// <param name="KeyBase64">The key, which is base64 in JSON.</param>
/// <param name="Type">One of the <see cref="KeyTypes"/>.</param>
/// <param name="Size">The bytes of a string or a document, or the number of elements of a collection.</param>
/// <param name="TtlMs">The time until the key expires; null if it has no TTL.</param>
/// <param name="Version">The log index of the key's last change.</param>
/// <param name="Etag">The value for <see cref="DataEdit.IfMatch"/>.</param>
public sealed record KeyListing(byte[] KeyBase64, string Type, long Size, long? TtlMs, long Version, string Etag);

/// <summary>The response to <c>GET /admin/data/sizes</c>: a summary of the next keys of a database.</summary>
/// <param name="Types">The totals of those keys.</param>
/// <param name="Largest">The largest of them, largest first.</param>
/// <param name="NextBase64">The <c>start_base64</c> of the next page; null on the last.</param>
public sealed record SizePage(IReadOnlyList<TypeTotal> Types, IReadOnlyList<SizedKey> Largest, byte[]? NextBase64)
{
    /// <summary>The highest <c>limit</c> on <see cref="Largest"/>.</summary>
    public const int MaxLargest = 1_000;
}

/// <summary>The number and the size of keys that have one of the <see cref="KeyTypes"/>.</summary>
public sealed record TypeTotal(string Type, long Keys, long SizeBytes);

/// <summary>A key with its size.</summary>
/// <param name="KeyBase64">The key, which is base64 in JSON.</param>
/// <param name="Type">One of the <see cref="KeyTypes"/>.</param>
/// <param name="Length">The bytes of a string or a document, or the number of elements of a collection.</param>
/// <param name="SizeBytes">What it counts toward a database's limit.</param>
public sealed record SizedKey(byte[] KeyBase64, string Type, long Length, long SizeBytes);

/// <summary>The response to <c>GET /admin/data/value</c>: a page of one value, from one node's own state.</summary>
/// <param name="Key">Null if the key does not exist.</param>
/// <param name="Elements">The elements. A page of a string is one element.</param>
/// <param name="Next">The <c>cursor</c> of the next page; null on the last.</param>
public sealed record ValuePage(KeyListing? Key, IReadOnlyList<ValueElement> Elements, string? Next);

/// <summary>One element of a value. Its name and its value are each truncated to 16 KiB.</summary>
/// <param name="NameBase64">A field, a member, a list's index, a stream entry's ID, or a string's offset.</param>
/// <param name="ValueBase64">The value, a score, or a stream entry's fields on a line each. Empty in a set.</param>
/// <param name="NameBytes">The length of the whole name.</param>
/// <param name="ValueBytes">The length of the whole value.</param>
public sealed record ValueElement(byte[] NameBase64, byte[] ValueBase64, int NameBytes, int ValueBytes);

/// <summary>The body of <c>POST /admin/data/value</c>: one change to one key.</summary>
/// <param name="Operation">One of the constants of this type.</param>
/// <param name="KeyBase64">The key.</param>
/// <param name="Type">For <see cref="Put"/> and <see cref="Remove"/>, one of the <see cref="KeyTypes"/>.</param>
/// <param name="NameBase64">The element's name. Empty appends to a list. For a new stream entry, its field.</param>
/// <param name="ValueBase64">The new value or score.</param>
public sealed record DataEdit(string Operation, byte[] KeyBase64, string Type, byte[] NameBase64, byte[] ValueBase64)
{
    /// <summary>Adds or replaces an element, or replaces a string. The key keeps its TTL.</summary>
    public const string Put = "put";

    /// <summary>Removes an element.</summary>
    public const string Remove = "remove";

    /// <summary>Deletes the key.</summary>
    public const string Delete = "delete";

    /// <summary>Sets the TTL to the value, in seconds such as 90.5, or removes it if the value is empty.</summary>
    public const string Expire = "expire";

    /// <summary>The ETag that the key must have, or <c>*</c> if it must exist; null for no condition.</summary>
    public string? IfMatch { get; init; }

    /// <summary><c>*</c> if the key must not exist; null for no condition.</summary>
    public string? IfNoneMatch { get; init; }
}

/// <summary>The names of the data types in the HTTP API.</summary>
public static class KeyTypes
{
    /// <summary>A string, which includes bitmaps and HyperLogLogs.</summary>
    public const string Text = "string";

    /// <summary>Fields with values.</summary>
    public const string Hash = "hash";

    /// <summary>Values in the order of their indexes.</summary>
    public const string List = "list";

    /// <summary>Distinct members.</summary>
    public const string Set = "set";

    /// <summary>Members with scores, which includes geospatial indexes.</summary>
    public const string SortedSet = "sorted_set";

    /// <summary>Entries in the order of their IDs.</summary>
    public const string Stream = "stream";

    /// <summary>A JSON document.</summary>
    public const string Json = "json";

    /// <summary>Returns whether a value of a type is one text, whose size is in bytes, and has no elements.</summary>
    public static bool IsText(string type) => type is Text or Json;
}
