using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace KvStore.Tests.Hosting;

/// <summary>Runs the health check that <c>WaitFor</c> depends on against a <see cref="TestCluster"/>.</summary>
public sealed class ClusterHealthCheckTests
{
    private const int QuotaMb = 8;

    [Fact]
    public async Task A_cluster_that_is_over_its_quota_from_the_start_is_healthy()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 1, Secret = "the cluster's secret", Settings = { ["QUOTA_MB"] = $"{QuotaMb}" } });
        await using var proxy = await cluster.StartProxyAsync();
        await ExceedQuotaAsync(proxy.RedisPort);
        await using var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>();
        builder.Configuration["Parameters:shop-cluster-secret"] = cluster.Secret;
        var resource = builder.AddKvStore("shop").WithFollowers(0).Resource;
        Allocate(resource.Nodes[0].HttpEndpoint.EndpointAnnotation, cluster.Leader.Address);
        Allocate(resource.HttpEndpoint.EndpointAnnotation, proxy.Address);

        // Disposing of an application that was never started waits for the whole timeout.
        builder.Services.Configure<HostOptions>(host => host.ShutdownTimeout = TimeSpan.FromSeconds(1));
        await using var app = await builder.BuildAsync();
        var checks = app.Services.GetRequiredService<HealthCheckService>();

        await Eventually.WaitForAsync(
            () => checks.CheckHealthAsync(check => check.Name == "shop_check"),
            report => report.Entries["shop_check"].Status == HealthStatus.Healthy,
            report => $"{report.Entries["shop_check"].Description}",
            "the cluster to be healthy");
    }

    private static void Allocate(EndpointAnnotation endpoint, Uri address) =>
        endpoint.AllocatedEndpoint = new AllocatedEndpoint(endpoint, address.Host, address.Port);

    private static async Task ExceedQuotaAsync(int redisPort)
    {
        const string Script = "\"#!lua flags=allow-oom\nreturn redis.call('SET', KEYS[1], ARGV[1])\"";
        using var redis = await RedisClient.ConnectAsync(redisPort);
        var random = new Random(1);

        // Twice the quota, so that no compaction can bring the data below it.
        for (var i = 0; i < 2 * QuotaMb; i++)
        {
            var value = RandomValue.Create(random, 1 << 20);
            Assert.Equal("+OK", await redis.ExecuteAsync($"EVAL {Script} 1 filler{i} {value}"));
        }

        await Eventually.IsTrueAsync(
            "the quota to be exceeded",
            async () => (await redis.ExecuteAsync("INFO disk")).Contains("quota_exceeded:1", StringComparison.Ordinal));
    }
}
