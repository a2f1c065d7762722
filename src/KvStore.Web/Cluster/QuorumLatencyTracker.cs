using KvStore.Client;

namespace KvStore.Web.Cluster;

/// <summary>
/// Derives the mean latency of each write quorum from the leader's cumulative counters. The measurement restarts when
/// the leader, the number of followers or the lag range changes, because the expected latency depends on them.
/// </summary>
public sealed class QuorumLatencyTracker
{
    private (string Leader, long Term, int Followers, int MinDelayMs, int MaxDelayMs)? _conditions;

    // The leader's counters at the start of the current measurement.
    private IReadOnlyList<QuorumLatencyInfo> _baseline = [];

    /// <summary>One result per write quorum, starting at W = 1. Empty until a leader has been seen.</summary>
    public IReadOnlyList<QuorumLatency> Results { get; private set; } = [];

    /// <summary>Recomputes <see cref="Results"/>. Does nothing if the view has no leader.</summary>
    public void Update(ClusterStatus view)
    {
        if (view.Leader is not { Status: { } status, Writes: { } statistics } leader)
        {
            return;
        }

        var followers = view.FollowerCount;
        var conditions = (leader.Id, status.Term, followers, statistics.MinDelayMs, statistics.MaxDelayMs);
        if (conditions != _conditions)
        {
            _conditions = conditions;
            _baseline = statistics.Latency;
        }

        Results = [.. Enumerable.Range(1, followers).Select(quorum => Compute(statistics, quorum, followers))];
    }

    private static QuorumLatencyInfo GetCounters(IReadOnlyList<QuorumLatencyInfo> counters, int quorum) =>
        counters.FirstOrDefault(counter => counter.WriteQuorum == quorum) ?? new(quorum, 0, 0, 0);

    private QuorumLatency Compute(WriteStatisticsInfo statistics, int quorum, int followers)
    {
        var current = GetCounters(statistics.Latency, quorum);
        var baseline = GetCounters(_baseline, quorum);
        var count = current.Count - baseline.Count;

        // The mean of the W-th smallest of n independent lags, each uniformly distributed between min and max.
        double rangeMs = statistics.MaxDelayMs - statistics.MinDelayMs;
        var expectedMs = statistics.MinDelayMs + (rangeMs * quorum / (followers + 1));
        return new QuorumLatency(
            quorum,
            count,
            MeanSeconds: (current.SumSeconds - baseline.SumSeconds) / Math.Max(1, count),
            MeanLagSeconds: (current.LagSumSeconds - baseline.LagSumSeconds) / Math.Max(1, count),
            ExpectedSeconds: expectedMs / 1000);
    }
}
