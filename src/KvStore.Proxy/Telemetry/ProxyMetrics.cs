using System.Diagnostics.Metrics;
using System.Text.Json;

namespace KvStore.Proxy;

/// <summary>A proxy's own metrics. The counters start at zero, so that an alert sees their first increase.</summary>
internal sealed class ProxyMetrics
{
    private static readonly UnknownOutcomeReason[] Reasons = Enum.GetValues<UnknownOutcomeReason>();

    private readonly long[] _redisUnknownOutcomes = new long[Reasons.Length];
    private readonly long[] _httpUnknownOutcomes = new long[Reasons.Length];
    private long _redisClients;
    private long _redisMoves;
    private long _redisRecoveries;
    private long _redisTimeouts;
    private long _httpRecoveries;
    private long _httpTimeouts;

    public ProxyMetrics(IMeterFactory factory)
    {
        var meter = factory.Create("KvStore.Proxy");
        meter.CreateObservableGauge(
            "kvstore.proxy.redis.clients", () => _redisClients, "{client}", "Redis clients that are connected.");
        meter.CreateObservableCounter(
            "kvstore.proxy.redis.moves", () => _redisMoves, "{move}", "Redis connections that moved to a new leader.");
        meter.CreateObservableCounter(
            "kvstore.proxy.recoveries",
            () => ByProtocol(_redisRecoveries, _httpRecoveries),
            "{recovery}",
            "Redis connections and HTTP writes whose requests in doubt a leader has looked up in its log.");
        meter.CreateObservableCounter(
            "kvstore.proxy.unknown_outcomes",
            () => ByReason("redis", _redisUnknownOutcomes).Concat(ByReason("http", _httpUnknownOutcomes)),
            "{failure}",
            "Redis connections that were closed, and HTTP writes that failed, because the leader left them in doubt.");
        meter.CreateObservableCounter(
            "kvstore.proxy.leader_timeouts",
            () => ByProtocol(_redisTimeouts, _httpTimeouts),
            "{timeout}",
            "Redis connections and HTTP requests that were rejected because no leader was reachable in time.");
    }

    public void AddRedisClients(int count) => Interlocked.Add(ref _redisClients, count);

    public void RecordRedisMove() => Interlocked.Increment(ref _redisMoves);

    public void RecordRedisRecovery() => Interlocked.Increment(ref _redisRecoveries);

    public void RecordRedisUnknownOutcome(UnknownOutcomeReason reason) =>
        Interlocked.Increment(ref _redisUnknownOutcomes[(int)reason]);

    public void RecordRedisTimeout() => Interlocked.Increment(ref _redisTimeouts);

    public void RecordHttpRecovery() => Interlocked.Increment(ref _httpRecoveries);

    public void RecordHttpUnknownOutcome(UnknownOutcomeReason reason) =>
        Interlocked.Increment(ref _httpUnknownOutcomes[(int)reason]);

    public void RecordHttpTimeout() => Interlocked.Increment(ref _httpTimeouts);

    private static Measurement<long>[] ByProtocol(long redis, long http) =>
        [ForProtocol("redis", redis), ForProtocol("http", http)];

    private static IEnumerable<Measurement<long>> ByReason(string protocol, long[] counts) =>
        Reasons.Select(reason => new Measurement<long>(
            counts[(int)reason],
            new KeyValuePair<string, object?>("kvstore.protocol", protocol),
            new("kvstore.reason", JsonNamingPolicy.SnakeCaseLower.ConvertName($"{reason}"))));

    private static Measurement<long> ForProtocol(string protocol, long value) =>
        new(value, new KeyValuePair<string, object?>("kvstore.protocol", protocol));
}
