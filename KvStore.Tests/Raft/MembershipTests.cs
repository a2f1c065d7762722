using static KvStore.Tests.Raft.TestNodes;

namespace KvStore.Tests.Raft;

/// <summary>Tests how a single node treats configurations, and the nodes that they do not list (Rule 22).</summary>
public sealed class MembershipTests
{
    private static readonly ClusterConfig Config = CreateConfig(["a", "b", "c"], writeQuorum: 1);

    [Fact]
    public void A_removed_node_cannot_raise_the_term_or_get_a_pre_vote()
    {
        var node = CreateFollower("b", Config, lastIndex: 5);
        node.SetConnected("x", isConnected: true, FormatVersions.Latest);

        node.Receive("x", term: 9, new PreVote(new LogPosition(1, 4), RequestId: 1));
        node.Receive("x", term: 9, new RequestVote(new LogPosition(1, 4), BootstrapConfig: null));
        node.Receive("x", term: 9, new Rejected("The current term is 9."));
        var sent = node.FinishStep().Sent.ConvertAll(envelope => envelope.Message);

        Assert.Equal(1, node.Status.Term);
        Assert.True(sent.OfType<PreVoteResponse>().Single() is { IsGranted: false, HasNewerLog: false });
        Assert.Equal(new LogPosition(1, 5), sent.OfType<NotMember>().Single().Position);
    }

    // The log of a restored cluster starts at such an index.
    [Fact]
    public void A_heartbeat_from_far_before_the_end_of_the_log_appends_nothing()
    {
        const long LastIndex = (1L << 32) - 5;
        var node = CreateFollower("b", Config, lastIndex: LastIndex);
        node.Receive("a", term: 1, new Probe([new(1, 1)], LastIndex, Number: 1, HasMajority: true, Config));

        node.Receive("a", term: 1, new AppendEntries(FirstIndex: 1, Count: 0, Terms: null, Configs: null, LagMs: null));

        Assert.Equal(LastIndex, node.Status.LastIndex);
    }

    [Fact]
    public void A_node_votes_for_a_member_that_it_has_not_heard_of()
    {
        var node = CreateFollower("b", Config, lastIndex: 5);
        node.SetConnected("x", isConnected: true);

        node.Receive("x", term: 2, new RequestVote(new LogPosition(1, 9), BootstrapConfig: null));

        Assert.Contains(node.FinishStep().Sent, sent => sent is ("x", VoteResponse { IsGranted: true }));
    }

    [Theory]
    [InlineData(0, false)] // The sender lags behind the entry that added this node.
    [InlineData(7, true)]
    public void A_node_is_removed_unless_it_was_added_after_the_reported_position(long index, bool isRemoved)
    {
        var node = CreateFollower("b", Config);

        node.Receive("c", term: 1, new NotMember(new LogPosition(1, index)));

        Assert.Equal(isRemoved, node.Status.IsRemoved);
        Assert.Equal(isRemoved, node.Ready().HardState?.RemovedAt is not null);
        Assert.Equal(isRemoved ? 0 : 2, node.Status.Peers.Count);
    }

    [Fact]
    public void A_node_that_knows_only_an_abandoned_bootstrap_learns_that_it_is_no_member()
    {
        var options = new RaftOptions { NodeId = "b", Nodes = ["a", "b", "c"] };
        var hardState = new HardState { ClusterId = "abandoned" };
        var node = new RaftNode(options, "new", hardState, new LogBounds(1, 0, 0, 0, []), new Random(1));
        node.Tick(TimeSpan.Zero, wallClockMs: 0);
        node.SetConnected("c", isConnected: true);
        Assert.Equal(MemberStatus.Active, node.Status.MemberStatus);

        node.Receive("c", term: 1, new NotMember(new LogPosition(1, 7)));

        Assert.Equal(MemberStatus.Joining, node.Status.MemberStatus);
    }

    [Fact]
    public void A_node_that_joined_with_an_empty_log_keeps_every_configuration_entry()
    {
        var options = new RaftOptions { NodeId = "b", Nodes = [] };
        var node = new RaftNode(options, "new", new HardState(), new LogBounds(1, 0, 0, 0, []), new Random(1));
        node.Tick(TimeSpan.Zero, wallClockMs: 0);
        node.SetConnected("a", isConnected: true);

        // The probe carries the current configuration, and the log then contains the entry that introduced it.
        node.Receive("a", term: 1, new Probe([new(1, 1)], LastIndex: 2, Number: 1, HasMajority: true, Config));
        node.Receive("a", term: 1, new AppendEntries(1, Count: 2, [new(1, 1)], [new(2, Config)], LagMs: null));

        Assert.Contains(node.Ready().HardState!.Configs, entry => entry.Index == 2);
    }

    [Fact]
    public void A_single_node_leads_only_after_its_vote_is_persisted()
    {
        var node = CreateFollower("a", CreateConfig(["a"], writeQuorum: 0));

        node.FinishStep();
        Assert.Equal(Role.Candidate, node.Status.Role);
        Assert.Equal(TimeSpan.Zero, node.NextTimer);

        node.FinishStep();
        Assert.Equal(Role.Leader, node.Status.Role);
        Assert.Equal(node.Status.Term, node.Status.Terms.TermAt(node.Status.CommitIndex));
    }

    [Fact]
    public void A_stopping_node_says_so_and_declines_leadership()
    {
        var node = CreateFollower("b", Config);
        node.Receive("a", term: 1, new Probe([new(1, 1)], LastIndex: 1, Number: 1, HasMajority: true, Config));
        node.Receive("a", term: 1, new AppendEntries(FirstIndex: 2, Count: 0, Terms: [], Configs: [], LagMs: null));
        node.FinishStep();

        node.MarkStopping();
        node.Receive("a", term: 1, new TimeoutNow());

        Assert.True(Assert.Single(node.FinishStep().Sent) is ("a", AppendResponse { IsStopping: true }));
        Assert.Equal(Role.Follower, node.Status.Role);
    }
}
