namespace KvStore.Tests.Raft;

/// <summary>Tests when a sender gives up on a snapshot, which it then has to send again from the start.</summary>
public sealed class SnapshotSendTests
{
    [Theory]
    [InlineData(10, 3, false)]
    [InlineData(10, 5, true)]
    [InlineData(30_000, 30, false)]
    [InlineData(1_000_000, 61, true)]
    public void A_long_transfer_outlasts_a_longer_stall(int sentChunks, int stallSeconds, bool isAborted)
    {
        var options = new RaftOptions { NodeId = "a", Nodes = ["a", "b"] };
        var bounds = new LogBounds(FirstIndex: 1, LastIndex: 0, AppliedIndex: 0, TimeMs: 0, []);
        var state = new RaftState(options, "store", new HardState(), bounds, new Random(1));
        state.Roster.Update();
        var peer = state.Roster.All.Single();
        (peer.SnapshotIndex, peer.LastChunkNumber) = (1, sentChunks);
        peer.LastSnapshotActivityAt = state.Now - TimeSpan.FromSeconds(stallSeconds);

        new SnapshotTransfer(state).AbortStalledTransfers();

        Assert.Equal(isAborted, peer.SnapshotIndex == 0);
    }
}
