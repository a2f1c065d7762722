using KvStore.Node.Replication;
using static KvStore.Raft.LeaderChangeReason;

namespace KvStore.Tests.Replication;

/// <summary>The table of Rule 13. All times are in milliseconds.</summary>
public sealed class LeadershipRuleTests
{
    private const double None = double.PositiveInfinity;

    private static readonly Fitness Leader =
        new("leader", Impairment.None, SyncMs: 2, QuorumSyncMs: 2, ReachedCount: 5);

    private static readonly Fitness Follower = Leader with { NodeId = "follower2" };
    private static readonly Fitness PreferredFollower = Follower with { IsPreferred = true };

    // Each node has the time of its own fsyncs, and that of its quorum's.
    [Theory]
    [InlineData(2, 2, 2, 2, null)]
    [InlineData(2, 2, 1_000, 2, null)] // A slow follower.
    [InlineData(200, 2, 2, 2, SlowDisk)]
    [InlineData(1_000, 2, 2, 2, SlowDisk)]
    [InlineData(2_000, 2_000, 2_000, 2_000, null)] // Shared storage.
    [InlineData(2_000, 1_000, 1_000, 1_000, null)] // A factor of two.
    [InlineData(20, 0.2, 0.2, 0.2, null)] // A hundred times slower, but within the noise.
    [InlineData(88, 2, 2, 2, null)]
    [InlineData(89, 2, 2, 2, SlowDisk)]
    [InlineData(200, 2, 2, 200, null)] // W needs every node, so the slow disk would still hold up each write.
    [InlineData(200, 2, 2, None, null)] // The fast node is cut off from the others.
    [InlineData(2, 2_000, 2, 2, PoorQuorum)] // The leader reaches too few of the fast nodes.
    [InlineData(2, None, 2, 2, PoorQuorum)]
    [InlineData(2, None, 2, None, null)] // No leader could meet W.
    [InlineData(1_000, None, 2, None, null)]
    public void A_leader_yields_if_writes_would_be_clearly_faster_under_a_follower(
        double leaderMs, double leaderQuorumMs, double followerMs, double followerQuorumMs, LeaderChangeReason? reason)
    {
        var leader = Leader with { SyncMs = leaderMs, QuorumSyncMs = leaderQuorumMs };
        var follower = Follower with { SyncMs = followerMs, QuorumSyncMs = followerQuorumMs };

        Assert.Equal(reason, Compare(leader, follower)?.Reason);
    }

    [Theory]
    [InlineData("Backlog", "None", Backlog)]
    [InlineData("Backlog", "Backlog", null)]
    [InlineData("Backlog", "Full", null)]
    [InlineData("Full", "Backlog", Full)]
    [InlineData("Full", "Full", null)]
    [InlineData("Stalled", "Full", Stalled)]
    [InlineData("Damaged", "None", Damaged)]
    [InlineData("Leaving", "Full", Leaving)]
    [InlineData("Stopping", "Backlog", Stopping)]
    [InlineData("Stopping", "Stalled", null)]
    [InlineData("Stopping", "Damaged", null)]
    public void An_impaired_leader_yields_to_a_less_impaired_follower_that_can_serve_however_slow_its_disk(
        string leaderImpairment, string followerImpairment, LeaderChangeReason? reason)
    {
        var leader = Leader with { Impairment = Enum.Parse<Impairment>(leaderImpairment) };
        var follower = Follower with { Impairment = Enum.Parse<Impairment>(followerImpairment), SyncMs = 1_000 };

        Assert.Equal(reason, Compare(leader, follower)?.Reason);
    }

    [Theory]
    [InlineData(2_000, 2, HungDisk)]
    [InlineData(2_000, 1_000, null)]
    [InlineData(8_000, 2_000, null)]
    [InlineData(24_000, 2_000, null)] // An ingestion on shared storage.
    [InlineData(8_000, 200, HungDisk)]
    [InlineData(21_000, 1_000, HungDisk)]
    public void A_follower_gives_up_on_a_waiting_leader_only_if_its_own_disk_is_clearly_faster(
        double waitMs, double followerMs, LeaderChangeReason? reason) =>
        Assert.Equal(reason, LeadershipRule.CompareWaiting("leader", waitMs, "follower2", followerMs)?.Reason);

    [Theory]
    [InlineData("Backlog", null)]
    [InlineData("Full", null)]
    [InlineData("Damaged", null)]
    [InlineData("Leaving", null)]
    [InlineData("Stalled", Stalled)]
    [InlineData("Stopping", Stopping)]
    public void An_impaired_leader_waits_for_a_follower_to_catch_up_unless_it_cannot_serve(
        string impairment, LeaderChangeReason? reason)
    {
        var leader = Leader with { Impairment = Enum.Parse<Impairment>(impairment) };

        Assert.Equal(reason, Compare(leader, Follower with { MissingEntries = 1 })?.Reason);
    }

