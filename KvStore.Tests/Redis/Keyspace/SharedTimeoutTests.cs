using KvStore.Node.Replication;

namespace KvStore.Tests.Redis;

public sealed class SharedTimeoutTests
{
    [Fact]
    public void A_pipeline_of_mixed_sizes_waits_once_but_a_much_smaller_or_later_write_waits_again()
    {
        var timeout = new SharedTimeout();
        Assert.False(timeout.AppliesTo(100, hasWaitedEnough: false, TimeSpan.Zero));
        Assert.True(timeout.AppliesTo(100, hasWaitedEnough: true, TimeSpan.FromSeconds(30)));

        Assert.True(timeout.AppliesTo(1000, hasWaitedEnough: false, TimeSpan.FromSeconds(30.6)));
        Assert.True(timeout.AppliesTo(100, hasWaitedEnough: false, TimeSpan.FromSeconds(31.2)));
        Assert.False(timeout.AppliesTo(10, hasWaitedEnough: false, TimeSpan.FromSeconds(31.3)));
        Assert.False(timeout.AppliesTo(100, hasWaitedEnough: false, TimeSpan.FromSeconds(33)));
    }

    [Fact]
    public void Retries_of_a_write_that_can_never_fit_do_not_prolong_the_timeout()
    {
        var timeout = new SharedTimeout();
        timeout.AppliesTo(100, hasWaitedEnough: true, TimeSpan.FromSeconds(30));

        Assert.True(timeout.AppliesTo(1000, hasWaitedEnough: false, TimeSpan.FromSeconds(30.6), canFit: false));
        Assert.False(timeout.AppliesTo(100, hasWaitedEnough: false, TimeSpan.FromSeconds(31.2)));
    }

    [Fact]
    public void Under_steady_writes_the_timeout_lapses()
    {
        var timeout = new SharedTimeout();
        timeout.AppliesTo(100, hasWaitedEnough: true, TimeSpan.Zero);

        var refusedCount = Enumerable.Range(1, 60)
            .Count(i => timeout.AppliesTo(100, hasWaitedEnough: false, TimeSpan.FromSeconds(i / 2.0)));

        Assert.Equal(9, refusedCount);
    }
}
