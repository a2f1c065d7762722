using System.Diagnostics.Metrics;

namespace KvStore.Proxy;

/// <summary>A proxy's own metrics. The counters start at zero, so that an alert sees their first increase.</summary>
internal sealed class ProxyMetrics
{
    private long _redisClients;
    private long _redisMoves;
    private long _redisUnknownOutcomes;
    private long _redisTimeouts;
    private long _httpUnknownOutcomes;
    private long _httpTimeouts;

    public ProxyMetrics(IMeterFactory factory)
    {
        var meter = factory.Create("KvStore.Proxy");
        meter.CreateObservableGauge(
            "kvstore.proxy.redis.clients", () => _redisClients, "{client}", "Redis clients that are connected.");
        meter.CreateObservableCounter(
            "kvstore.proxy.redis.moves", () => _redisMoves, "{move}", "Redis connections that moved to a new leader.");
        meter.CreateObservableCounter(
            "kvstore.proxy.unknown_outcomes",
            () => ByProtocol(_redisUnknownOutcomes, _httpUnknownOutcomes),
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

    public void RecordRedisUnknownOutcome() => Interlocked.Increment(ref _redisUnknownOutcomes);

    public void RecordRedisTimeout() => Interlocked.Increment(ref _redisTimeouts);

    public void RecordHttpUnknownOutcome() => Interlocked.Increment(ref _httpUnknownOutcomes);

    public void RecordHttpTimeout() => Interlocked.Increment(ref _httpTimeouts);

    private static Measurement<long>[] ByProtocol(long redis, long http) =>
        [ForProtocol("redis", redis), ForProtocol("http", http)];

    private static Measurement<long> ForProtocol(string protocol, long value) =>
        new(value, new KeyValuePair<string, object?>("kvstore.protocol", protocol));
}
