using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>
/// The <c>MEMORY</c> command. Data lives on disk, so the replies are estimates that keep monitoring tools working.
/// </summary>
internal static class MemoryCommands
{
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
    /// <c>MEMORY USAGE key [SAMPLES count]</c>: about what the key counts toward a limit, which needs no samples.
    /// </summary>
    private static Reply Usage(Transaction txn, Arguments request)
    {
        _ = request.ParseOptions(3, "SAMPLES 1").GetInteger("SAMPLES", CommandException.Syntax, min: 0);
        var key = request[2];
        return txn.Read(key.Span) is { Value: not null } row
            ? key.Length + KeySize.OverheadBytes + row.Kind.GetSizeBytes(txn, key, row)
            : Reply.Null;
    }
}
