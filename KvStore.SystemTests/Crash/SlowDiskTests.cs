using System.Net;
using KvStore.Tests.Integration;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Crash;

/// <summary>Delays the fsync calls of a real node process.</summary>
[Collection(IntegrationTests.Name)]
public sealed class SlowDiskTests(ClusterFixture fixture, ITestOutputHelper output) : ClusterTest(fixture, output)
{
    [Fact]
    public async Task A_node_with_an_unresponsive_disk_reports_it_in_its_health_check()
    {
        var follower = Cluster.Followers[3];
        await Cluster.SlowDiskAsync(follower, TimeSpan.FromSeconds(9));
        using var client = new HttpClient();

        await Eventually.WaitForAsync(
            async () =>
            {
                await Cluster.WriteAsync("stuck", "value");
                using var health = await client.GetAsync(new Uri(Cluster.GetHttpAddress(follower), "/health"));
                return (health.StatusCode, Body: await health.Content.ReadAsStringAsync());
            },
            health => health.StatusCode == HttpStatusCode.ServiceUnavailable
                && health.Body.Contains("disk", StringComparison.Ordinal),
            health => health.Body,
            "the health check to blame the disk");

        await Cluster.HealAsync();
        await Cluster.WaitForStableLeaderAsync();
    }
}
