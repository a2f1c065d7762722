namespace KvStore.Tests.Raft;

public sealed class ClusterClockTests
{
    private const long LogTimeMs = 1_000_000;
    private const long HourMs = 3_600_000;

    private readonly ClusterClock _clock = new(minTimeMs: LogTimeMs);

    [Fact]
    public void The_wall_clock_is_ignored_once_a_leader_has_sent_the_time()
    {
        _clock.ObserveWallClock(LogTimeMs + HourMs, Seconds(1));
        Assert.Equal(LogTimeMs + HourMs, _clock.GetTimeMs(Seconds(1)));

        _clock.ObserveLeaderTime(LogTimeMs + 5_000, Seconds(2));
        _clock.ObserveWallClock(LogTimeMs + HourMs, Seconds(3));

        Assert.Equal(LogTimeMs + 6_000, _clock.GetTimeMs(Seconds(3)));
    }

    [Fact]
    public void A_delayed_message_does_not_set_the_clock_back()
    {
        _clock.ObserveLeaderTime(LogTimeMs + 5_000, Seconds(1));
        _clock.ObserveLeaderTime(LogTimeMs + 5_500, Seconds(2)); // Half a second late.

        Assert.InRange(_clock.GetTimeMs(Seconds(2)), LogTimeMs + 5_980, LogTimeMs + 6_000);
    }

    [Theory]
    [InlineData(false, -8_000, false)]
    [InlineData(false, -100, true)]
    [InlineData(false, 8_000, false)] // The wall clock may be further behind than the reading.
    [InlineData(true, -8_000, false)]
    [InlineData(true, -100, true)]
    [InlineData(true, 8_000, true)]
    public void A_reading_of_unknown_age_must_agree_with_the_clock_or_advance_a_synchronized_one(
        bool isSynchronized, long aheadByMs, bool isPlausible)
    {
        _clock.ObserveWallClock(LogTimeMs, Seconds(1));
        if (isSynchronized)
        {
            _clock.ObserveLeaderTime(LogTimeMs, Seconds(1));
        }

        Assert.Equal(isPlausible, _clock.IsPlausible(LogTimeMs + aheadByMs, Seconds(1)));
    }

    [Fact]
    public void A_transfer_is_ignored_by_a_node_that_has_the_time_only_from_an_earlier_term()
    {
        var config = TestNodes.CreateConfig(["a", "b", "c"], writeQuorum: 1);
        var node = TestNodes.CreateFollower("b", config);
        var probe = new Probe([new(1, 1)], LastIndex: 1, Number: 1, HasMajority: true, config);
        var heartbeat = new AppendEntries(FirstIndex: 2, Count: 0, Terms: [], Configs: [], LagMs: null);
        node.Receive("a", term: 2, probe);
        node.Receive("a", term: 2, heartbeat);

        node.Receive("c", term: 3, probe);
        node.Receive("c", term: 3, new TimeoutNow());
        Assert.Equal(3, node.Status.Term);

        node.Receive("c", term: 3, heartbeat);
        node.Receive("c", term: 3, new TimeoutNow());
        Assert.Equal(4, node.Status.Term);
    }

    [Fact]
    public void A_new_leader_continues_the_cluster_time_if_any_node_knows_it()
    {
        ClockReading[] readings =
        [
            new(LogTimeMs + 7_000, IsClusterTime: true),
            new(LogTimeMs + HourMs, IsClusterTime: false),
            new(LogTimeMs + HourMs, IsClusterTime: false),
        ];

        Assert.True(_clock.InitializeAsLeader(readings, Seconds(1)));
        Assert.Equal(LogTimeMs + 7_000, _clock.GetTimeMs(Seconds(1)));
    }

    [Fact]
    public void An_unknown_cluster_time_starts_at_the_median_wall_clock_but_not_before_the_log()
    {
        var mostlyCorrect = WallClocks(offsetsMs: [10, 20, HourMs, -HourMs, 15]);
        Assert.False(_clock.InitializeAsLeader(mostlyCorrect, Seconds(1)));
        Assert.Equal(LogTimeMs + 15, _clock.GetTimeMs(Seconds(1)));

        var mostlyBehind = WallClocks(offsetsMs: [-HourMs, -HourMs, -HourMs, 5]);
        _clock.InitializeAsLeader(mostlyBehind, Seconds(1));
        Assert.Equal(LogTimeMs, _clock.GetTimeMs(Seconds(1)));
    }

    [Theory]
    [InlineData(HourMs, 101_000)]
    [InlineData(-HourMs, 99_000)]
    [InlineData(300, 100_300)]
    public void The_clock_slews_towards_the_wall_clocks_by_at_most_one_percent(long skewMs, long elapsedMs)
    {
        _clock.InitializeAsLeader([new(LogTimeMs, IsClusterTime: false)], Seconds(0));
        for (var second = 1; second <= 100; second++)
        {
            var errorMs = LogTimeMs + (second * 1_000) + skewMs - _clock.GetTimeMs(Seconds(second));
            _clock.Slew(TimeSpan.FromMilliseconds(errorMs), Seconds(second));
        }

        Assert.Equal(LogTimeMs + elapsedMs, _clock.GetTimeMs(Seconds(100)));
    }

    private static IEnumerable<ClockReading> WallClocks(long[] offsetsMs) =>
        offsetsMs.Select(offsetMs => new ClockReading(LogTimeMs + offsetMs, IsClusterTime: false));

    private static TimeSpan Seconds(double seconds) => TimeSpan.FromSeconds(seconds);
}
