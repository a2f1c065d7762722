using KvStore.Client;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>Reports the size, the limit and the policy of each database. Thread-safe.</summary>
internal static class DatabaseSizes
{
    /// <summary>Describes all databases as of this node's log tail, in the order of their numbers.</summary>
    public static List<DatabaseInfo> List(StateMachine state)
    {
        var settings = state.LogTail.Eviction;
        return [.. Enumerable.Range(0, DatabaseCatalog.DatabaseCount).Select(Describe)];

        DatabaseInfo Describe(int database)
        {
            var totals = state.GetTotals([database]);
            var group = settings.GetGroup(database);
            return new DatabaseInfo(
                database, totals.Keys, totals.SizeBytes, group.MaxBytes, group.Policy.Name, group.OwnDatabase is null);
        }
    }
}
