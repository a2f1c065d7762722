using KvStore.Commands;
using KvStore.Node.Sharding;
using KvStore.Search;

namespace KvStore.Node.Redis;

/// <summary>
/// Adds the declarations of the node's handler classes to the <see cref="DataCommands"/>. To add a command, declare it
/// in the <c>All</c> list of the class that it belongs to; this file changes only when a class is added.
/// </summary>
internal static class BuiltInCommands
{
    /// <summary>The table of all commands. Lower layers receive it through dependency injection.</summary>
    public static CommandTable Table { get; } = new(GetAll());

    private static Command[] GetAll() =>
    [
        .. DataCommands.GetAll(),
        .. SearchCommands.All,
        .. ScriptCommands.All,
        .. FunctionCommands.All,
        .. AclCommands.All,
        .. ClientCommands.All,
        .. ClusterCommands.All,
        .. ConfigCommands.All,
        .. ConnectionCommands.All,
        .. ExportCommands.All,
        .. IntrospectionCommands.All,
        .. MonitoringCommands.All,
        .. PubSubCommands.All,
        .. ReplicationCommands.All,
        .. SentinelCommands.All,
        .. ServerCommands.All,
        .. TraceParentCommand.All,
        .. TransactionCommands.All,
    ];
}
