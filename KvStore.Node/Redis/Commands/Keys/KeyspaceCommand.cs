using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;

namespace KvStore.Node.Redis.Commands.Keys;

/// <summary>A read-only command that scans the keyspace instead of naming its keys.</summary>
/// <remarks>It waits for the connection's earlier commands, so it sees the client's own pipelined writes.</remarks>
internal sealed class KeyspaceCommand(
    string name, int arity, CommandFlags flags, AclCategories categories, DataHandler handler)
    : DataCommand(name, arity, flags, categories, KeySpec.None, handler)
{
    public override ValueTask ExecuteAsync(RedisConnection connection, Arguments request) =>
        connection.ExecuteInOrderAsync(
            (connection, request) => connection.ReadConsistentAsync(Handler, request), request);
}
