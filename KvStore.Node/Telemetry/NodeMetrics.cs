using System.Diagnostics.Metrics;
using System.Text.Json;
using KvStore.Node.Runtime;

namespace KvStore.Node.Telemetry;

/// <summary>The node's meter, and the metrics that are recorded as they occur. Durations are in seconds.</summary>
internal sealed class NodeMetrics
{
    private static readonly InstrumentAdvice<double> DurationBuckets = new()
    {
        HistogramBucketBoundaries =
            [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 10],
    };

    private readonly Histogram<double> _duration;
    private readonly Histogram<double> _overhead;
    private readonly Histogram<double> _fsyncDuration;
    private readonly long[] _elections = new long[Enum.GetValues<LeaderChangeReason>().Length];
    private readonly long[] _waitCounts = new long[Enum.GetValues<WaitReason>().Length];
    private readonly long[] _waitTicks = new long[Enum.GetValues<WaitReason>().Length];
    private long _unknownOutcomes;

    public NodeMetrics(IMeterFactory factory)
    {
        Meter = factory.Create("KvStore.Node");
        _duration = CreateHistogram(
            "kvstore.write.duration", "Time from a write's arrival to its response, by kvstore.outcome.");
        _overhead = CreateHistogram(
            "kvstore.write.overhead", "Write duration minus the simulated lag that the write had to wait for.");
        _fsyncDuration = CreateHistogram(
            "kvstore.fsync.duration", "Time to write one batch of log entries to disk and fsync it.");

        // A histogram's series appears with its first value, so a rate over it misses the first unknown outcome.
        Meter.CreateObservableCounter(
            "kvstore.write.unknown_outcomes",
            () => Interlocked.Read(ref _unknownOutcomes),
            unit: "{write}",
            description: "Number of writes that were logged but not confirmed, so they may or may not take effect.");

        // Every reason has a series from the start, so that a rate does not miss the first change.
        Meter.CreateObservableCounter(
            "kvstore.leader.changes",
            () => Enum.GetValues<LeaderChangeReason>().Select(reason => new Measurement<long>(
                Interlocked.Read(ref _elections[(int)reason]),
                new KeyValuePair<string, object?>("kvstore.reason", GetName(reason)))),
            unit: "{change}",
            description: "Number of times that this node has become the leader, by kvstore.reason.");

        // Under load nearly every write waits for its batch, so a histogram would cost the loop too much.
        Meter.CreateObservableCounter(
            "kvstore.write.waits",
            () => ObserveWaits(reason => Volatile.Read(ref _waitCounts[reason])),
            unit: "{wait}",
            description: "Number of times that a write has waited before it was logged, by kvstore.reason.");
        Meter.CreateObservableCounter(
            "kvstore.write.wait_time",
            () => ObserveWaits(reason => TimeSpan.FromTicks(Volatile.Read(ref _waitTicks[reason])).TotalSeconds),
            unit: "s",
            description: "Total time that writes have waited before they were logged, by kvstore.reason.");
    }

    /// <summary>The meter on which the parts of the node create the instruments that observe them.</summary>
    public Meter Meter { get; }

    /// <summary>Returns the name that the HTTP API and the metrics use for a reason.</summary>
    public static string GetName(LeaderChangeReason reason) =>
        JsonNamingPolicy.SnakeCaseLower.ConvertName(OrUnknown(reason).ToString());

    /// <summary>Returns the name that traces and metrics use for a reason.</summary>
    public static string GetName(WaitReason reason) => JsonNamingPolicy.SnakeCaseLower.ConvertName(reason.ToString());

    /// <summary>Records a wait of a write that has ended. Only the replication loop may call it.</summary>
    public void RecordWait(WaitReason reason, TimeSpan duration)
    {
        _waitCounts[(int)reason]++;
        _waitTicks[(int)reason] += duration.Ticks;
    }

    /// <summary>Records that this node has become the leader.</summary>
    public void RecordElection(LeaderChangeReason reason) =>
        Interlocked.Increment(ref _elections[(int)OrUnknown(reason)]);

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

    // A later release may give further reasons.
    private static LeaderChangeReason OrUnknown(LeaderChangeReason reason) =>
        Enum.IsDefined(reason) ? reason : LeaderChangeReason.Unknown;

    private static IEnumerable<Measurement<double>> ObserveWaits(Func<int, double> read) =>
        from reason in Enum.GetValues<WaitReason>()
        where reason != WaitReason.None
        select new Measurement<double>(
            read((int)reason), new KeyValuePair<string, object?>("kvstore.reason", GetName(reason)));

    private Histogram<double> CreateHistogram(string name, string description) =>
        Meter.CreateHistogram(name, unit: "s", description, advice: DurationBuckets);
}
