using KvStore.Storage;

namespace KvStore.Tests.Storage;

public sealed class ClockStepsTests
{
    // The clocks jump ahead by 800 at the cluster time 100, and are set back by 50 at 200.
    private readonly ClockSteps _clock = new([new(AtMs: 100, OffsetMs: 800), new(AtMs: 200, OffsetMs: 750)]);

    [Theory]
    [InlineData(99, 99)]
    [InlineData(100, 900)]
    [InlineData(149, 949)]
    [InlineData(170, 950)] // The clocks showed 970, but show that again later.
    [InlineData(200, 950)]
    [InlineData(220, 970)]
    public void A_past_time_is_what_the_clocks_showed_unless_they_have_shown_it_again(long clusterMs, long unixMs) =>
        Assert.Equal(unixMs, _clock.ToUnixAsOfThenMs(clusterMs));

    [Fact]
    public void A_conversion_neither_overflows_nor_confuses_a_time_with_none()
    {
        Assert.Equal(0, _clock.ToUnixMs(0));
        Assert.Equal(1, _clock.ToClusterMs(750));
        Assert.Equal(long.MaxValue, _clock.ToUnixMs(long.MaxValue));
    }
}
