namespace KvStore.Commands;

/// <summary>A read-only command that looks at the whole keyspace instead of naming its keys.</summary>
/// <remarks>
/// It waits for the connection's earlier commands, so that it sees the client's own pipelined writes. Queued behind
/// them, it would conflict with every new key.
/// </remarks>
public sealed class KeyspaceCommand(
    string name, int arity, CommandFlags flags, AclCategories categories, DataHandler handler)
    : DataCommand(name, arity, flags, categories, KeySpec.None, handler);
