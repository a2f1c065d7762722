using KvStore.ServiceDefaults.Cluster;
using KvStore.Web.Cluster;

namespace KvStore.Tests.Web;

/// <summary>
/// A failover is told from the nodes' answers, and from nothing else. <see cref="LiveClusterTests"/> has one of real
/// nodes.
/// </summary>
public sealed class FailoverTimelineTests
{
    private static readonly DateTimeOffset Start = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);

    private readonly FailoverTimeline _story = new();
    private int _second;

    private string[] Titles => [.. _story.Steps.Select(step => step.Title.Replace("`", "", StringComparison.Ordinal))];

    [Fact]
    public void Each_step_of_a_failover_is_told_once_with_its_time()
    {
        Look(Leads(1, 7), Hears("a", 1, 7), Hears("a", 1, 7));
        Look(Leads(1, 9), Hears(null, 1, 7), Hears(null, 1, 7));
        Look(Leads(1, 10), StubNodes.Says("candidate", null, 2, 7), Hears(null, 2, 7));
        Look(Leads(1, 11), Leads(2, 8), Hears("b", 2, 8));
        Look(Leads(1, 12), Leads(2, 8), Hears("b", 2, 8));
        Look(Hears("b", 2, 8), Leads(2, 8), Hears("b", 2, 8));
        Look(Leads(3, 9), Leads(2, 8), Hears("a", 3, 9)); // The answer of b is older than that of a.
        Look(Leads(3, 9), Hears("a", 3, 9), Hears("a", 3, 9));

        Assert.Equal(
            [
                "The followers miss a", "b stands for election in term 2", "b leads, in term 2",
                "Two nodes believe that they lead: a and b",
                "a is back, and follows b", "a loses what nobody else had", "a leads again, in term 3",
            ],
            Titles);
        Assert.Equal([0, 1, 2, 2, 4, 4, 5], _story.Steps.Select(step => step.After.TotalSeconds));
        Assert.Contains("after version 7: 5 writes", _story.Steps[5].Text, StringComparison.Ordinal);
        Assert.False(_story.IsGoingOn);
    }

    [Fact]
    public void What_was_not_seen_is_not_told()
    {
        Look(Leads(1, 7), Hears("a", 1, 7), Hears("a", 1, 7));
        Look(null, Leads(2, 8), Hears("b", 2, 8));

        Assert.Equal(["b leads, in term 2"], Titles);
        Assert.DoesNotContain("voted", _story.Steps[0].Text, StringComparison.Ordinal);
    }

    [Fact]
    public void Two_leaders_are_told_of_though_nobody_saw_how_it_came_to_that()
    {
        Look(Leads(1, 7), Hears("a", 1, 7), Hears("a", 1, 7));
        Look(Leads(1, 9), Leads(2, 8), Hears("b", 2, 8));
        Look(Hears(null, 2, 8), Leads(2, 8), Hears("b", 2, 8));
        Look(Hears("b", 2, 8), Leads(2, 8), Hears("b", 2, 8));

        Assert.Equal(
            ["b leads, in term 2", "Two nodes believe that they lead: a and b", "a is back, and follows b"], Titles);
        Assert.DoesNotContain("write", _story.Steps[1].Text, StringComparison.Ordinal);
    }

    [Fact]
    public void One_follower_that_hears_nobody_is_no_failover()
    {
        Look(Leads(1, 7), Hears("a", 1, 7), Hears("a", 1, 7));
        Look(Leads(1, 7), Hears("a", 1, 7), Hears(null, 1, 7));
        Look(Leads(1, 7), Hears("a", 1, 7), null);

        Assert.Empty(_story.Steps);
    }

    [Fact]
    public void The_next_failover_begins_a_story_of_its_own()
    {
        Each_step_of_a_failover_is_told_once_with_its_time();
        Look(null, Hears(null, 3, 9), Hears(null, 3, 9));

        Assert.Equal(["The followers miss a"], Titles);
        Assert.Equal(TimeSpan.Zero, _story.Steps[0].After);
        Assert.Contains("does not answer this page either", _story.Steps[0].Text, StringComparison.Ordinal);
    }

    private static ReplicationInfo Hears(string? leader, long term, long lastIndex) =>
        StubNodes.Says("follower", leader, term, lastIndex);

    // Terms 1 and 3 are those of a, the preferred leader.
    private static ReplicationInfo Leads(long term, long lastIndex) =>
        StubNodes.Says("leader", term == 2 ? "b" : "a", term, lastIndex);

    /// <param name="nodes">What a, b and c say, a second after the look before; null for no answer.</param>
    private void Look(params ReplicationInfo?[] nodes) => _story.Look(
        new([.. nodes.Select((says, index) => new NodeView(index, $"{"abc"[index]}", new("http://node"), says))]),
        Start.AddSeconds(_second++));
}
