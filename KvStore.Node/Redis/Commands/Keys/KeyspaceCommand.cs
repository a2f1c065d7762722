using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>A read-only command that looks at the whole keyspace instead of naming its keys.</summary>
/// <remarks>
/// Inside <c>MULTI</c> or a script, it is validated like any other read. On its own, it is not: it conflicts with every
/// new key, so it would never pass under write load. It waits for the connection's earlier commands instead, so that it
/// sees the client's own pipelined writes.
/// </remarks>
internal sealed class KeyspaceCommand(
    string name, int arity, CommandFlags flags, AclCategories categories, DataHandler handler)
    : DataCommand(name, arity, flags, categories, KeySpec.None, handler)
{
    public override ValueTask ExecuteAsync(RedisConnection connection, Arguments request) =>
        connection.ExecuteInOrderAsync(ReadAsync, request);

    /// <summary>Executes a request and empties the read set, so that no concurrent write causes a retry.</summary>
    public Reply ExecuteUnvalidated(Transaction txn, Arguments request)
    {
        var reply = Handler(txn, request);
        txn.DiscardReadSet();
        return reply;
    }

    private Task<Reply> ReadAsync(RedisConnection connection, Arguments request) =>
        connection.Reads.ReadConsistentAsync(ExecuteUnvalidated, request, allowsStale: Has(CommandFlags.Stale));
}
