namespace KvStore.ServiceDefaults.Cluster;

/// <summary>
/// The response to <c>GET /replication/writes</c>: statistics of the writes that this node handled as leader. The
/// counters are cumulative, so the difference between two responses describes the interval between them.
/// </summary>
/// <param name="Writes">
/// The number of writes whose outcome was success or <c>unknown</c>. Retries with one idempotency key count once.
/// </param>
/// <param name="Last">The latest write that reached its quorum, or null if none has.</param>
/// <param name="Slowest">The slowest of the latest few thousand writes, traced or not, slowest first.</param>
public sealed record WriteStatisticsInfo(
    long Writes,
    int MinDelayMs,
    int MaxDelayMs,
    int WriteQuorum,
    LastWriteInfo? Last,
    IReadOnlyList<QuorumLatencyInfo> Latency,
    IReadOnlyList<SlowWriteInfo> Slowest);

/// <summary>The latest write that reached its quorum.</summary>
/// <param name="ConfirmedBy">The acknowledgements received before the leader responded, in order of arrival.</param>
public sealed record LastWriteInfo(
    long Version, int WriteQuorum, double LatencySeconds, IReadOnlyList<ConfirmationInfo> ConfirmedBy);

/// <summary>A follower's acknowledgement of a write.</summary>
/// <param name="Seconds">The time since the write arrived at the leader.</param>
public sealed record ConfirmationInfo(string Follower, double Seconds);

/// <summary>Latency totals of the successful writes that used one write quorum, W.</summary>
/// <param name="LagSumSeconds">The sum, over those writes, of the W-th smallest simulated lag.</param>
public sealed record QuorumLatencyInfo(int WriteQuorum, long Count, double SumSeconds, double LagSumSeconds);

/// <summary>A slow write. <c>GET /writes/{version}</c> returns its timeline.</summary>
/// <param name="TraceId">The write's trace, or null if the write was not sampled.</param>
/// <param name="Key">The write's first key: empty if it has none or one above 1 KiB, and null if it is binary.</param>
public sealed record SlowWriteInfo(long Version, string? Key, double LatencySeconds, string? TraceId)
{
    /// <summary>The key if it is binary; otherwise null.</summary>
    public string? KeyBase64 { get; init; }
}
