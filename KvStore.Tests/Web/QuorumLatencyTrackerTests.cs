using KvStore.Client;
using KvStore.Web.Cluster;

namespace KvStore.Tests.Web;

public sealed class QuorumLatencyTrackerTests
{
    private readonly QuorumLatencyTracker _tracker = new();

    [Fact]
    public void Each_quorum_has_a_measured_and_an_expected_mean()
    {
        Observe(100, 700);
        Observe(100, 700, new QuorumLatencyInfo(2, Count: 4, SumSeconds: 2, LagSumSeconds: 1));

        Assert.Equal(
            [
                new(1, Count: 0, MeanSeconds: 0, MeanLagSeconds: 0, ExpectedSeconds: 0.3),
                new(2, Count: 4, MeanSeconds: 0.5, MeanLagSeconds: 0.25, ExpectedSeconds: 0.5),
            ],
            _tracker.Results);
    }

    [Fact]
    public void Changing_the_lag_range_restarts_the_measurement()
    {
        Observe(0, 300, new QuorumLatencyInfo(1, Count: 10, SumSeconds: 1, LagSumSeconds: 1));
        Observe(0, 300, new QuorumLatencyInfo(1, Count: 12, SumSeconds: 5, LagSumSeconds: 4));
        Assert.Equal(new(1, Count: 2, MeanSeconds: 2, MeanLagSeconds: 1.5, ExpectedSeconds: 0.1), _tracker.Results[0]);

        Observe(0, 600, new QuorumLatencyInfo(1, Count: 12, SumSeconds: 5, LagSumSeconds: 4));
        Assert.Equal(new(1, Count: 0, MeanSeconds: 0, MeanLagSeconds: 0, ExpectedSeconds: 0.2), _tracker.Results[0]);
    }

    // Reports the counters of a leader with two followers.
    private void Observe(int minDelayMs, int maxDelayMs, params QuorumLatencyInfo[] counters)
    {
        var statistics = new WriteStatisticsInfo(
            Writes: 0, minDelayMs, maxDelayMs, WriteQuorum: 1, Last: null, counters, Slowest: []);
        var nodes = StubNodes.View.Nodes;
        _tracker.Update(new ClusterStatus([nodes[0] with { Writes = statistics }, .. nodes.Skip(1)]));
    }
}
