using KvStore.Client;

namespace KvStore.Tests.Cli;

/// <summary>Which log a recovery keeps, and when it is refused. The voters are a to f, and W is 3.</summary>
public sealed class RecoveryPlanTests
{
    private static readonly MemberInfo[] Members =
        [.. "abcdef".Select(id => new MemberInfo($"{id}", $"http://{id}", MemberInfo.Voter))];

    [Fact]
    public void The_most_recent_log_is_kept_and_the_others_follow_it()
    {
        var plan = Plan(Node("a", last: 10), Node("b", last: 12), Node("c", last: 11));

        Assert.Equal(["b", "a", "c"], plan.Participants.Select(node => node.Id));
        Assert.Equal(["d", "e", "f"], plan.Missing.Select(member => member.Id));
        Assert.True(plan.HasEnoughVoters);
    }

    [Fact]
    public void More_lost_voters_than_the_write_quorum_can_have_all_copies_of_a_write() =>
        Assert.False(Plan(Node("a", last: 10), Node("b", last: 12)).HasEnoughVoters);

    // As in figure 8 of the Raft paper, a later leader has committed entry 10 of term 1.
    [Fact]
    public void A_more_recent_log_is_passed_over_if_it_lacks_a_committed_entry()
    {
        var deposed = Node("b", last: 10, commit: 9) with { Terms = [new(1, 1), new(2, 10)] };

        Assert.Equal("a", Plan(Node("a", last: 10, commit: 10), deposed).Source.Id);
    }

    [Fact]
    public void A_survivor_that_has_committed_more_than_the_chosen_source_is_left_out()
    {
        var plan = RecoveryPlan.Create([Node("a", last: 10), Node("b", last: 12, commit: 12)], "a", Guid.NewGuid());

        Assert.Equal("b", Assert.Single(plan.LeftOut).Id);
        Assert.Null(plan.Request.Others);
    }

    [Fact]
    public void A_surviving_leader_is_the_source_because_its_log_can_still_grow() =>
        Assert.Equal("b", Plan(Node("a", last: 11), Node("b", last: 10) with { IsLeader = true }).Source.Id);

    // The silent node may be the source of an interrupted run, which is still reopening its store.
    [Fact]
    public void Every_silent_member_must_be_named_as_stopped()
    {
        var plan = Plan(Node("a", last: 10), Node("b", last: 10));

        plan.ThrowUnlessStopped(["c", "d", "e", "f"]);
        var refusal = Assert.Throws<NodeException>(() => plan.ThrowUnlessStopped(["d", "e", "f"]));
        Assert.StartsWith("c does not answer", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_voter_is_preferred_to_a_read_replica_with_the_same_log() =>
        Assert.Equal("b", Plan(Node("a", last: 10) with { IsVoter = false }, Node("b", last: 10)).Source.Id);

    [Fact]
    public void A_damaged_survivor_is_not_the_source() =>
        Assert.Equal("a", Plan(Node("a", last: 10), Node("b", last: 12) with { Problem = "Damaged." }).Source.Id);

    [Fact]
    public void A_majority_that_answers_is_not_lost_even_if_its_nodes_cannot_reach_each_other() =>
        AssertRefused("is not lost", [.. "abcd".Select(id => Node($"{id}", last: 10))]);

    [Fact]
    public void A_node_that_runs_out_of_reach_must_be_stopped_or_named() =>
        AssertRefused("b does not answer this command", Node("a", last: 10) with { Connected = ["b"] });

    [Fact]
    public void Empty_nodes_have_nothing_to_recover() => AssertRefused("Restore a backup", Node("a", last: 0));

    [Fact]
    public void An_interrupted_recovery_is_continued()
    {
        var source = Node("a", last: 12) with
        {
            ClusterId = "new",
            FormerClusterIds = ["old"],
            Terms = [new(1, 1), new(99, 11)],
            Members = [Members[0], Members[1] with { Role = MemberInfo.Learner }],
        };

        var plan = Plan(Node("b", last: 10), source);

        Assert.Equal(("b", "new"), (Assert.Single(plan.Participants).Id, plan.Request.NewClusterId));
    }

    [Fact]
    public void A_cluster_is_not_recovered_twice()
    {
        var source = Node("a", last: 12) with { ClusterId = "new", FormerClusterIds = ["old"], Members = [Members[0]] };

        AssertRefused("already been recovered", source, Node("b", last: 10));
    }

    private static RecoveryPlan Plan(params SurvivorInfo[] nodes) =>
        RecoveryPlan.Create(nodes, sourceId: null, Guid.NewGuid());

    private static void AssertRefused(string text, params SurvivorInfo[] nodes) =>
        Assert.Contains(text, Assert.Throws<NodeException>(() => Plan(nodes)).Message, StringComparison.Ordinal);

    private static SurvivorInfo Node(string id, long last, long commit = 0) => new(
        id, "old", [], IsVoter: true, HasLeader: false, [], [new(1, 1)], last, commit, null, 3, null, Members);
}
