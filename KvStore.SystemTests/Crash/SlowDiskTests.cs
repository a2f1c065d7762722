using System.Net;

namespace KvStore.SystemTests.Crash;

/// <summary>Delays the fsync calls of a real node process.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class SlowDiskTests(ITestOutputHelper output)
{
    [Fact]
    public async Task A_node_with_an_unresponsive_disk_reports_it_in_its_health_check()
    {
        await using var cluster = new ProcessCluster(output) { WriteQuorum = 3, WriteTimeoutMs = 2_500 };
        await cluster.StartAsync();
        var follower = cluster.Followers[3];
        follower.SlowDownDisk(TimeSpan.FromSeconds(9));

        await Eventually.WaitForAsync(
            async () =>
            {
                await cluster.Leader.WriteAsync("stuck", "value");
                return await follower.Client.FetchAsync("/health");
            },
            health => health.Status == HttpStatusCode.ServiceUnavailable
                && health.Text.Contains("disk", StringComparison.Ordinal),
            health => health.Text,
            "the health check to blame the disk");

        await cluster.HealAsync();
        await cluster.WaitForStableLeaderAsync();
    }
}
