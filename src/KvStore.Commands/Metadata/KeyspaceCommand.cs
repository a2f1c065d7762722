namespace KvStore.Commands;

/// <summary>A read-only command that looks at the whole keyspace instead of naming its keys.</summary>
public sealed class KeyspaceCommand(
    string name, int arity, CommandFlags flags, AclCategories categories, DataHandler handler)
    : DataCommand(name, arity, flags, categories, KeySpec.None, handler);
