using KvStore.Client;
using KvStore.Web.Cluster;

namespace KvStore.Tests.Web;

/// <summary>Tests how the counters of two nodes become their shares of the reads.</summary>
public sealed class ReadShareTrackerTests
{
    private readonly ReadShareTracker _tracker = new();

    [Fact]
    public void Only_the_reads_within_the_window_count()
    {
        Observe(second: 0, a: 1000, b: 0);
        Assert.Null(_tracker.GetShare("a"));

        Observe(second: 1, a: 1010, b: 0);
        Observe(second: 2, a: 1010, b: 30);
        Assert.Equal(0.25, _tracker.GetShare("a"));

        Observe(second: 11, a: 1010, b: 30);
        Assert.Equal(0.0, _tracker.GetShare("a"));
        Assert.Equal(1.0, _tracker.GetShare("b"));

        Observe(second: 12, a: 1010, b: 30);
        Assert.Null(_tracker.GetShare("b"));
    }

    [Fact]
    public void A_node_that_restarts_or_returns_does_not_distort_the_shares()
    {
        Observe(second: 0, a: 1000, b: null);
        Observe(second: 1, a: 0, b: 500);
        Observe(second: 2, a: 5, b: 505);

        Assert.Equal(0.5, _tracker.GetShare("a"));
    }

    private static PolledNode CreateNode(string id, long? reads)
    {
        var status = StubNodes.CreateStatus("follower", leader: null, term: 1, lastIndex: 0);
        return StubNodes.CreateNode(id, reads is null ? null : status with { ClientReads = reads.Value });
    }

    private void Observe(int second, long? a, long? b) => _tracker.Update(
        new ClusterStatus([CreateNode("a", a), CreateNode("b", b)]), DateTimeOffset.UnixEpoch.AddSeconds(second));
}
