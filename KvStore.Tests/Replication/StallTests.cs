using KvStore.Node.Replication;
using KvStore.Node.Runtime;

namespace KvStore.Tests.Replication;

/// <summary>Tests how the watchdog tells why a thread makes no progress, and when that is a reason to exit.</summary>
public sealed class StallTests
{
    private const int LimitSeconds = 10;

    [Theory]
    [InlineData(false, 3)]
    [InlineData(true, 6)]
    public void A_thread_that_waits_for_a_CPU_costs_the_leadership_later_than_a_blocked_one(bool isStarved, int seconds)
    {
        var sample = new ThreadSample(TimeSpan.Zero, IsRunnable: isStarved);
        var stall = new Stall(limitSeconds: 30, sample);
        for (var i = 0; i < seconds; i++)
        {
            Assert.False(stall.PreventsLeading);
            stall.AddSecond(sample);
        }

        Assert.True(stall.PreventsLeading);
    }

    [Theory]
    [InlineData(9, 0, false, "Blocked", false)]
    [InlineData(10, 0, false, "Blocked", true)]
    [InlineData(11, 125, false, "Blocked", true)] // One slow read after another.
    [InlineData(9, 1000, true, "Busy", false)]
    [InlineData(10, 1000, true, "Busy", true)]
    [InlineData(3, 5000, true, "Busy", false)] // The samples are late.
    [InlineData(600, 0, true, "Starved", false)]
    [InlineData(39, 250, true, "Starved", false)]
    [InlineData(40, 250, true, "Busy", true)] // The work would have been too long on an idle machine as well.
    public void Only_time_spent_blocked_or_computing_is_a_reason_to_exit(
        int seconds, int cpuMsPerSecond, bool isRunnable, string cause, bool isFatal)
    {
        var stall = new Stall(LimitSeconds, Sample(0));
        for (var second = 1; second <= seconds; second++)
        {
            stall.AddSecond(Sample(second));
        }

        Assert.Equal((seconds, cause, isFatal), (stall.Seconds, $"{stall.Cause}", stall.IsFatal));

        ThreadSample Sample(int second) =>
            new(TimeSpan.FromHours(1) + TimeSpan.FromMilliseconds(second * cpuMsPerSecond), isRunnable);
    }

    [Fact]
    public void Without_samples_the_cause_is_unknown_and_every_second_counts()
    {
        var stall = new Stall(LimitSeconds, first: null);
        for (var second = 1; second <= LimitSeconds; second++)
        {
            Assert.False(stall.IsFatal);
            stall.AddSecond(sample: null);
        }

        Assert.Equal((StallCause.Unknown, true), (stall.Cause, stall.IsFatal));
    }
}