    // No follower ever catches up with a busy leader whose disk is slow, until a transfer holds the writes back.
    [Fact]
    public void An_impairment_does_not_keep_a_leader_from_yielding_for_its_slow_disk()
    {
        var leader = Leader with { Impairment = Impairment.Damaged, SyncMs = 2_000 };

        Assert.Equal(SlowDisk, Compare(leader, Follower with { MissingEntries = 50 })?.Reason);
    }

    [Theory]
    [InlineData(true, 2, PoorQuorum)]
    [InlineData(false, 2, null)]
    [InlineData(true, 200, null)] // It would have to yield again for its disk.
    public void A_leader_that_needs_a_full_follower_yields_to_a_node_that_does_not(
        bool hasSpace, double syncMs, LeaderChangeReason? reason)
    {
        var follower = Follower with { HasQuorumWithSpace = hasSpace, SyncMs = syncMs };

        Assert.Equal(reason, Compare(Leader with { HasQuorumWithSpace = false }, follower)?.Reason);
    }

    [Fact]
    public void A_quorum_with_space_is_of_no_use_to_a_full_node() => Assert.Null(Compare(
        Leader with { Impairment = Impairment.Full, HasQuorumWithSpace = false },
        Follower with { Impairment = Impairment.Full }));

    [Fact]
    public void A_faster_disk_does_not_make_up_for_an_impairment() =>
        Assert.Null(Compare(Leader with { SyncMs = 1_000 }, Follower with { Impairment = Impairment.Full }));

    [Theory]
    [InlineData(2, 2, Preferred)]
    [InlineData(100, 200, Preferred)]
    [InlineData(2, 66, Preferred)]
    [InlineData(2, 67, null)] // It would not have to yield, but is too close to that.
    [InlineData(2, 200, null)]
    public void The_preferred_leader_returns_unless_its_disk_is_slower(
        double leaderMs, double preferredMs, LeaderChangeReason? reason)
    {
        var leader = Leader with { SyncMs = leaderMs };

        Assert.Equal(reason, Compare(leader, PreferredFollower with { SyncMs = preferredMs })?.Reason);
    }

    [Fact]
    public void The_preferred_leader_does_not_return_while_it_is_less_fit_in_another_way()
    {
        Assert.Null(Compare(Leader, PreferredFollower with { MissingEntries = 1 }));
        Assert.Null(Compare(Leader, PreferredFollower with { ReachedCount = 4 }));
        Assert.Null(Compare(Leader, PreferredFollower with { QuorumSyncMs = None }));
        Assert.Null(Compare(Leader, PreferredFollower with { Impairment = Impairment.Full }));
    }

    [Fact]
    public void The_preferred_leader_does_not_return_if_it_would_have_to_yield_to_a_third_node()
    {
        var preferred = PreferredFollower with { SyncMs = 150 };

        Assert.Null(LeadershipRule.Compare(Leader with { SyncMs = 60 }, preferred, [preferred, Follower]));
    }

    [Fact]
    public void The_reason_names_both_nodes_and_their_times() => Assert.Equal(
        "follower2 syncs in 2 ms, leader in 200", Compare(Leader with { SyncMs = 200.3 }, Follower)?.Description);

    [Fact]
    public void Successors_are_ranked_by_their_log_impairment_disk_failures_and_preference()
    {
        List<Fitness> bestFirst =
        [
            PreferredFollower,
            Follower,
            PreferredFollower with { FailureCount = 1 },
            PreferredFollower with { SyncMs = 200 },
            PreferredFollower with { Impairment = Impairment.Backlog },
            Follower with { MissingEntries = 1 },
            PreferredFollower with { MissingEntries = 200 },
        ];

        for (var i = 0; i < bestFirst.Count; i++)
        {
            Assert.Same(bestFirst[i], LeadershipRule.ChooseSuccessor([.. bestFirst.Skip(i).Reverse()]));
        }

        Assert.Null(LeadershipRule.ChooseSuccessor([]));
    }

    [Theory]
    [InlineData(SlowDisk, 1, 2)]
    [InlineData(SlowDisk, 6, 2)]
    [InlineData(SlowDisk, 12, 4)]
    [InlineData(Preferred, 60, 5)]
    [InlineData(Preferred, 6, 2)]
    [InlineData(PoorQuorum, 6, 5)]
    [InlineData(Full, 6, 0)]
    [InlineData(Stopping, 30, 0)]
    public void A_reason_that_may_pass_must_last_for_a_while(
        LeaderChangeReason reason, int electionTimeoutSeconds, int expectedSeconds)
    {
        var timeouts = new RaftTimeouts(TimeSpan.FromSeconds(electionTimeoutSeconds));

        var (delay, _) = LeadershipRule.GetTimes(reason, timeouts, writeTimeout: TimeSpan.FromSeconds(5));

        Assert.Equal(expectedSeconds, delay.TotalSeconds);
    }

    private static LeaderChange? Compare(Fitness leader, Fitness follower) =>
        LeadershipRule.Compare(leader, follower, [follower]);
}
