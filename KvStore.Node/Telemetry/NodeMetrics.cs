using System.Diagnostics.Metrics;
using KvStore.Storage;

namespace KvStore.Node.Telemetry;

/// <summary>The node's metrics. Durations are in seconds.</summary>
internal sealed class NodeMetrics(IMeterFactory factory)
{
    private const string MeterName = "KvStore.Node";
    private const string FollowerTag = "kvstore.follower";

    private static readonly InstrumentAdvice<double> DurationBuckets = new()
    {
        HistogramBucketBoundaries =
            [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 10],
    };

    private readonly Meter _meter = factory.Create(MeterName);
    private readonly Histogram<double> _duration = CreateHistogram(
        factory, "kvstore.write.duration", "Time from a write's arrival to its response, by kvstore.outcome.");
    private readonly Histogram<double> _overhead = CreateHistogram(
        factory, "kvstore.write.overhead", "Write duration minus the simulated lag that the write had to wait for.");
    private readonly Histogram<double> _fsyncDuration = CreateHistogram(
        factory, "kvstore.fsync.duration", "Time to write one batch of log entries to disk and fsync it.");
    private long _unknownOutcomes;

    /// <summary>Creates the instruments that report on the node's role and on replication.</summary>
    /// <param name="getRole">Returns the node's term and whether it is the leader.</param>
    /// <param name="getLags">
    /// Returns, for each follower, the number of entries that are not visible there and the age of the oldest one. It
    /// returns nothing unless this node is the leader.
    /// </param>
    public void ObserveReplication(
        Func<(long Term, bool IsLeader)> getRole,
        Func<IEnumerable<(string Follower, long Entries, TimeSpan Age)>> getLags)
    {
        // A histogram's series appears with its first value, so a rate over it misses the first unknown outcome.
        _meter.CreateObservableCounter(
            "kvstore.write.unknown_outcomes",
            () => Interlocked.Read(ref _unknownOutcomes),
            unit: "{write}",
            description: "Number of writes that were logged but not confirmed, so they may or may not take effect.");
        _meter.CreateObservableGauge(
            "kvstore.leader", () => getRole().IsLeader ? 1 : 0, description: "1 on the leader, 0 on all other nodes.");
        _meter.CreateObservableGauge(
            "kvstore.term", () => getRole().Term, description: "The Raft term, which increases with each election.");
        _meter.CreateObservableGauge(
            "kvstore.replication.lag.entries",
            () => getLags().Select(lag => Measure(lag.Entries, FollowerTag, lag.Follower)),
            unit: "{entry}",
            description: "Number of entries that are not yet visible on a follower.");
        _meter.CreateObservableGauge(
            "kvstore.replication.lag.time",
            () => getLags().Select(lag => Measure(lag.Age.TotalSeconds, FollowerTag, lag.Follower)),
            unit: "s",
            description: "Age of the oldest entry that is not yet visible on a follower.");
    }

    /// <summary>Creates the gauges that show how close the cluster is to losing a quorum.</summary>
    /// <param name="hasLeader">Returns whether the node follows a leader, or is one that can commit.</param>
    /// <param name="getFollowers">Returns the health of each follower; nothing unless this node is the leader.</param>
    /// <param name="getQuorums">
    /// Returns the number of followers that a write and an election need; nothing unless this node is the leader.
    /// </param>
    public void ObserveAvailability(
        Func<bool> hasLeader,
        Func<IEnumerable<(string Follower, bool IsHealthy)>> getFollowers,
        Func<IEnumerable<(string Purpose, int Followers)>> getQuorums)
    {
        _meter.CreateObservableGauge(
            "kvstore.has_leader",
            () => hasLeader() ? 1 : 0,
            description: "1 if the node is in contact with a leader, or is the leader and can commit; otherwise 0.");
        _meter.CreateObservableGauge(
            "kvstore.follower.healthy",
            () => getFollowers().Select(health => Measure(health.IsHealthy ? 1 : 0, FollowerTag, health.Follower)),
            description: "1 if the leader sees a follower as a reachable voter that has caught up; otherwise 0.");
        _meter.CreateObservableGauge(
            "kvstore.quorum.followers",
            () => getQuorums().Select(quorum => Measure(quorum.Followers, "kvstore.quorum", quorum.Purpose)),
            unit: "{follower}",
            description: "Number of nodes besides the leader or candidate that a write or an election needs.");
    }

    /// <summary>Creates the gauges of the membership.</summary>
    /// <param name="getCounts">Returns the number of members by role; nothing unless this node leads.</param>
    /// <param name="isRemoved">Returns whether this node knows that it has been removed.</param>
    public void ObserveMembers(Func<IEnumerable<(string Role, int Count)>> getCounts, Func<bool> isRemoved)
    {
        _meter.CreateObservableGauge(
            "kvstore.members",
            () => getCounts().Select(members => Measure(members.Count, "kvstore.role", members.Role)),
            unit: "{member}",
            description: "Number of members, including the leader, by kvstore.role.");
        _meter.CreateObservableGauge(
            "kvstore.removed",
            () => isRemoved() ? 1 : 0,
            description: "1 if the node has been removed from the cluster, otherwise 0.");
    }

    /// <summary>Creates the gauge of alarms. It reports every kind, so that a cleared alarm reads 0.</summary>
    public void ObserveAlarms(Alarms alarms) => _meter.CreateObservableGauge(
        "kvstore.alarm",
        () => Enum.GetValues<AlarmKind>()
            .Select(kind => Measure(alarms.IsActive(kind) ? 1 : 0, "kvstore.kind", Alarms.GetName(kind))),
        description: "1 while the node has raised the alarm of kvstore.kind, otherwise 0.");

