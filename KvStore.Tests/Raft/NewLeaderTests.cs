namespace KvStore.Tests.Raft;

/// <summary>A leader that was elected by a bare majority gives the other nodes time to respond.</summary>
public sealed class NewLeaderTests
{
    private static readonly ClusterConfig Config =
        TestNodes.CreateConfig(["a", "b", "c", "d", "e", "f"], writeQuorum: 3);

    private readonly RaftNode _node = TestNodes.CreateFollower("b", Config);

    public NewLeaderTests()
    {
        // The previous leader transfers leadership before it shuts down.
        _node.Receive("a", term: 2, new Probe([new(1, 1)], LastIndex: 1, Number: 1, HasMajority: true, Config));
        _node.Receive("a", term: 2, new AppendEntries(FirstIndex: 2, Count: 0, Terms: [], Configs: [], LagMs: null));
        _node.Receive("a", term: 2, new TimeoutNow());
        RunStep(TimeSpan.Zero);
        foreach (var voter in new[] { "a", "c", "d" })
        {
            _node.Receive(voter, _node.Status.Term, new VoteResponse(IsGranted: true, IsLearner: false));
        }

        Assert.Equal(Role.Leader, _node.Status.Role);
    }

    [Fact]
    public void A_follower_that_has_had_no_time_to_respond_counts_towards_the_majority()
    {
        _node.SetConnected("a", false);
        _node.SetConnected("c", false);
        _node.SetConnected("c", true);

        var probes = RunStep(TimeSpan.FromMilliseconds(100)).OfType<Probe>().ToList();

        // A probe without a majority would make the followers start another election immediately.
        Assert.NotEmpty(probes);
        Assert.All(probes, probe => Assert.True(probe.HasMajority));
    }

    [Fact]
    public void A_follower_that_is_silent_for_the_response_timeout_no_longer_counts()
    {
        _node.SetConnected("a", false);

        RunStep(RaftState.ResponseTimeout);

        Assert.False(_node.Status.HasActiveLeader);
    }

    [Fact]
    public void A_removal_is_put_off_instead_of_refused_while_followers_have_had_no_time_to_respond()
    {
        CommitWith("a", "c", "d");
        Assert.Equal(RefusalKind.Busy, _node.RemoveMember("a")?.Kind);

        _node.SetConnected("e", false);
        _node.SetConnected("f", false);
        Assert.Equal(RefusalKind.Conflict, _node.RemoveMember("a")?.Kind);
    }

    [Fact]
    public void A_follower_that_the_write_quorum_needs_is_not_removed_before_it_has_responded()
    {
        CommitWith("c", "d");
        _node.SetConnected("e", false);
        _node.SetConnected("f", false);

        Assert.Equal(RefusalKind.Busy, _node.RemoveMember("a")?.Kind);
    }

    [Fact]
    public void An_addition_is_put_off_instead_of_refused_while_no_follower_has_responded()
    {
        RunStep(LeaderLease.GetGrantDuration(LeaderLease.MaxDuration));

        Assert.Equal(RefusalKind.Busy, _node.AddMember("g", "http://g")?.Kind);
    }

    [Theory]
    [InlineData("another cluster")]
    [InlineData("")] // The node holds a restored snapshot.
    public void Followers_that_refuse_the_cluster_do_not_count_as_contact(string clusterId)
    {
        foreach (var (to, message) in _node.FinishStep().Sent)
        {
            if (message is Probe probe)
            {
                _node.Receive(to, _node.Status.Term, new AppendResponse(1, 1, null) { ProbeNumber = probe.Number });
            }
        }

        Assert.True(_node.Status.CanCommit);

        for (var second = 1; second <= 6; second++)
        {
            RunStep(TimeSpan.FromSeconds(second));
            foreach (var peer in _node.Status.Peers)
            {
                _node.Step(peer.Id, new Rejected("It belongs elsewhere.") { ClusterId = clusterId });
            }
        }

        Assert.True(_node.Status.HasLostQuorum);
        Assert.False(_node.Status.HasActiveLeader);
    }

    private void CommitWith(params string[] followers)
    {
        foreach (var (to, message) in _node.FinishStep().Sent)
        {
            if (message is Probe probe && followers.Contains(to))
            {
                _node.Receive(to, _node.Status.Term, new AppendResponse(1, 1, null) { ProbeNumber = probe.Number });
                _node.FinishStep();
                _node.Receive(to, _node.Status.Term, new AppendResponse(2, 2, null));
            }
        }

        RunStep(LeaderLease.GetGrantDuration(LeaderLease.MaxDuration));
        Assert.Equal(2, _node.Status.CommitIndex);
    }

    private List<Message> RunStep(TimeSpan now)
    {
        _node.Tick(now, wallClockMs: 0);
        return _node.FinishStep().Sent.ConvertAll(sent => sent.Message);
    }
}
