using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>
/// The <c>MEMORY</c> command. Data lives on disk, so the replies are estimates that keep monitoring tools working.
/// </summary>
internal static class MemoryCommands
{
    // The approximate size of a stored row beyond its key and value.
    private const int RowOverheadBytes = 48;
    private const int MetadataBytes = 32;
    private const int DefaultSamples = 5;

    public static DataCommand[] All { get; } =
    [
        new("memory", arity: -2, ReadOnly, AclCategories.None, KeySpec.One(KeyAccess.None, index: 2),
        [
            new("doctor", arity: 2, AclCategories.None, "DOCTOR", Doctor),
            new("malloc-stats", arity: 2, AclCategories.None, "MALLOC-STATS", MallocStats),
            new("purge", arity: 2, AclCategories.None, "PURGE", Purge),
            new("stats", arity: 2, AclCategories.None, "STATS", Stats),
            new("usage", arity: -3, AclCategories.Read, "USAGE <key> [SAMPLES <count>]", Usage),
        ]),
    ];

    /// <summary><c>MEMORY DOCTOR</c></summary>
    private static Reply Doctor(Transaction txn, Arguments request) => Reply.Verbatim(
        "No memory problems to report: all data is on disk, and memory only caches recent reads and writes. "
        + "INFO memory shows this node's usage.\n");

    /// <summary><c>MEMORY MALLOC-STATS</c></summary>
    private static Reply MallocStats(Transaction txn, Arguments request) =>
        Reply.Verbatim("Memory is managed by the .NET runtime. GET /metrics on this node has its statistics.\n");

    /// <summary><c>MEMORY PURGE</c>. It does nothing, because the garbage collector releases unused memory.</summary>
    private static Reply Purge(Transaction txn, Arguments request) => Reply.Ok;

    /// <summary><c>MEMORY STATS</c></summary>
    private static Reply Stats(Transaction txn, Arguments request) => Reply.Map(
        "total.allocated", Environment.WorkingSet,
        "dataset.bytes", GC.GetTotalMemory(forceFullCollection: false));

    /// <summary>
    /// <c>MEMORY USAGE key [SAMPLES count]</c>. A collection's size is extrapolated from its first elements.
    /// </summary>
    private static Reply Usage(Transaction txn, Arguments request)
    {
        var key = request[2];
        var options = request.ParseOptions(3, "SAMPLES 1");
        var samples = options.GetInteger("SAMPLES", CommandException.Syntax, min: 0) ?? DefaultSamples;
        if (txn.Read(key.Span) is not { Value: not null } row)
        {
            return Reply.Null;
        }

        if (row.IsString)
        {
            return key.Length + StoredString.Open(txn, key, row).Length + RowOverheadBytes;
        }

        var collection = StoredCollection.Open(txn, key, row);
        var (elements, count) = GetElements(collection, row.Type);
        var sampledBytes = 0L;
        var sampledCount = 0L;
        foreach (var element in elements.Take(int.CreateSaturating(samples == 0 ? count : Math.Min(samples, count))))
        {
            collection.IgnoreValue(element);
            sampledBytes += element.Key.Length + element.Value.Length + RowOverheadBytes;
            sampledCount++;
        }

        var averageBytes = (double)sampledBytes / Math.Max(sampledCount, 1);
        return key.Length + MetadataBytes + RowOverheadBytes + (long)(averageBytes * count);
    }

    private static (IEnumerable<Row> Elements, long Count) GetElements(StoredCollection collection, DataType type)
    {
        if (type == DataType.Hash)
        {
            var hash = new RedisHash(collection);
            return (hash.Scan(), hash.Count);
        }

        var rows = type == DataType.List ? new RedisList(collection).Scan() : collection.Rows.Scan(KeyRange.All);
        return (rows, collection.Count);
    }
}
