using KvStore.ServiceDefaults.Cluster;
using KvStore.Web.Cluster;

namespace KvStore.Tests.Web;

/// <summary>How a write is drawn, from what the leader tells of it.</summary>
public sealed class WriteTimelineTests
{
    [Fact]
    public void The_quorum_is_at_the_confirmation_that_completed_it()
    {
        var write =
            Write(("a", 0.9, 0.02, null), ("b", 0.4, 0.01, 0.41), ("c", 0.1, 0.02, 0.12), ("d", 0.5, 0.02, 0.52));
        var timeline = new WriteTimeline(write);

        Assert.Equal("b", timeline.Last!.Follower);
        Assert.Equal([0, 2, 1, 3], write.Followers!.Select(timeline.PlaceOf));
        // The longest lag has its place too, behind the follower's disk.
        Assert.NotEqual("100%", timeline.Axis.At(0.92));
        Assert.StartsWith("2 of 4 followers had confirmed it after 410 ms. The last of these was b:", timeline.Summary);
    }

    [Fact]
    public void A_write_without_its_quorum_has_no_line_and_says_so()
    {
        var timeline = new WriteTimeline(Write(("a", 0, 0.01, 0.01), ("b", 0, null, null)));

        Assert.Null(timeline.Last);
        Assert.StartsWith(
            "1 of 2 followers have confirmed it; success takes 2.", timeline.Summary, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(0.0004)]
    [InlineData(0.73)]
    [InlineData(1)]
    [InlineData(59)]
    public void An_axis_has_a_few_marks_and_room_for_everything(double longest)
    {
        var axis = new Axis(longest);

        Assert.InRange(axis.Marks.Count, 3, 7);
        Assert.Equal(0, axis.Marks[0]);
        Assert.DoesNotContain("100%", axis.Marks.Append(longest).Select(mark => axis.At(mark)));
    }

    private static WriteStatusInfo Write(
        params (string Name, double Lag, double? Stored, double? Confirmed)[] followers) => new(
        7,
        1,
        "k",
        0,
        2,
        true,
        0.01,
        [.. followers.Select(one => new WriteFollowerInfo(one.Name, one.Lag, one.Stored, one.Confirmed))]);
}
