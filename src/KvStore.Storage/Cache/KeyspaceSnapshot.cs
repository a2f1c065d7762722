namespace KvStore.Storage;

/// <summary>The keyspace of one view at one moment: a prefix of the log, and the entries visible beyond it.</summary>
/// <param name="Position">The end of the prefix.</param>
/// <param name="Counts">The counts at the end of the prefix.</param>
/// <param name="LaterEntries">The entries whose simulated lag has elapsed out of order, in log order.</param>
internal readonly record struct KeyspaceSnapshot(
    LogPosition Position, NamespaceCounts Counts, List<Entry> LaterEntries);
