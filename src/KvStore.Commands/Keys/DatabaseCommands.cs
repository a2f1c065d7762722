using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands that select, swap and flush the numbered databases. Each is atomic and O(1).</summary>
public static class DatabaseCommands
{
    private const AclCategories DangerousKeyspace = AclCategories.Keyspace | AclCategories.Dangerous;

    /// <summary>The declarations of <c>SELECT</c>, <c>SWAPDB</c>, <c>FLUSHDB</c> and <c>FLUSHALL</c>.</summary>
    public static DataCommand[] All { get; } =
    [
        new("select", arity: 2, Loading | Stale | Fast | SelectsDatabase, AclCategories.Connection, KeySpec.None,
            Select),
        new("swapdb", arity: 3, Write | Fast, DangerousKeyspace, KeySpec.None, SwapDb),
        new("flushdb", arity: -1, Write, DangerousKeyspace, KeySpec.None, Flush(static txn => txn.ClearDatabase())),
        new("flushall", arity: -1, Write, DangerousKeyspace, KeySpec.None, Flush(static txn => txn.DeleteAll())),
    ];

    /// <summary>Checks a database number from a request.</summary>
    /// <exception cref="CommandException">There is no such database.</exception>
    public static int ToDatabase(long number) =>
        IsDatabase(number) ? (int)number : throw new CommandException("ERR DB index is out of range");

    /// <summary>Returns the database that a <c>SELECT</c> chooses, or null if the request fails.</summary>
    public static int? TryGetSelected(Arguments request) =>
        Arguments.TryParseInteger(request[1].Span, out var number) && IsDatabase(number) ? (int)number : null;

    private static bool IsDatabase(long number) => number is >= 0 and < DatabaseCatalog.DatabaseCount;

    /// <summary><c>SELECT index</c> inside <c>MULTI</c> or a script.</summary>
    private static Reply Select(Transaction txn, Arguments request)
    {
        txn.Select(ToDatabase(request.GetInteger(1)));
        return Reply.Ok;
    }

    /// <summary><c>SWAPDB index1 index2</c></summary>
    private static Reply SwapDb(Transaction txn, Arguments request)
    {
        var first = request.GetInteger(1, "ERR invalid first DB index");
        var second = request.GetInteger(2, "ERR invalid second DB index");
        txn.SwapDatabases(ToDatabase(first), ToDatabase(second));
        return Reply.Ok;
    }

    /// <summary><c>FLUSHDB [ASYNC | SYNC]</c>, and likewise <c>FLUSHALL</c>.</summary>
    private static DataHandler Flush(Action<Transaction> deleteKeys) => (txn, request) =>
    {
        CommandException.ThrowIf(
            !IDataCaller.Require(txn).CanFlush,
            "ERR FLUSHALL and FLUSHDB are disabled because they delete every key on every node: "
            + "set ALLOW_FLUSH=true on the leader to enable them");
        CommandException.ThrowIf(
            request.Count > 2 || (request.Count == 2 && !request.Is(1, "ASYNC"u8) && !request.Is(1, "SYNC"u8)));
        deleteKeys(txn);
        return Reply.Ok;
    };
}
