namespace KvStore.Tests.Raft;

/// <summary>A node that cannot take part keeps what it has, and says why.</summary>
public sealed class ExclusionTests
{
    [Fact]
    public void Who_has_committed_what_the_leader_lacks_does_not_follow_it()
    {
        var config = new ClusterConfig(
            "c", new ClusterSettings(3, 0, 0, "a"), [new Voter("a", "disk a"), new Voter("b", "disk b")]);
        var saved =
            new HardState(Term: 3, ClusterId: "c", CommitIndex: 5) { Terms = [new(1, 1)], Configs = [new(1, config)] };
        var options = new RaftOptions { NodeId = "a", Nodes = ["a", "b"] };
        var node = new RaftNode(options, "disk a", saved, new LogBounds(1, 5, 5, 0, [(5, 100)]), new Random(1));
        node.Tick(TimeSpan.Zero, 0);
        node.SetConnected("b", true);

        node.Step("b", new Probe([new(1, 1), new(4, 4)], LastIndex: 4, Number: 1, HasMajority: true, config)
        {
            ClusterId = "c",
            Term = 4,
            StoreId = "disk b",
        });

        Assert.Contains(
            "b lacks what was committed here up to version 5", node.ExclusionReason, StringComparison.Ordinal);
        Assert.Equal(5, node.LastIndex);
        Assert.Empty(node.Ready().MessagesAfterSync);
    }
}
