using KvStore.Hosting;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Hosting;

/// <summary>What the AppHost logs while it changes the number of shards.</summary>
public sealed class ResizeProgressTests
{
    [Fact]
    public void A_resize_that_makes_no_progress_says_why_every_two_minutes()
    {
        using var log = new ClusterLog();
        var time = new FakeTimeProvider();
        var progress = new ResizeProgress("kv", log.CreateLogger("resize"), time);
        progress.Report("copying", 0.8);

        for (var minute = 0; minute < 5; minute++)
        {
            time.Advance(TimeSpan.FromMinutes(1));
            progress.Report($"shard2 is down, poll {minute}", 0.8);
        }

        Assert.Single(log.Find("80 %: copying"));
        Assert.Equal(2, log.Find("80 %: shard2 is down").Count);
    }
}
