using System.Diagnostics.Metrics;
using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace KvStore.Tests.ServiceDefaults;

/// <summary>Tests the endpoints that every service has: /health, /alive and /metrics.</summary>
public sealed class DefaultEndpointsTests
{
    [Fact]
    public async Task The_endpoints_are_available_in_production()
    {
        await using var service = await TestService.StartAsync();
        using var client = new HttpClient { BaseAddress = new(service.Address) };

        Assert.True(service.App.Environment.IsProduction());
        Assert.Equal("Healthy", await client.GetStringAsync("/health", TestRun.Token));
        Assert.Equal("Healthy", await client.GetStringAsync("/alive", TestRun.Token));
        Assert.Contains("target_info", await client.GetStringAsync("/metrics", TestRun.Token));
    }

    [Theory]
    [InlineData("/health")]
    [InlineData("/alive")]
    [InlineData("/metrics")]
    public async Task The_endpoints_reject_POST(string path)
    {
        await using var service = await TestService.StartAsync();
        using var client = new HttpClient { BaseAddress = new(service.Address) };

        var response = await client.PostAsync(path, content: null, cancellationToken: TestRun.Token);

        Assert.Equal(HttpStatusCode.MethodNotAllowed, response.StatusCode);
        Assert.Contains("GET", response.Content.Headers.Allow);
    }

    [Fact]
    public async Task A_failing_readiness_check_does_not_affect_liveness()
    {
        await using var service = await TestService.StartAsync(configure: builder =>
            builder.Services.AddHealthChecks().AddCheck("disk", () => HealthCheckResult.Unhealthy()));
        using var client = new HttpClient { BaseAddress = new(service.Address) };

        Assert.Equal(HttpStatusCode.ServiceUnavailable, (await client.GetAsync("/health", TestRun.Token)).StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await client.GetAsync("/alive", TestRun.Token)).StatusCode);
    }

    [Fact]
    public async Task A_service_can_map_its_own_health_endpoint()
    {
        var builder = TestService.CreateBuilder();
        builder.AddServiceDefaults();
        await using var app = builder.Build();
        app.MapDefaultEndpoints(mapHealth: false);
        app.MapGet("/health", () => Results.Ok(new { status = "healthy" }));
        await app.StartAsync(TestRun.Token);
        using var client = new HttpClient { BaseAddress = new(app.Urls.First()) };

        Assert.Equal("""{"status":"healthy"}""", await client.GetStringAsync("/health", TestRun.Token));
        Assert.Equal("Healthy", await client.GetStringAsync("/alive", TestRun.Token));
    }

    [Fact]
    public async Task A_KvStore_histogram_is_scraped_with_its_advised_buckets()
    {
        await using var service = await TestService.StartAsync();
        using var client = new HttpClient { BaseAddress = new(service.Address) };
        using var meter = new Meter("KvStore.Tests.Buckets");
        var advice = new InstrumentAdvice<double> { HistogramBucketBoundaries = [0.0005, 7] };
        meter.CreateHistogram("kvstore.tests.duration", "s", advice: advice).Record(0.0001);

        var scraped = await client.GetStringAsync("/metrics", TestRun.Token);

        var bounds = scraped.Split('\n')
            .Where(line => line.StartsWith("kvstore_tests_duration_seconds_bucket", StringComparison.Ordinal))
            .Select(line => line.Split("le=\"")[1].Split('"')[0]);
        Assert.Equal(["0.0005", "7", "+Inf"], bounds);
    }
}
