using System.Diagnostics.Metrics;

namespace KvStore.Node.Telemetry;

/// <summary>The node's meter, and the metrics that are recorded as events happen. Durations are in seconds.</summary>
internal sealed class NodeMetrics(IMeterFactory factory)
{
    private const string MeterName = "KvStore.Node";

    private static readonly InstrumentAdvice<double> DurationBuckets = new()
    {
        HistogramBucketBoundaries =
            [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 10],
    };

    private readonly Histogram<double> _duration = CreateHistogram(
        factory, "kvstore.write.duration", "Time from a write's arrival to its response, by kvstore.outcome.");
    private readonly Histogram<double> _overhead = CreateHistogram(
        factory, "kvstore.write.overhead", "Write duration minus the simulated lag that the write had to wait for.");
    private readonly Histogram<double> _fsyncDuration = CreateHistogram(
        factory, "kvstore.fsync.duration", "Time to write one batch of log entries to disk and fsync it.");
    private long _unknownOutcomes;

    public Meter Meter { get; } = factory.Create(MeterName);

    /// <summary>The number of recorded writes whose outcome is unknown.</summary>
    public long UnknownOutcomeCount => Interlocked.Read(ref _unknownOutcomes);

    /// <summary>Creates the gauges that show how long ago the data was verified.</summary>
    public void ObserveScrub(Func<TimeSpan> getFilesAge, Func<TimeSpan> getComparisonAge)
    {
        Meter.CreateObservableGauge(
            "kvstore.scrub.age",
            () => getFilesAge().TotalSeconds,
            "s",
            "Time since the start of the last complete verification of this node's files.");
        Meter.CreateObservableGauge(
            "kvstore.comparison.age",
            () => getComparisonAge().TotalSeconds,
            "s",
            "Time since the start of the last complete comparison of the nodes' state hashes.");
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
}
