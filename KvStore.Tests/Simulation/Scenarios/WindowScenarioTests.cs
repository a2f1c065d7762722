namespace KvStore.Tests.Simulation;

/// <summary>How many chunks of a snapshot are in flight on links with a round trip of 100 ms (Rule 12).</summary>
public sealed class WindowScenarioTests
{
    private const int MinWindowChunks = 4;

    [Theory]
    [InlineData(0, MinWindowChunks)]
    [InlineData(12, MinWindowChunks + 12)]
    public void The_window_of_a_distant_follower_grows_as_far_as_the_budget_allows(int sharedChunks, int expected) =>
        Assert.Equal(expected, MeasureWindow(sharedChunks, bytesPerSecond: null));

    [Fact]
    public void The_window_does_not_grow_on_a_slow_link() =>
        Assert.Equal(MinWindowChunks, MeasureWindow(sharedChunks: 100, bytesPerSecond: 1_000));

    // Each key is a separate chunk.
    private static int MeasureWindow(int sharedChunks, double? bytesPerSecond)
    {
        var limits = new RaftLimits
        {
            MaxMessageBytes = 1,
            MinWindowBytes = MinWindowChunks,
            SharedWindowBytes = sharedChunks,
            RetainedLogBytes = 200,
            RetainedLogTime = TimeSpan.Zero,
        };
        var cluster = new Scenario(writeQuorum: 1, limits: limits, nodeCount: 3);
        cluster.Crash("follower1");
        for (var i = 0; i < 150; i++)
        {
            cluster.Write("leader", key: $"key {i}");
        }

        cluster.World.MaxBackgroundWorkMs = 1;
        cluster.World.Network.MinDelayMs = 50;
        cluster.World.Network.MaxDelayMs = 50;
        cluster.World.Network.UplinkBytesPerSecond = bytesPerSecond;
        cluster.Start("follower1");
        var peer = cluster.GetRaft("leader").FindPeer("follower1")!;
        var window = 0;
        cluster.WaitUntil(() =>
        {
            window = Math.Max(window, peer.Snapshot?.NextChunkNumber - peer.Snapshot?.ReceivedChunkCount ?? 0);
            return cluster.LastIndexOf("follower1") == cluster.LastIndexOf("leader");
        });
        return window;
    }
}
