using System.Net;
using KvStore.Analysis.Common;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.OutputCaching;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Benchmarks;

/// <summary>
/// Runs one round of ASP.NET Core's output cache, in a web application in this process. A request is one to that
/// application: for a random page, or now and then to evict the pages with a random tag.
/// </summary>
internal static class OutputCacheRound
{
    private const int Requests = 20_000;
    private const int RequestsPerEviction = 200;
    private const int Pages = 1_000;
    private const int Tags = 50;
    private const int PageBytes = 2_000;

    // The load generator varies only a number of ten digits, so its first digit selects the route.
    private const int FirstEvictionKey = 1_000_000_000;

    /// <summary>Returns the throughput and the latency of the application. Each round starts with no pages.</summary>
    /// <exception cref="AnalysisException">A request failed, or the pages were not cached or not evicted.</exception>
    public static async Task<Measurement> RunAsync(WorkloadRound round, CancellationToken cancellationToken)
    {
        var renderCount = 0;
        var endPoint = LocalCluster.AllocateEndPoints(1)[0];
        var content = Encoding.ASCII.GetString(RandomText.Next(new Random(1), PageBytes));
        await using var app = CreateApplication(endPoint, round.System.EndPoint);
        var cache = app.Services.GetRequiredService<IOutputCacheStore>();
        app.MapGet("/key0{page:int}", (int page, HttpContext context) =>
        {
            context.Features.GetRequiredFeature<IOutputCacheFeature>().Context.Tags.Add($"{page % Tags}");
            Interlocked.Increment(ref renderCount);
            return new { content };
        }).CacheOutput();
        app.MapGet("/key1{tag:int}", async (int tag, CancellationToken token) =>
        {
            await cache.EvictByTagAsync($"{tag}", token);
            return new { content = "" };
        });
        await app.StartAsync(cancellationToken);
        await cache.GetAsync("connect", cancellationToken);

        var random = new Random(round.Seed);
        var keys = Enumerable.Range(1, Requests).Select(request =>
            request % RequestsPerEviction == 0 ? FirstEvictionKey + random.Next(Tags) : random.Next(Pages));
        var protocol = HttpProtocol.CreateGet("/", "content");
        var measurement = await round.MeasureAsync(
            endPoint, () => protocol, keys, TimeSpan.MaxValue, cancellationToken);
        await app.StopAsync(cancellationToken);

        // The middleware hides the store's errors, and renders the page instead.
        return renderCount is > Pages and < Requests / 2
            ? measurement
            : throw new AnalysisException(
                $"The output cache does not work: {Requests:N0} requests rendered {renderCount:N0} pages.");
    }

    private static WebApplication CreateApplication(IPEndPoint endPoint, IPEndPoint store)
    {
        var builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(options => options.Listen(endPoint));
        builder.Services.AddRouting().AddOutputCache().AddStackExchangeRedisOutputCache(options =>
        {
            options.Configuration = $"{store}";
            options.InstanceName = $"{Guid.NewGuid():N}";
        });
        var app = builder.Build();
        app.UseOutputCache();
        return app;
    }
}
