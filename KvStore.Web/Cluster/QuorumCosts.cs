namespace KvStore.Web.Cluster;

/// <summary>What one write quorum costs, in seconds.</summary>
/// <param name="Count">How many writes were measured with it; without any the next two are 0.</param>
/// <param name="Mean">Their mean latency.</param>
/// <param name="LagMean">The part of it that was simulated lag.</param>
/// <param name="Theory">The mean that the simulated lag alone should make.</param>
public sealed record QuorumCost(int WriteQuorum, long Count, double Mean, double LagMean, double Theory);

/// <summary>
/// The measured latency of each write quorum beside the theory. Only writes with one range of lags can be held against
/// it.
/// </summary>
public sealed class QuorumCosts
{
    private object? _of;
    private IReadOnlyList<QuorumLatencyInfo> _before = [];

    /// <summary>One for each W, from 1 on.</summary>
    public IReadOnlyList<QuorumCost> All { get; private set; } = [];

    /// <summary>Takes in what the leader says now. Another leader, or another lag, begins anew.</summary>
    public void Look(ClusterView view)
    {
        if (view.Leader is not { Says: { } says, Writes: { } now } leader)
        {
            return;
        }

        var of = (leader.Name, says.Term, now.MinDelayMs, now.MaxDelayMs);
        if (!of.Equals(_of))
        {
            _of = of;
            _before = now.Latency;
        }

        All = [.. Enumerable.Range(1, view.Nodes.Count - 1).Select(quorum =>
        {
            var after = Of(now.Latency, quorum);
            var before = Of(_before, quorum);
            var count = after.Count - before.Count;

            // The mean of the W-th smallest of n independent lags, each uniform between min and max.
            var theoryMs = now.MinDelayMs + ((double)(now.MaxDelayMs - now.MinDelayMs) * quorum / view.Nodes.Count);
            return new QuorumCost(
                quorum, count, (after.SumSeconds - before.SumSeconds) / Math.Max(1, count),
                (after.LagSumSeconds - before.LagSumSeconds) / Math.Max(1, count), theoryMs / 1000);
        })];
    }

    private static QuorumLatencyInfo Of(IReadOnlyList<QuorumLatencyInfo> counters, int quorum) =>
        counters.FirstOrDefault(counter => counter.WriteQuorum == quorum) ?? new(quorum, 0, 0, 0);
}
