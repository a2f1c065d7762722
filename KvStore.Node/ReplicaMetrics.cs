using System.Diagnostics.Metrics;
using KvStore.Node.Backups;
using KvStore.Node.Integrity;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node;

/// <summary>The metrics that are read from the replica and its surroundings whenever they are collected.</summary>
internal static class ReplicaMetrics
{
    private const string FollowerTag = "kvstore.follower";

    /// <summary>Creates the instruments on the meter of <see cref="NodeMetrics"/>.</summary>
    public static void Observe(IServiceProvider provider)
    {
        var metrics = provider.GetRequiredService<NodeMetrics>();
        var replica = provider.GetRequiredService<Replica>();
        var supervisor = provider.GetRequiredService<StoreSupervisor>();
        var meter = metrics.Meter;

        // A histogram's series appears with its first value, so a rate over it misses the first unknown outcome.
        meter.CreateObservableCounter(
            "kvstore.write.unknown_outcomes",
            () => metrics.UnknownOutcomeCount,
            "{write}",
            "Number of writes that were logged but not confirmed, so they may or may not take effect.");
        ObserveReplication(meter, replica, provider.GetRequiredService<LoopMaintenance>());
        ObserveAvailability(meter, replica);
        ObserveDisk(
            meter, provider.GetRequiredService<DirectorySize>(), provider.GetRequiredService<Volume>(), replica.Quota);
        ObserveCache(meter, replica.Store.State);
        meter.CreateObservableCounter(
            "kvstore.write.executions",
            () => replica.Executor.WriteExecutions,
            "{execution}",
            "Number of executions of write commands, including re-executions.");
        meter.CreateObservableCounter(
            "kvstore.write.reexecutions",
            () => replica.Executor.WriteReexecutions,
            "{execution}",
            "Number of executions that were repeated because what the command had read changed.");
        meter.CreateObservableCounter(
            "kvstore.rebuilds",
            () => supervisor.RebuildCount,
            "{rebuild}",
            "Number of times that the node has replaced a damaged store.");
        if (provider.GetRequiredService<BackupService>().Agent is { } agent)
        {
            ObserveBackups(meter, agent);
        }
    }

    private static void ObserveReplication(Meter meter, Replica replica, LoopMaintenance maintenance)
    {
        meter.CreateObservableGauge(
            "kvstore.leader",
            () => replica.Status.IsLeader ? 1 : 0,
            description: "1 on the leader, 0 on all other nodes.");
        meter.CreateObservableGauge(
            "kvstore.term",
            () => replica.Status.Term,
            description: "The Raft term, which increases with each election.");
        meter.CreateObservableGauge(
            "kvstore.replication.lag.entries",
            () => maintenance.GetFollowerLags().Select(lag => Measure(lag.Entries, FollowerTag, lag.Follower)),
            "{entry}",
            "Number of entries that are not yet visible on a follower.");
        meter.CreateObservableGauge(
            "kvstore.replication.lag.time",
            () => maintenance.GetFollowerLags().Select(lag => Measure(lag.Age.TotalSeconds, FollowerTag, lag.Follower)),
            "s",
            "Age of the oldest entry that is not yet visible on a follower.");
    }

