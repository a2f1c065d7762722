using KvStore.Client;
using KvStore.Web.Cluster;

namespace KvStore.Tests.Web;

/// <summary>
/// Feeds the timeline scripted statuses of three nodes, a, b and c. Node a is the preferred leader and leads terms 1
/// and 3; node b leads term 2.
/// </summary>
public sealed class FailoverTimelineTests
{
    private static readonly DateTimeOffset Start = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);

    private static readonly FailoverInfo FailoverToB =
        new("b", Term: 2, InheritedIndex: 7, new("silent", ""), default, [], RecoveredSessions: 0, TraceId: null);

    private readonly FailoverTimeline _timeline = new();
    private int _elapsedSeconds;

    private IEnumerable<string> Titles =>
        _timeline.Events.Select(item => item.Title.Replace("`", "", StringComparison.Ordinal));

    [Fact]
    public void Each_event_of_a_failover_is_recorded_once_with_its_time()
    {
        ObserveCompleteFailover();

        Assert.Equal(
            [
                "The followers lose contact with node a",
                "Node b starts an election for term 2",
                "Node b becomes the leader in term 2",
                "Two nodes claim leadership: a and b",
                "Node a rejoins as a follower of b",
                "Node a discards its uncommitted writes",
                "Node a becomes the leader again in term 3",
            ],
            Titles);
        Assert.Equal([0, 1, 2, 2, 4, 4, 5], _timeline.Events.Select(item => item.Elapsed.TotalSeconds));
        Assert.Contains("after version 7: 5 writes", _timeline.Events[5].Details, StringComparison.Ordinal);
        Assert.False(_timeline.IsInProgress);
    }

    [Fact]
    public void Unobserved_events_are_not_inferred()
    {
        Observe(Leader(1, 7), Follower("a", 1, 7), Follower("a", 1, 7));
        Observe(null, Leader(2, 8), Follower("b", 2, 8));

        Assert.Equal(["Node b becomes the leader in term 2"], Titles);
        Assert.DoesNotContain("voted", _timeline.Events[0].Details, StringComparison.Ordinal);
    }

    [Fact]
    public void A_stale_leader_is_recorded_even_if_the_election_was_not_observed()
    {
        Observe(Leader(1, 7), Follower("a", 1, 7), Follower("a", 1, 7));
        Observe(Leader(1, 9), Leader(2, 8), Follower("b", 2, 8));
        Observe(Follower(null, 2, 8), Leader(2, 8), Follower("b", 2, 8));
        Observe(Follower("b", 2, 8), Leader(2, 8), Follower("b", 2, 8));

        Assert.Equal(
            [
                "Node b becomes the leader in term 2",
                "Two nodes claim leadership: a and b",
                "Node a rejoins as a follower of b",
            ],
            Titles);
        Assert.DoesNotContain("write", _timeline.Events[1].Details, StringComparison.Ordinal);
    }

    [Fact]
    public void The_writes_of_a_stale_leader_are_counted_although_the_election_fell_between_two_polls()
    {
        Observe(Leader(1, 7), Follower("a", 1, 7), Follower("a", 1, 7));
        Observe(Leader(1, 9), Leader(2, 8) with { LastFailover = FailoverToB }, Follower("b", 2, 8));

        Assert.Contains("accepted 2 writes", _timeline.Events[1].Details, StringComparison.Ordinal);
    }

    [Fact]
    public void No_writes_are_counted_from_a_poll_that_is_older_than_the_election()
    {
        Observe(Leader(1, 5), Follower("a", 1, 5), Follower("a", 1, 5));
        Observe(Leader(1, 5), Leader(2, 8) with { LastFailover = FailoverToB }, Follower("b", 2, 8));

        Assert.DoesNotContain("accepted", _timeline.Events[1].Details, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("preferred", 2, "Node `a` handed over")]
    [InlineData("stopping", 2, "Node `a` handed over")]
    [InlineData("preferred", 4, "Its predecessor handed over")] // Another node has led between two polls.
    public void A_hand_over_is_credited_only_to_a_known_predecessor(string reason, long term, string details)
    {
        var leader = StubNodes.CreateStatus("leader", "b", term, 8) with { LeaderChange = new(reason, "a said so") };

        Observe(Leader(1, 7), Follower("a", 1, 7), Follower("a", 1, 7));
        Observe(Leader(1, 7), leader, Follower("b", term, 8));
        Observe(Follower("b", term, 8), leader, Follower("b", term, 8));

        Assert.Equal([$"Node b becomes the leader in term {term}"], Titles);
        Assert.StartsWith($"It was elected because `a` said so. {details}", _timeline.Events[0].Details);
    }

    [Fact]
    public void One_follower_losing_contact_is_not_a_failover()
    {
        Observe(Leader(1, 7), Follower("a", 1, 7), Follower("a", 1, 7));
        Observe(Leader(1, 7), Follower("a", 1, 7), Follower(null, 1, 7));
        Observe(Leader(1, 7), Follower("a", 1, 7), null);

        Assert.Empty(_timeline.Events);
    }

    [Fact]
    public void The_next_failover_starts_a_new_timeline()
    {
        ObserveCompleteFailover();
        Observe(null, Follower(null, 3, 9), Follower(null, 3, 9));

        Assert.Equal(["The followers lose contact with node a"], Titles);
        Assert.Equal(TimeSpan.Zero, _timeline.Events[0].Elapsed);
        Assert.Contains("This page cannot reach it either", _timeline.Events[0].Details, StringComparison.Ordinal);
    }

    [Fact]
    public void A_failover_completes_when_the_preferred_leader_has_been_removed()
    {
        Observe(Leader(1, 7), Follower("a", 1, 7), Follower("a", 1, 7));
        PolledNode[] remaining =
        [
            StubNodes.CreateNode("b", Leader(2, 8) with { PreferredLeader = "" }),
            StubNodes.CreateNode("c", Follower("b", 2, 8)),
        ];

        _timeline.Update(new ClusterStatus(remaining), Start);
        _timeline.Update(new ClusterStatus(remaining), Start);

        Assert.Equal(["Node b becomes the leader in term 2"], Titles);
        Assert.False(_timeline.IsInProgress);
    }

    [Fact]
    public void The_removal_of_the_last_follower_is_no_failover()
    {
        Observe(Leader(1, 7), Follower("a", 1, 7));
        Observe(Leader(1, 7), Follower(null, 1, 9) with { Nodes = [] });

        Assert.Empty(Titles);
    }

    private static ReplicationInfo Follower(string? leader, long term, long lastIndex) =>
        StubNodes.CreateStatus("follower", leader, term, lastIndex);

    private static ReplicationInfo Leader(long term, long lastIndex) =>
        StubNodes.CreateStatus("leader", term == 2 ? "b" : "a", term, lastIndex);

    private void ObserveCompleteFailover()
    {
        Observe(Leader(1, 7), Follower("a", 1, 7), Follower("a", 1, 7));
        Observe(Leader(1, 9), Follower(null, 1, 7), Follower(null, 1, 7));
        Observe(Leader(1, 10), StubNodes.CreateStatus("candidate", null, 2, 7), Follower(null, 2, 7));
        Observe(Leader(1, 11), Leader(2, 8) with { LastFailover = FailoverToB }, Follower("b", 2, 8));
        Observe(Leader(1, 12), Leader(2, 8), Follower("b", 2, 8));
        Observe(Follower("b", 2, 8), Leader(2, 8), Follower("b", 2, 8));
        var returned = Leader(3, 9) with { LeaderChange = new("preferred", "a is the preferred leader") };
        Observe(returned, Leader(2, 8), Follower("a", 3, 9)); // b was polled before it stepped down.
        Observe(Leader(3, 9), Follower("a", 3, 9), Follower("a", 3, 9));
    }

    // Reports the statuses of a, b and c, one second after the previous call. Null means that the node is unreachable.
    private void Observe(params ReplicationInfo?[] statuses)
    {
        var nodes = statuses.Select((status, index) => StubNodes.CreateNode($"{"abc"[index]}", status));
        _timeline.Update(new ClusterStatus([.. nodes]), Start.AddSeconds(_elapsedSeconds));
        _elapsedSeconds++;
    }
}
