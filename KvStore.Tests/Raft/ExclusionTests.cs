namespace KvStore.Tests.Raft;

/// <summary>A node that cannot participate in the cluster keeps its data and reports the reason.</summary>
public sealed class ExclusionTests
{
    [Fact]
    public void A_node_does_not_follow_a_leader_that_lacks_its_committed_entries()
    {
        var config = TestNodes.CreateConfig(["a", "b"], writeQuorum: 3);
        var node = TestNodes.CreateFollower("a", config, term: 3, lastIndex: 5);
        var probe = new Probe([new(1, 1), new(4, 4)], LastIndex: 4, Number: 1, HasMajority: true, config);

        node.Receive("b", term: 4, probe);

        Assert.Contains(
            "b lacks committed entries that a has, up to index 5",
            node.Status.ExclusionReason,
            StringComparison.Ordinal);
        Assert.Equal(5, node.Status.LastIndex);
        Assert.Empty(node.Ready().MessagesAfterSync);
    }
}
