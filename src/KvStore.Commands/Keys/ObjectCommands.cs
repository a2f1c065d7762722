using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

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
            new("freq", arity: 3, AclCategories.Read, "FREQ <key>", ObjectFrequency),
            new("idletime", arity: 3, AclCategories.Read, "IDLETIME <key>", ObjectIdleTime),
            new("refcount", arity: 3, AclCategories.Read, "REFCOUNT <key>", ObjectReferenceCount),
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
            DataType.String when Arguments.TryParseInteger(value.Span, out _) => "int",
            DataType.String when value.Length <= MaxEmbeddedStringBytes => "embstr",
            DataType.String or DataType.ChunkedString => "raw",
            _ => GetCollectionEncoding(txn, key, type),
        };
    }

    /// <summary><c>OBJECT FREQ key</c>. Unlike Redis's counter, the result is not logarithmic.</summary>
    private static Reply ObjectFrequency(Transaction txn, Arguments request)
    {
        if (txn.Read(request[2].Span).Value is null)
        {
            return Reply.Null;
        }

        if (!txn.GetEvictionGroup().Policy.IsLfu)
        {
            return Reply.Error("ERR An LFU maxmemory policy is not selected, access frequency not tracked.");
        }

        return txn.GetFrequency(request[2].Span) is { } frequency
            ? frequency
            : Reply.Error("ERR Only the leader counts how often keys are used. Ask the primary endpoint.");
    }

    /// <summary><c>OBJECT IDLETIME key</c>. The result is a lower bound; see <see cref="IdleTimes"/>.</summary>
    private static Reply ObjectIdleTime(Transaction txn, Arguments request)
    {
        if (txn.Read(request[2].Span).Value is null)
        {
            return Reply.Null;
        }

        return txn.GetEvictionGroup().Policy.IsLfu
            ? Reply.Error("ERR An LFU maxmemory policy is selected, idle time not tracked.")
            : txn.GetIdleSeconds(request[2].Span);
    }

    /// <summary><c>OBJECT REFCOUNT key</c>. Keys never share a value.</summary>
    private static Reply ObjectReferenceCount(Transaction txn, Arguments request) =>
        txn.Read(request[2].Span).Value is null ? Reply.Null : 1;

    private static string GetCollectionEncoding(Transaction txn, ReadOnlyMemory<byte> key, DataType type)
    {
        var collection = StoredCollection.Open(txn, key, txn.Read(key.Span));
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
