using System.Diagnostics.Metrics;
using KvStore.Client;
using KvStore.Node.Integrity;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node;

/// <summary>Creates the instruments that read the state of a <see cref="Replica"/> at each collection.</summary>
internal sealed class ReplicaMetrics(Meter meter, Replica replica)
{
    private const string FollowerTag = "kvstore.follower";

    private ReplicaStatus Status => replica.Status;

    private CacheUsage Cache => replica.Store.State.CacheUsage;

    /// <summary>Creates the instruments that report on the node's role, its membership and its alarms.</summary>
    public void ObserveNode()
    {
        meter.CreateObservableGauge(
            "kvstore.leader", () => Status.IsLeader ? 1 : 0, description: "1 on the leader, 0 on all other nodes.");
        meter.CreateObservableGauge(
            "kvstore.term", () => Status.Term, description: "The Raft term, which increases with each election.");
        meter.CreateObservableGauge(
            "kvstore.has_leader",
            () => Status.HasLeader ? 1 : 0,
            description: "1 if the node is in contact with a leader, or is the leader and can commit; otherwise 0.");
        meter.CreateObservableGauge(
            "kvstore.removed",
            () => replica.Reporting.Membership.Status == MemberStatus.Removed ? 1 : 0,
            description: "1 if the node has been removed from the cluster, otherwise 0.");

        // Every kind is reported, so that a cleared alarm reads 0.
        meter.CreateObservableGauge(
            "kvstore.alarm",
            () => Enum.GetValues<AlarmKind>()
                .Select(kind => Measure(replica.Alarms.IsActive(kind) ? 1 : 0, "kvstore.kind", Alarms.GetName(kind))),
            description: "1 while the node has raised the alarm of kvstore.kind, otherwise 0.");
    }

    /// <summary>Creates the gauges that have values only while this node is the leader.</summary>
    public void ObserveFollowers(LoopMaintenance maintenance)
    {
        meter.CreateObservableGauge(
            "kvstore.replication.lag.entries",
            () => maintenance.GetFollowerLags().Select(lag => Measure(lag.Entries, FollowerTag, lag.Follower)),
            unit: "{entry}",
            description: "Number of entries that are not yet visible on a follower.");
        meter.CreateObservableGauge(
            "kvstore.replication.lag.time",
            () => maintenance.GetFollowerLags().Select(lag => Measure(lag.Age.TotalSeconds, FollowerTag, lag.Follower)),
            unit: "s",
            description: "Age of the oldest entry that is not yet visible on a follower.");
        meter.CreateObservableGauge(
            "kvstore.follower.healthy",
            () => Status.GetFollowerHealth()
                .Select(node => Measure(node.IsHealthy ? 1 : 0, FollowerTag, node.Follower)),
            description: "1 if the leader sees a follower as a reachable voter that has caught up; otherwise 0.");
        meter.CreateObservableGauge(
            "kvstore.quorum.followers",
            () => Status.GetQuorums().Select(quorum => Measure(quorum.Followers, "kvstore.quorum", quorum.Purpose)),
            unit: "{follower}",
            description: "Number of nodes besides the leader or candidate that a write or an election needs.");
        meter.CreateObservableGauge(
            "kvstore.members",
            () => Status.CountMembers().Select(members => Measure(members.Count, "kvstore.role", members.Role)),
            unit: "{member}",
            description: "Number of members, including the leader, by kvstore.role.");
    }

    /// <summary>Creates the instruments that report on the data directory, its volume and the quota.</summary>
    public void ObserveDisk(DirectorySize directory, Volume volume, StoreSupervisor supervisor)
    {
        var quota = replica.Quota;
        AddSize("kvstore.disk.used", directory.GetBytes, "Size of the data directory.");
        AddSize("kvstore.disk.available", () => volume.Measure().AvailableBytes, "Free space on the data volume.");
        AddSize("kvstore.disk.capacity", () => volume.Measure().CapacityBytes, "Size of the data volume.");
        AddSize("kvstore.quota.used", () => quota.Status.UsedBytes, "Size of the data, without the log and the WAL.");
        AddSize(
            "kvstore.quota.limit",
            () => quota.Status.LimitBytes,
            "Size to which the data can grow, given QUOTA_MB and the free space.");
        meter.CreateObservableCounter(
            "kvstore.quota.rejections",
            () => quota.RejectionCount,
            "{write}",
            "Writes that were refused for lack of space.");
        meter.CreateObservableCounter(
            "kvstore.rebuilds",
            () => supervisor.RebuildCount,
            "{rebuild}",
            "Number of times that the node has replaced a damaged store.");
    }

    /// <summary>Creates the instruments that report on the keys, the cache and conflicts between writes.</summary>
    public void ObserveData()
    {
        meter.CreateObservableGauge(
            "kvstore.keys",
            () => replica.Store.State.CountKeys(),
            "{key}",
            "Keys in all databases, including expired ones that await deletion.");
        AddDatabaseSizes("kvstore.database.size", database => database.SizeBytes, "Size of a database's keys.");
        AddDatabaseSizes("kvstore.database.limit", database => database.MaxBytes, "Limit on a database; 0 if none.");
        meter.CreateObservableCounter(
            "kvstore.evicted_keys",
            () => replica.Store.State.EvictedKeyCount,
            "{key}",
            "Keys that were deleted by an eviction policy.");
        AddSize("kvstore.cache.budget", () => Cache.BudgetBytes, "Memory that the cache may use.");
        AddSize("kvstore.cache.used", () => Cache.UsedBytes, "Memory that the cache uses.");
        meter.CreateObservableCounter(
            "kvstore.cache.hits", () => Cache.Hits, "{hit}", "Lookups that were answered from memory.");
        meter.CreateObservableCounter(
            "kvstore.cache.misses", () => Cache.Misses, "{miss}", "Lookups that had to read from RocksDB.");
        meter.CreateObservableCounter(
            "kvstore.cache.evictions",
            () => Cache.Evictions,
            "{eviction}",
            "Keys and groups of elements that were dropped from memory to stay within the budget.");
        meter.CreateObservableCounter(
            "kvstore.write.executions",
            () => replica.Writes.Executor.WriteExecutions,
            "{execution}",
            "Number of executions of write commands, including re-executions.");
        meter.CreateObservableCounter(
            "kvstore.write.reexecutions",
            () => replica.Writes.Executor.WriteReexecutions,
            "{execution}",
            "Number of executions that were repeated because what the command had read changed.");
    }

    private static Measurement<T> Measure<T>(T value, string tagName, string tagValue)
        where T : struct => new(value, new KeyValuePair<string, object?>(tagName, tagValue));

    // Most of the 16 databases are unused, and get no series.
    private void AddDatabaseSizes(string name, Func<DatabaseInfo, long> getBytes, string description) =>
        meter.CreateObservableGauge(
            name,
            () => DatabaseSizes.List(replica.Store.State)
                .Where(database => database is { Database: 0 } or { Keys: > 0 } or { IsShared: false })
                .Select(database => new Measurement<long>(
                    getBytes(database),
                    new("kvstore.database", $"{database.Database}"),
                    new("kvstore.policy", database.Policy))),
            "By",
            description);

    private void AddSize(string name, Func<long> getBytes, string description) =>
        meter.CreateObservableGauge(name, getBytes, "By", description);
}
