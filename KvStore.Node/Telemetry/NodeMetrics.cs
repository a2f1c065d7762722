using System.Diagnostics.Metrics;

namespace KvStore.Node.Telemetry;

/// <summary>The node's instruments. Durations are in seconds.</summary>
internal sealed class NodeMetrics(IMeterFactory factory)
{
    private static readonly InstrumentAdvice<double> Seconds = new()
    {
        HistogramBucketBoundaries =
            [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 10],
    };

    private readonly Meter _meter = factory.Create("KvStore.Node");
    private Histogram<double>? _duration;
    private Histogram<double>? _overhead;

    /// <summary>Begins to measure.</summary>
    /// <param name="term">The node's term, and whether it leads.</param>
    /// <param name="lags">
    /// By follower, while this node leads: how many entries it does not show yet, and the age of the oldest.
    /// </param>
    public void CreateInstruments(
        Func<(long Term, bool IsLeader)> term, Func<IEnumerable<(string Follower, long Entries, TimeSpan Age)>> lags)
    {
        _duration = _meter.CreateHistogram(
            "kvstore.write.duration",
            "s",
            "From a write's arrival to its answer, by kvstore.outcome.",
            advice: Seconds);
        _overhead = _meter.CreateHistogram(
            "kvstore.write.overhead",
            "s",
            "Write duration less the W-th smallest simulated lag drawn for the write.",
            advice: Seconds);
        _meter.CreateObservableGauge(
            "kvstore.leader",
            () => term().IsLeader ? 1 : 0,
            description: "1 on the node that leads, 0 on every other.");
        _meter.CreateObservableGauge(
            "kvstore.term", () => term().Term, description: "The term: it goes up with each election.");
        _meter.CreateObservableGauge(
            "kvstore.replication.lag.entries", () => lags().Select(lag => Of(lag.Follower, lag.Entries)), "{entry}",
            "Entries that a follower does not show yet.");
        _meter.CreateObservableGauge(
            "kvstore.replication.lag.time", () => lags().Select(lag => Of(lag.Follower, lag.Age.TotalSeconds)), "s",
            "Age of the oldest entry that a follower does not show yet.");
    }

    /// <summary>A write has its answer. Called in its request, whose trace becomes the figures' example.</summary>
    /// <param name="lag">Of a successful one: the simulated lag that it had to wait for.</param>
    public void RecordWrite(string outcome, TimeSpan duration, TimeSpan lag)
    {
        _duration?.Record(duration.TotalSeconds, new KeyValuePair<string, object?>("kvstore.outcome", outcome));
        if (outcome == "success")
        {
            _overhead?.Record((duration - lag).TotalSeconds);
        }
    }

    private static Measurement<T> Of<T>(string follower, T value)
        where T : struct => new(value, new KeyValuePair<string, object?>("kvstore.follower", follower));
}
