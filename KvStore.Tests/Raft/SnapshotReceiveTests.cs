namespace KvStore.Tests.Raft;

/// <summary>Tests which chunks a node passes to its store, which can receive only one snapshot at a time.</summary>
public sealed class SnapshotReceiveTests
{
    private static readonly ClusterConfig Config = TestNodes.CreateConfig(["a", "b", "c"], writeQuorum: 1);

    private readonly RaftNode _node = TestNodes.CreateFollower("a", Config);

    [Fact]
    public void A_second_snapshot_does_not_start_in_the_step_that_installs_the_first()
    {
        Receive("b", new Probe([new(1, 1)], LastIndex: 30, Number: 1, HasMajority: true, Config));
        var first = CreateChunk(index: 10, snapshotId: 1, chunkNumber: 0) with { IsLast = true };
        var second = CreateChunk(index: 20, snapshotId: 2, chunkNumber: 0);

        Receive("b", first);
        Receive("b", second);
        Assert.Equal([(1, 0)], GetStoredChunks());

        Receive("b", second);
        Assert.Equal([(2, 0)], GetStoredChunks());
    }

    [Fact]
    public void Chunks_of_two_snapshots_at_the_same_index_are_not_mixed()
    {
        Receive("b", CreateFetchedChunk(snapshotId: 1, chunkNumber: 0));
        Receive("c", CreateFetchedChunk(snapshotId: 2, chunkNumber: 0));
        Receive("b", CreateFetchedChunk(snapshotId: 1, chunkNumber: 1));
        Receive("c", CreateFetchedChunk(snapshotId: 2, chunkNumber: 1));

        Assert.Equal([(1, 0), (2, 0), (2, 1)], GetStoredChunks());
    }

    // The node has five committed entries, of which the snapshot's sender has only two.
    [Theory]
    [InlineData(5)]
    [InlineData(4)]
    public void A_fetched_snapshot_does_not_replace_entries_that_were_not_truncated(long lastIndexAtRequest)
    {
        var node = TestNodes.CreateFollower("a", Config, lastIndex: 5);

        node.Receive("b", term: 2, new InstallSnapshot(Index: 10, ChunkNumber: 0, [new(1, 1), new(2, 3)], Config)
        {
            IsLast = true,
            RequesterPosition = new(1, lastIndexAtRequest),
            MatchIndex = 2,
        });

        Assert.Empty(node.FinishStep().LogChanges);
        Assert.Equal(5, node.Status.LastIndex);
    }

    [Fact]
    public void A_fetch_is_not_repeated_while_snapshot_chunks_keep_arriving()
    {
        Assert.True(SendsFetchRequestAt(second: 0));
        for (var chunkNumber = 0; chunkNumber < 10; chunkNumber++)
        {
            Receive("b", CreateFetchedChunk(snapshotId: 1, chunkNumber));
            Assert.False(SendsFetchRequestAt(second: chunkNumber + 1));
        }

        Assert.True(SendsFetchRequestAt(second: 11));
    }

    private static InstallSnapshot CreateChunk(long index, long snapshotId, int chunkNumber) =>
        new(index, chunkNumber, [new(1, 1)], Config) { SnapshotId = snapshotId };

    private static InstallSnapshot CreateFetchedChunk(long snapshotId, int chunkNumber) =>
        CreateChunk(index: 10, snapshotId, chunkNumber) with { RequesterPosition = new(1, 1), MatchIndex = 1 };

    // Runs a pre-vote round in which a peer reports a newer log.
    private bool SendsFetchRequestAt(int second)
    {
        _node.Tick(TimeSpan.FromSeconds(second), wallClockMs: 0);
        var preVote = _node.FinishStep().Sent.Select(sent => sent.Message).OfType<PreVote>().First();
        Receive("b", new PreVoteResponse(
            IsGranted: false, HasNewerLog: true, new(1, 10), BelongsToCluster: true, preVote.RequestId, default));
        return _node.FinishStep().Sent.Exists(sent => sent.Message is FetchRequest);
    }

    private void Receive(string from, Message message) => _node.Receive(from, term: 1, message);

    private List<(long SnapshotId, int ChunkNumber)> GetStoredChunks()
    {
        var changes = _node.FinishStep().LogChanges.OfType<LogChange.InstallChunk>();
        return [.. changes.Select(change => (change.Chunk.SnapshotId, change.Chunk.ChunkNumber))];
    }
}
