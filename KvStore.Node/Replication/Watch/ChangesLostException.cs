namespace KvStore.Node.Replication;

/// <summary>A watcher cannot be given its next change, and must resynchronize. The message says why.</summary>
internal sealed class ChangesLostException(string message) : Exception(message)
{
    public static ChangesLostException Compacted(long index) =>
        new($"The log has been compacted and no longer contains version {index}.");

    public static ChangesLostException Undone(long index) =>
        new($"Version {index} is from before the cluster was restored or recovered, which can undo writes.");

    public static ChangesLostException DatabaseReplaced(int database, long index) =>
        new($"Version {index} deleted all keys of database {database}, or swapped them for others.");

    public static ChangesLostException Overwritten(LogPosition position) =>
        new($"The write at {position} was lost in a failover.");
}
