using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace KvStore.Tests.Hosting;

/// <summary>Runs the health check that <c>WaitFor</c> depends on against a <see cref="TestCluster"/>.</summary>
public sealed class ClusterHealthCheckTests
{
    private const int QuotaMb = 8;

    [Fact]
    [Trait(Needs.Trait, Needs.Orchestrator)]
    public async Task A_cluster_that_is_over_its_quota_from_the_start_is_healthy()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 1, Secret = "the cluster's secret", Settings = { ["QUOTA_MB"] = $"{QuotaMb}" } });
        await using var proxy = await cluster.StartProxyAsync();
        using var redis = await RedisClient.ConnectAsync(proxy.RedisPort);
        await QuotaFiller.ExceedAsync(redis, QuotaMb);
        await using var builder =
            await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(TestRun.Token);
        builder.Configuration["Parameters:shop-cluster-secret"] = cluster.Secret;
        var resource = builder.AddKvStore("shop").WithFollowers(0).Resource;
        Allocate(resource.Nodes[0].HttpEndpoint.EndpointAnnotation, cluster.Leader.Address);
        Allocate(resource.HttpEndpoint.EndpointAnnotation, proxy.Address);

        // Disposing of an application that was never started waits for the whole timeout.
        builder.Services.Configure<HostOptions>(host => host.ShutdownTimeout = TimeSpan.FromSeconds(1));
        await using var app = await builder.BuildAsync(TestRun.Token);
        var checks = app.Services.GetRequiredService<HealthCheckService>();

        await Eventually.WaitForAsync(
            () => checks.CheckHealthAsync(check => check.Name == "shop_check"),
            report => report.Entries["shop_check"].Status == HealthStatus.Healthy,
            report => $"{report.Entries["shop_check"].Description}",
            "the cluster to be healthy");
    }

    private static void Allocate(EndpointAnnotation endpoint, Uri address) =>
        endpoint.AllocatedEndpoint = new AllocatedEndpoint(endpoint, address.Host, address.Port);
}
