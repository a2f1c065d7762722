namespace KvStore.Client;

/// <summary>
/// The response to <c>GET /replication/writes</c>: statistics of the writes that this node handled as leader. The
/// counters are cumulative, so the difference between two responses describes the interval between them.
/// </summary>
/// <param name="Writes">
/// The number of writes whose outcome was success or <c>unknown</c>. Retries with one idempotency key count once.
/// </param>
/// <param name="MinDelayMs">The current lower bound of the simulated lag.</param>
/// <param name="MaxDelayMs">The current upper bound of the simulated lag.</param>
/// <param name="WriteQuorum">The current write quorum.</param>
/// <param name="Last">The latest write that reached its quorum, or null if none has.</param>
/// <param name="Latency">The totals of each write quorum that has been used.</param>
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
/// <param name="Version">The write's log index.</param>
/// <param name="WriteQuorum">The number of acknowledgements that the write needed.</param>
/// <param name="LatencySeconds">The time from the write's arrival until its quorum.</param>
/// <param name="ConfirmedBy">The acknowledgements received before the leader responded, in order of arrival.</param>
public sealed record LastWriteInfo(
    long Version, int WriteQuorum, double LatencySeconds, IReadOnlyList<ConfirmationInfo> ConfirmedBy);

/// <summary>A follower's acknowledgement of a write.</summary>
/// <param name="Follower">The follower's ID.</param>
/// <param name="Seconds">The time since the write arrived at the leader.</param>
public sealed record ConfirmationInfo(string Follower, double Seconds);

/// <summary>Latency totals of the successful writes that used one write quorum, W.</summary>
/// <param name="WriteQuorum">The write quorum, W.</param>
/// <param name="Count">The number of writes.</param>
/// <param name="SumSeconds">The sum of their latencies.</param>
/// <param name="LagSumSeconds">The sum, over those writes, of the W-th smallest simulated lag.</param>
public sealed record QuorumLatencyInfo(int WriteQuorum, long Count, double SumSeconds, double LagSumSeconds);

/// <summary>A slow write. <c>GET /writes/{version}</c> returns its timeline.</summary>
/// <param name="Version">The write's log index.</param>
/// <param name="Key">The write's first key: empty if it has none or one above 1 KiB, and null if it is binary.</param>
/// <param name="LatencySeconds">The time from the write's arrival until its outcome.</param>
/// <param name="TraceId">The write's trace, or null if the write was not sampled.</param>
public sealed record SlowWriteInfo(long Version, string? Key, double LatencySeconds, string? TraceId)
{
    /// <summary>The key if it is binary; otherwise null.</summary>
    public string? KeyBase64 { get; init; }
}
