namespace KvStore.Commands;

/// <summary>
/// Collects the commands on keys and their values. To add a command, declare it in the <c>All</c> list of the class
/// that it belongs to; this file changes only when a class is added.
/// </summary>
public static class DataCommands
{
    /// <summary>Returns the declarations of all handler classes, for a <see cref="CommandTable"/>.</summary>
    public static DataCommand[] GetAll() =>
    [
        .. BitmapCommands.All,
        .. ConditionalStringCommands.All,
        .. CounterCommands.All,
        .. HyperLogLogCommands.All,
        .. LcsCommand.All,
        .. StringCommands.All,
        .. DumpCommands.All,
        .. ExpiryCommands.All,
        .. KeyCommands.All,
        .. KeyspaceCommands.All,
        .. DatabaseCommands.All,
        .. MemoryCommands.All,
        .. ObjectCommands.All,
        .. SortCommands.All,
        .. FieldExpiryCommands.All,
        .. GeoCommands.All,
        .. GeoSearchCommands.All,
        .. HashCommands.All,
        .. ListCommands.All,
        .. ListPopCommands.All,
        .. SetAlgebraCommands.All,
        .. SetCommands.All,
        .. SortedSetCommands.All,
        .. SortedSetPopCommands.All,
        .. SortedSetRangeCommands.All,
        .. ConsumerGroupCommands.All,
        .. EntryDeletionCommands.All,
        .. IdempotencyCommands.All,
        .. PendingEntryCommands.All,
        .. StreamCommands.All,
        .. StreamInfoCommand.All,
        .. JsonArrayCommands.All,
        .. JsonReadCommands.All,
        .. JsonScalarCommands.All,
        .. JsonWriteCommands.All,
    ];
}
