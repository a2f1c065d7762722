namespace KvStore.Tests.Raft;

public sealed class QuorumsTests
{
    [Theory]
    [InlineData(1, 1, 0)]
    [InlineData(2, 2, 0)]
    [InlineData(3, 2, 1)]
    [InlineData(4, 3, 1)]
    [InlineData(5, 3, 2)]
    [InlineData(6, 4, 2)]
    [InlineData(7, 4, 3)]
    public void Every_election_quorum_overlaps_every_other_quorum(int nodeCount, int election, int commit)
    {
        var quorums = Quorums.ForClusterSize(nodeCount);

        Assert.Equal(new Quorums(election, commit), quorums);
        Assert.True(quorums.Election + quorums.Commit + 1 > nodeCount, "An election and a commit must share a node.");
        Assert.True(quorums.Election * 2 > nodeCount, "Two elections must share a node.");
    }
}