    // These show how close the cluster is to losing a quorum.
    private static void ObserveAvailability(Meter meter, Replica replica)
    {
        meter.CreateObservableGauge(
            "kvstore.has_leader",
            () => replica.Status.HasLeader ? 1 : 0,
            description: "1 if the node is in contact with a leader, or is the leader and can commit; otherwise 0.");
        meter.CreateObservableGauge(
            "kvstore.follower.healthy",
            () => replica.Status.GetFollowerHealth()
                .Select(health => Measure(health.IsHealthy ? 1 : 0, FollowerTag, health.Follower)),
            description: "1 if the leader sees a follower as a reachable voter that has caught up; otherwise 0.");
        meter.CreateObservableGauge(
            "kvstore.quorum.followers",
            () => replica.Status.GetQuorums().Select(need => Measure(need.Followers, "kvstore.quorum", need.Purpose)),
            "{follower}",
            "Number of nodes besides the leader or candidate that a write or an election needs.");
        meter.CreateObservableGauge(
            "kvstore.members",
            () => replica.Status.CountMembers().Select(members => Measure(members.Count, "kvstore.role", members.Role)),
            "{member}",
            "Number of members, including the leader, by kvstore.role.");
        meter.CreateObservableGauge(
            "kvstore.removed",
            () => replica.Membership.Status == MemberStatus.Removed ? 1 : 0,
            description: "1 if the node has been removed from the cluster, otherwise 0.");

        // Every kind is reported, so that a cleared alarm reads 0.
        meter.CreateObservableGauge(
            "kvstore.alarm",
            () => Enum.GetValues<AlarmKind>()
                .Select(kind => Measure(replica.Alarms.IsActive(kind) ? 1 : 0, "kvstore.kind", Alarms.GetName(kind))),
            description: "1 while the node has raised the alarm of kvstore.kind, otherwise 0.");
    }

    private static void ObserveDisk(Meter meter, DirectorySize directory, Volume volume, DiskQuota quota)
    {
        meter.CreateObservableGauge("kvstore.disk.used", directory.GetBytes, "By", "Size of the data directory.");
        meter.CreateObservableGauge(
            "kvstore.disk.available", () => volume.Measure().AvailableBytes, "By", "Free space on the data volume.");
        meter.CreateObservableGauge(
            "kvstore.disk.capacity", () => volume.Measure().CapacityBytes, "By", "Size of the data volume.");
        meter.CreateObservableGauge(
            "kvstore.quota.used", () => quota.Status.UsedBytes, "By", "Size of the data, without the log and the WAL.");
        meter.CreateObservableGauge(
            "kvstore.quota.limit",
            () => quota.Status.LimitBytes,
            "By",
            "Size to which the data can grow, given QUOTA_MB and the free space.");
        meter.CreateObservableCounter(
            "kvstore.quota.rejections",
            () => quota.RejectionCount,
            "{write}",
            "Writes that were refused for lack of space.");
    }

    private static void ObserveCache(Meter meter, StateMachine state)
    {
        meter.CreateObservableGauge(
            "kvstore.cache.budget", () => state.CacheUsage.BudgetBytes, "By", "Memory that the cache may use.");
        meter.CreateObservableGauge(
            "kvstore.cache.used", () => state.CacheUsage.UsedBytes, "By", "Memory that the cache uses.");
        meter.CreateObservableCounter(
            "kvstore.cache.hits", () => state.CacheUsage.Hits, "{hit}", "Lookups that were answered from memory.");
        meter.CreateObservableCounter(
            "kvstore.cache.misses", () => state.CacheUsage.Misses, "{miss}", "Lookups that had to read from RocksDB.");
        meter.CreateObservableCounter(
            "kvstore.cache.evictions",
            () => state.CacheUsage.Evictions,
            "{eviction}",
            "Keys and groups of elements that were dropped from memory to stay within the budget.");
    }

    private static void ObserveBackups(Meter meter, BackupAgent agent)
    {
        meter.CreateObservableGauge(
            "kvstore.backup.snapshot.age",
            () => MeasureAge(agent.SnapshotAge),
            "s",
            "Age of the last snapshot in the backups. Only the leader reports it.");
        meter.CreateObservableGauge(
            "kvstore.backup.archive.age",
            () => MeasureAge(agent.ArchiveLag),
            "s",
            "Age of the oldest committed write that is not archived. Only the leader reports it.");
        meter.CreateObservableCounter(
            "kvstore.backup.failures",
            () => agent.FailureCount,
            "{failure}",
            "Failed attempts to write or prune backups, and damaged objects that were found.");
    }

    private static Measurement<T> Measure<T>(T value, string tagName, string tagValue)
        where T : struct => new(value, new KeyValuePair<string, object?>(tagName, tagValue));

    private static IEnumerable<Measurement<double>> MeasureAge(TimeSpan? age) =>
        age is { } value ? [new Measurement<double>(value.TotalSeconds)] : [];
}
