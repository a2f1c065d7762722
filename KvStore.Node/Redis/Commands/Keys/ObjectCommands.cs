using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Node.Redis.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>
/// The <c>OBJECT</c> command, for tools that inspect values. Redis's in-memory encodings do not exist here, so it
/// reports the encoding that Redis would choose for a new value under its default configuration.
/// </summary>
internal static class ObjectCommands
{
    private const int MaxEmbeddedStringBytes = 44;
    private const int MaxListListpackBytes = 8 << 10; // list-max-listpack-size -2
    private const int ListpackOverheadBytes = 7;
    private const int MinListpackEntryOverheadBytes = 2;

    public static DataCommand[] All { get; } =
    [
        new("object", arity: 3, ReadOnly, AclCategories.Keyspace, KeySpec.One(KeyAccess.None, index: 2),
        [
            new("encoding", arity: 3, AclCategories.Read, "ENCODING <key>", ObjectEncoding),
            new("freq", arity: 3, AclCategories.Read, "FREQ <key>", ObjectFreq),
            new("idletime", arity: 3, AclCategories.Read, "IDLETIME <key>", ObjectIdleTime),
            new("refcount", arity: 3, AclCategories.Read, "REFCOUNT <key>", ObjectRefCount),
        ]),
    ];

    /// <summary><c>OBJECT ENCODING key</c></summary>
    private static Reply ObjectEncoding(Transaction txn, Arguments request)
    {
        var key = request[2];
        if (txn.Read(key.Span) is not { Value: { } value, Type: var type })
        {
            return Reply.Null;
        }

        return type switch
        {
            DataType.String => GetStringEncoding(value.Span),
            DataType.ChunkedString => "raw",
            _ => GetCollectionEncoding(txn, key, type),
        };
    }

    /// <summary><c>OBJECT FREQ key</c>. It fails for an existing key, as in Redis without an LFU policy.</summary>
    private static Reply ObjectFreq(Transaction txn, Arguments request) =>
        txn.Read(request[2].Span).Value is null
            ? Reply.Null
            : Reply.Error("ERR An LFU maxmemory policy is not selected, access frequency not tracked.");

    /// <summary><c>OBJECT IDLETIME key</c>. It fails for an existing key.</summary>
    private static Reply ObjectIdleTime(Transaction txn, Arguments request) =>
        txn.Read(request[2].Span).Value is null ? Reply.Null : Reply.Error("ERR idle time is not tracked");

    /// <summary><c>OBJECT REFCOUNT key</c></summary>
    private static Reply ObjectRefCount(Transaction txn, Arguments request) =>
        txn.Read(request[2].Span).Value is null ? Reply.Null : 1;

    private static string GetStringEncoding(ReadOnlySpan<byte> value)
    {
        if (Arguments.TryParseInteger(value, out _))
        {
            return "int";
        }

        return value.Length <= MaxEmbeddedStringBytes ? "embstr" : "raw";
    }

    private static string GetCollectionEncoding(Transaction txn, ReadOnlyMemory<byte> key, DataType type)
    {
        var collection = StoredCollection.Find(txn, key, type)!;
        return type switch
        {
            DataType.Hash => new RedisHash(collection).FitsListpack() ? "listpack" : "hashtable",
            DataType.Set when new RedisSet(collection).FitsIntset() => "intset",
            DataType.Set => new RedisSet(collection).FitsListpack() ? "listpack" : "hashtable",
            DataType.SortedSet => new RedisSortedSet(collection).FitsListpack() ? "listpack" : "skiplist",
            DataType.List => ListFitsListpack(new RedisList(collection)) ? "listpack" : "quicklist",
            _ => "stream",
        };
    }

    // Estimates the listpack's size, and stops reading as soon as the limit is exceeded.
    private static bool ListFitsListpack(RedisList list)
    {
        var bytes = ListpackOverheadBytes + (list.Count * MinListpackEntryOverheadBytes);
        var elements = list.Scan();
        while (bytes <= MaxListListpackBytes && elements.MoveNext())
        {
            bytes += elements.Current.Value.Length;
        }

        return bytes <= MaxListListpackBytes;
    }
}
