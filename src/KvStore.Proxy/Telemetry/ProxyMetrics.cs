using System.Diagnostics.Metrics;
using System.Text.Json;

namespace KvStore.Proxy;

/// <summary>A proxy's own metrics. The counters start at zero, so that an alert sees their first increase.</summary>
internal sealed class ProxyMetrics
{
    private long _redisMoves;

    public ProxyMetrics(IMeterFactory factory)
    {
        Meter = factory.Create("KvStore.Proxy");
        Meter.CreateObservableCounter(
            "kvstore.proxy.redis.moves", () => _redisMoves, "{move}", "Redis connections that moved to another node.");
        Meter.CreateObservableCounter(
            "kvstore.proxy.recoveries",
            () => new[] { Redis.Recoveries, Http.Recoveries },
            "{recovery}",
            "Redis connections and HTTP writes whose requests in doubt a leader has looked up in its log.");
        Meter.CreateObservableCounter(
            "kvstore.proxy.unknown_outcomes",
            () => Redis.UnknownOutcomes.Concat(Http.UnknownOutcomes),
            "{failure}",
            "Redis connections that were closed, and HTTP writes that failed, because the leader left them in doubt.");
        Meter.CreateObservableCounter(
            "kvstore.proxy.leader_timeouts",
            () => new[] { Redis.Timeouts, Http.Timeouts },
            "{timeout}",
            "Redis connections and HTTP requests that were rejected because no leader was reachable in time.");
    }

    public Meter Meter { get; }

    public ProtocolCounters Redis { get; } = new("redis");

    public ProtocolCounters Http { get; } = new("http");

    public void RecordRedisMove() => Interlocked.Increment(ref _redisMoves);

    /// <summary>The counters that each protocol has.</summary>
    public sealed class ProtocolCounters(string protocol)
    {
        private static readonly UnknownOutcomeReason[] Reasons = Enum.GetValues<UnknownOutcomeReason>();

        private readonly KeyValuePair<string, object?> _tag = new("kvstore.protocol", protocol);
        private readonly long[] _unknownOutcomes = new long[Reasons.Length];
        private long _recoveries;
        private long _timeouts;

        public Measurement<long> Recoveries => new(_recoveries, _tag);

        public Measurement<long> Timeouts => new(_timeouts, _tag);

        public IEnumerable<Measurement<long>> UnknownOutcomes => Reasons.Select(reason => new Measurement<long>(
            _unknownOutcomes[(int)reason],
            _tag,
            new("kvstore.reason", JsonNamingPolicy.SnakeCaseLower.ConvertName($"{reason}"))));

        public void RecordRecovery() => Interlocked.Increment(ref _recoveries);

        public void RecordTimeout() => Interlocked.Increment(ref _timeouts);

        public void RecordUnknownOutcome(UnknownOutcomeReason reason) =>
            Interlocked.Increment(ref _unknownOutcomes[(int)reason]);
    }
}
