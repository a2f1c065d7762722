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
        var state = CreateStalledSender(sentChunks, stallSeconds);

        new SnapshotTransfer(state).AbortStalledTransfers();

        Assert.Equal(isAborted, state.Roster.All.Single().SnapshotIndex == 0);
    }

    /// <summary>Seed 89004494: late duplicates kept alive a transfer that had lost a chunk.</summary>
    [Theory]
    [InlineData(0, true)]
    [InlineData(1, false)]
    public void Only_a_response_that_advances_the_transfer_ends_a_stall(int receivedChunks, bool isAborted)
    {
        const int LastChunk = 1_000;
        var state = CreateStalledSender(LastChunk, stallSeconds: 10);
        var (peer, transfer) = (state.Roster.All.Single(), new SnapshotTransfer(state));
        var limits = state.Options.Limits;
        var firstInFlight = LastChunk + 1 - (limits.MaxInflightBytes / limits.MaxMessageBytes);

        transfer.HandleSnapshotResponse(peer, new SnapshotResponse(Index: 1, firstInFlight + receivedChunks));
        transfer.AbortStalledTransfers();

        Assert.Equal(isAborted, peer.SnapshotIndex == 0);
    }

    private static RaftState CreateStalledSender(int sentChunks, int stallSeconds)
    {
        var options = new RaftOptions { NodeId = "a", Nodes = ["a", "b"] };
        var bounds = new LogBounds(FirstIndex: 1, LastIndex: 0, AppliedIndex: 0, TimeMs: 0, []);
        var state = new RaftState(options, "store", new HardState(), bounds, new Random(1));
        state.Roster.Update();
        var peer = state.Roster.All.Single();
        (peer.SnapshotIndex, peer.LastChunkNumber) = (1, sentChunks);
        peer.LastChunkSentAt = state.Now - TimeSpan.FromSeconds(stallSeconds);
        return state;
    }
}
