namespace KvStore.Tests.Raft;

/// <summary>Tests when a sender suspends a snapshot, and when it gives up, so that the transfer starts over.</summary>
public sealed class SnapshotSendTests
{
    private const int SentCount = 1_000;
    private const int ReceivedCount = SentCount - 16; // The window is full.

    [Theory]
    [InlineData(10, 50, true)]
    [InlineData(10, 70, false)]
    [InlineData(600, 590, true)]
    [InlineData(600, 610, false)]
    [InlineData(20_000, 3_610, false)]
    public void A_long_transfer_outlasts_a_longer_outage(int runSeconds, int outageSeconds, bool isResumed)
    {
        var (transfer, peer) = CreateSender(runSeconds, outageSeconds);

        transfer.CheckTransfers();

        Assert.Equal(isResumed, transfer.TryResume(peer, new PartialSnapshot(Id: 7, ReceivedCount)));
    }

    [Theory]
    [InlineData(7, ReceivedCount - 1, false)]
    [InlineData(7, SentCount, true)]
    [InlineData(7, SentCount + 1, false)]
    [InlineData(8, ReceivedCount, false)]
    public void A_transfer_resumes_only_within_its_own_unconfirmed_chunks(long id, int chunkCount, bool isResumed)
    {
        var (transfer, peer) = CreateSender(runSeconds: 10, outageSeconds: 1);

        Assert.Equal(isResumed, transfer.TryResume(peer, new PartialSnapshot(id, chunkCount)));
        Assert.Equal(isResumed ? chunkCount + 1 : null, peer.Snapshot?.NextChunkNumber);
    }

    /// <summary>Seed 975017: resuming saved two chunks, and the quorum then waited 8 s for the later entries.</summary>
    [Theory]
    [InlineData(240, true)]
    [InlineData(248, false)] // The received chunks have 246 MiB.
    public void A_transfer_starts_over_if_the_log_has_grown_by_more_than_was_sent(int logMebibytes, bool isResumed)
    {
        var (transfer, peer) = CreateSender(runSeconds: 10, outageSeconds: 1, logMebibytes << 20);

        Assert.Equal(isResumed, transfer.TryResume(peer, new PartialSnapshot(Id: 7, ReceivedCount)));
    }

    /// <summary>Seeds 89004494 and 921007157: late duplicates kept alive a transfer that had lost a chunk.</summary>
    [Theory]
    [InlineData(0, SentCount, true)]
    [InlineData(0, ReceivedCount + 2, true)]
    [InlineData(1, SentCount, false)]
    public void Only_a_response_that_advances_the_transfer_ends_a_stall(
        int receivedChunks, int sentCount, bool isSuspended)
    {
        var (transfer, peer) = CreateSender(runSeconds: 10, outageSeconds: 10);
        peer.Snapshot!.NextChunkNumber = sentCount;

        transfer.HandleSnapshotResponse(peer, new SnapshotResponse(Index: 1, ReceivedCount + receivedChunks));
        transfer.CheckTransfers();

        Assert.Equal(isSuspended, peer.Snapshot!.IsSuspended);
    }

    [Theory]
    [InlineData(50, true)]
    [InlineData(70, false)]
    public void A_sender_that_is_short_of_space_waits_only_for_a_minute(int outageSeconds, bool isKept)
    {
        var (transfer, peer) = CreateSender(runSeconds: 600, outageSeconds);

        transfer.AbandonDispensable();

        Assert.Equal(isKept, peer.Snapshot is not null);
    }

    private static (SnapshotTransfer Transfer, Peer Peer) CreateSender(
        int runSeconds, int outageSeconds, int laterLogBytes = 1)
    {
        var options = new RaftOptions { NodeId = "a", Nodes = ["a", "b"] };
        var bounds = new LogBounds(
            FirstIndex: 1, LastIndex: 2, AppliedIndex: 2, TimeMs: 0, [(1, 1), (2, laterLogBytes)]);
        var state = new RaftState(options, "store", new HardState(), bounds, new Random(1));
        state.Roster.Update();
        state.Now = TimeSpan.FromSeconds(runSeconds + outageSeconds);
        var peer = state.Roster.All.Single();
        peer.LastChunkNumber = SentCount - 1;
        peer.Snapshot = new OutgoingSnapshot(index: 1, id: 7, startedAt: TimeSpan.Zero)
        {
            NextChunkNumber = SentCount,
            ReceivedChunkCount = ReceivedCount,
            LastChunkSentAt = TimeSpan.FromSeconds(runSeconds),
        };
        return (new SnapshotTransfer(state), peer);
    }
}