    /// <summary>Creates the gauges of the data directory and its volume.</summary>
    public void ObserveDisk(DirectorySize directory, Volume volume)
    {
        _meter.CreateObservableGauge("kvstore.disk.used", directory.GetBytes, "By", "Size of the data directory.");
        _meter.CreateObservableGauge(
            "kvstore.disk.available", () => volume.Measure().AvailableBytes, "By", "Free space on the data volume.");
        _meter.CreateObservableGauge(
            "kvstore.disk.capacity", () => volume.Measure().CapacityBytes, "By", "Size of the data volume.");
    }

    /// <summary>Creates the instruments that report on the quota.</summary>
    public void ObserveQuota(Func<(long UsedBytes, long LimitBytes)> getQuota, Func<long> getRejections)
    {
        _meter.CreateObservableGauge(
            "kvstore.quota.used", () => getQuota().UsedBytes, "By", "Size of the data, without the log and the WAL.");
        _meter.CreateObservableGauge(
            "kvstore.quota.limit",
            () => getQuota().LimitBytes,
            "By",
            "Size to which the data can grow, given QUOTA_MB and the free space.");
        _meter.CreateObservableCounter(
            "kvstore.quota.rejections", getRejections, "{write}", "Writes that were refused for lack of space.");
    }

    /// <summary>Creates the instruments that report on the node's cache.</summary>
    public void ObserveCache(Func<CacheUsage> getUsage)
    {
        _meter.CreateObservableGauge(
            "kvstore.cache.budget", () => getUsage().BudgetBytes, "By", "Memory that the cache may use.");
        _meter.CreateObservableGauge(
            "kvstore.cache.used", () => getUsage().UsedBytes, "By", "Memory that the cache uses.");
        _meter.CreateObservableCounter(
            "kvstore.cache.hits", () => getUsage().Hits, "{hit}", "Lookups that were answered from memory.");
        _meter.CreateObservableCounter(
            "kvstore.cache.misses", () => getUsage().Misses, "{miss}", "Lookups that had to read from RocksDB.");
        _meter.CreateObservableCounter(
            "kvstore.cache.evictions",
            () => getUsage().Evictions,
            "{eviction}",
            "Keys and groups of elements that were dropped from memory to stay within the budget.");
    }

    /// <summary>Creates the gauge of the number of keys.</summary>
    public void ObserveKeys(Func<long> getCount) => _meter.CreateObservableGauge(
        "kvstore.keys", getCount, "{key}", "Keys in all databases, including expired ones that await deletion.");

    /// <summary>Creates the instruments that report on Redis clients, including those of proxies.</summary>
    public void ObserveRedis(Func<int> getClients, Func<long> getCommands)
    {
        _meter.CreateObservableGauge("kvstore.redis.clients", getClients, "{client}", "Connected Redis clients.");
        _meter.CreateObservableCounter(
            "kvstore.redis.commands", getCommands, "{command}", "Commands that were executed for Redis clients.");
    }

    /// <summary>Creates the counter of rebuilt stores.</summary>
    public void ObserveRebuilds(Func<long> getCount) => _meter.CreateObservableCounter(
        "kvstore.rebuilds", getCount, "{rebuild}", "Number of times that the node has replaced a damaged store.");

    /// <summary>Creates the gauges that show how long ago the data was verified.</summary>
    public void ObserveScrub(Func<TimeSpan> getFilesAge, Func<TimeSpan> getComparisonAge)
    {
        _meter.CreateObservableGauge(
            "kvstore.scrub.age",
            () => getFilesAge().TotalSeconds,
            "s",
            "Time since the start of the last complete verification of this node's files.");
        _meter.CreateObservableGauge(
            "kvstore.comparison.age",
            () => getComparisonAge().TotalSeconds,
            "s",
            "Time since the start of the last complete comparison of the nodes' state hashes.");
    }

    /// <summary>Creates the counters that show how often concurrent writes conflict.</summary>
    public void CreateExecutionCounters(Func<long> getExecutions, Func<long> getReexecutions)
    {
        _meter.CreateObservableCounter(
            "kvstore.write.executions",
            getExecutions,
            unit: "{execution}",
            description: "Number of executions of write commands, including re-executions.");
        _meter.CreateObservableCounter(
            "kvstore.write.reexecutions",
            getReexecutions,
            unit: "{execution}",
            description: "Number of executions that were repeated because what the command had read changed.");
    }

    /// <summary>Records a completed write. Call it within the request, whose trace becomes the exemplar.</summary>
    /// <param name="lag">The simulated lag that a successful write had to wait for.</param>
    public void RecordWrite(string outcome, TimeSpan duration, TimeSpan lag)
    {
        _duration.Record(duration.TotalSeconds, new KeyValuePair<string, object?>("kvstore.outcome", outcome));
        if (outcome == "success")
        {
            _overhead.Record((duration - lag).TotalSeconds);
        }
        else if (outcome == "unknown")
        {
            Interlocked.Increment(ref _unknownOutcomes);
        }
    }

    /// <summary>Records one fsync of the log. It does not allocate, so the replication loop can call it.</summary>
    public void RecordFsync(TimeSpan duration) => _fsyncDuration.Record(duration.TotalSeconds);

    private static Histogram<double> CreateHistogram(IMeterFactory factory, string name, string description) =>
        factory.Create(MeterName).CreateHistogram(name, unit: "s", description, advice: DurationBuckets);

    private static Measurement<T> Measure<T>(T value, string tagName, string tagValue)
        where T : struct => new(value, new KeyValuePair<string, object?>(tagName, tagValue));
}
