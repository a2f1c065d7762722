namespace KvStore.Tests.Raft;

public sealed class ClusterClockTests
{
    private const long Floor = 1_000_000;
    private const long Hour = 3_600_000;

    private readonly ClusterClock _clock = new(Floor);

    [Fact]
    public void Whoever_hears_a_leader_goes_by_its_time_and_not_by_the_own_wall_clock()
    {
        _clock.ObserveWallClock(Floor + Hour, Seconds(1));
        Assert.Equal(Floor + Hour, _clock.GetTimeMs(Seconds(1)));

        _clock.ObserveLeaderTime(Floor + 5_000, Seconds(2));
        _clock.ObserveWallClock(Floor + Hour, Seconds(3));

        Assert.Equal(Floor + 6_000, _clock.GetTimeMs(Seconds(3)));
    }

    [Fact]
    public void What_was_longer_on_its_way_sets_no_clock_back()
    {
        _clock.ObserveLeaderTime(Floor + 5_000, Seconds(1));
        _clock.ObserveLeaderTime(Floor + 5_500, Seconds(2)); // Half a second late.

        Assert.InRange(_clock.GetTimeMs(Seconds(2)), Floor + 5_980, Floor + 6_000);
    }

    [Fact]
    public void The_next_leader_goes_on_with_the_time_that_its_voters_have_heard()
    {
        ClockReading[] readings = [new(Floor + 7_000, true), new(Floor + Hour, false), new(Floor + Hour, false)];

        Assert.True(_clock.InitializeAsLeader(readings, Seconds(1)));
        Assert.Equal(Floor + 7_000, _clock.GetTimeMs(Seconds(1)));
    }

    [Fact]
    public void When_nobody_knows_the_time_it_is_where_most_clocks_are_and_never_behind_the_log()
    {
        Assert.False(_clock.InitializeAsLeader(
            Walls(Floor + 10, Floor + 20, Floor + Hour, Floor - Hour, Floor + 15), Seconds(1)));
        Assert.Equal(Floor + 15, _clock.GetTimeMs(Seconds(1)));

        _clock.InitializeAsLeader(Walls(Floor - Hour, Floor - Hour, Floor - Hour, Floor + 5), Seconds(1));
        Assert.Equal(Floor, _clock.GetTimeMs(Seconds(1)));

        static IEnumerable<ClockReading> Walls(params long[] clocks) =>
            clocks.Select(ms => new ClockReading(ms, false));
    }

    [Theory]
    [InlineData(Hour, 101_000)]
    [InlineData(-Hour, 99_000)]
    [InlineData(300, 100_300)]
    public void No_lifetime_is_off_by_more_than_a_hundredth_while_it_goes_to_where_most_clocks_are(
        long awayMs, long after100Seconds)
    {
        _clock.InitializeAsLeader([new(Floor, false)], Seconds(0));
        for (var second = 1; second <= 100; second++)
        {
            _clock.SlewTowards([Floor + (second * 1_000) + awayMs, 0, long.MaxValue / 1_000_000], Seconds(second));
        }

        Assert.Equal(Floor + after100Seconds, _clock.GetTimeMs(Seconds(100)));
    }

    private static TimeSpan Seconds(double seconds) => TimeSpan.FromSeconds(seconds);
}
