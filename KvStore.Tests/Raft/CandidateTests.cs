namespace KvStore.Tests.Raft;

/// <summary>A candidate keeps the log with which it has asked for votes, even if a fetch is still under way.</summary>
/// <remarks>Seed 1701304: a candidate fetched its own removal, and then led a cluster that it had left.</remarks>
public sealed class CandidateTests
{
    private static readonly ClusterConfig Config = TestNodes.CreateConfig(["a", "b", "c"], writeQuorum: 1);
    private static readonly ClusterConfig WithoutA = TestNodes.CreateConfig(["b", "c"], writeQuorum: 1);
    private static readonly LogPosition OwnPosition = new(1, 1);
    private static readonly LogPosition NewerPosition = new(1, 2);

    private readonly RaftNode _node = TestNodes.CreateFollower("a", Config);

    public CandidateTests()
    {
        // The newer log of b starts a fetch. Before that completes, c grants a pre-vote of the next round.
        RunPreVote(second: 0, "b", NewerPosition);
        Assert.Contains(_node.FinishStep().Sent, sent => sent.Message is FetchRequest);
        RunPreVote(second: 1, "c", OwnPosition);
        Assert.Contains(_node.FinishStep().Sent, sent => sent.Message is RequestVote);
    }

    [Fact]
    public void Fetched_entries_are_ignored() => AssertIgnored(
        new FetchResponse(FirstIndex: 2, Count: 1, Terms: null, [new(2, WithoutA)], OwnPosition, NewerPosition));

    [Fact]
    public void A_fetched_snapshot_is_ignored() => AssertIgnored(
        new InstallSnapshot(Index: 2, ChunkNumber: 0, [new(1, 1)], WithoutA)
        {
            RequesterPosition = OwnPosition,
            MatchIndex = 1,
            IsLast = true,
        });

    private void AssertIgnored(Message fetched)
    {
        _node.Receive("b", term: 1, fetched);
        Assert.Empty(_node.FinishStep().LogChanges);

        _node.Receive("c", _node.Status.Term, new VoteResponse(IsGranted: true, IsLearner: false));
        Assert.Equal(Role.Leader, _node.Status.Role);
    }

    private void RunPreVote(int second, string voter, LogPosition voterPosition)
    {
        _node.Tick(TimeSpan.FromSeconds(second), wallClockMs: 0);
        var preVote = _node.FinishStep().Sent.Select(sent => sent.Message).OfType<PreVote>().First();
        var hasNewerLog = OwnPosition.IsOlderThan(voterPosition);
        _node.Receive(voter, term: 1, new PreVoteResponse(
            IsGranted: !hasNewerLog, hasNewerLog, voterPosition, BelongsToCluster: true, preVote.RequestId, default));
    }
}
