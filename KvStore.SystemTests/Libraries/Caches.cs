using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.Caching.StackExchangeRedis;
using Microsoft.Extensions.DependencyInjection;
using ZiggyCreatures.Caching.Fusion;
using ZiggyCreatures.Caching.Fusion.Backplane.StackExchangeRedis;
using ZiggyCreatures.Caching.Fusion.Serialization.SystemTextJson;

namespace KvStore.SystemTests.Libraries;

/// <summary>Scenarios for distributed caches.</summary>
internal static class Caches
{
    public static async Task<Func<Task>> DistributedCacheAsync(RedisTarget target)
    {
        var connectionString = await target.GetConnectionStringAsync();
        var server = new ServiceCollection()
            .AddStackExchangeRedisCache(options => options.Configuration = connectionString)
            .BuildServiceProvider();
        var cache = server.GetRequiredService<IDistributedCache>();
        await cache.SetStringAsync(
            "cached city", "Orhei", new DistributedCacheEntryOptions { SlidingExpiration = TimeSpan.FromMinutes(20) });
        await cache.SetStringAsync(
            "cached briefly",
            "!",
            new DistributedCacheEntryOptions { AbsoluteExpirationRelativeToNow = TimeSpan.FromMilliseconds(100) });
        await Eventually.IsTrueAsync(
            "the short-lived entry to expire", async () => await cache.GetStringAsync("cached briefly") is null);

        return async () =>
        {
            await using (server)
            {
                Assert.Equal("Orhei", await Eventually.SucceedsAsync(() => cache.GetStringAsync("cached city")));
                await Eventually.SucceedsAsync(() => cache.SetStringAsync("cached city", "Soroca"));
                Assert.Equal("Soroca", await cache.GetStringAsync("cached city"));
                await cache.RemoveAsync("cached city");
                Assert.Null(await cache.GetStringAsync("cached city"));
            }
        };
    }

    public static async Task<Func<Task>> HybridAsync(RedisTarget target)
    {
        var connectionString = await target.GetConnectionStringAsync();
        var observer = StartServer();
        var shared = observer.GetRequiredService<IDistributedCache>();
        Assert.Equal("first", await GetAsync("first"));
        Assert.Equal("first", await GetAsync("second"));

        return async () =>
        {
            await using (observer)
            {
                // Wait for the new leader first: HybridCache silently recomputes a value that it cannot read.
                await Eventually.SucceedsAsync(() => shared.RemoveAsync("another"));
                Assert.Equal("first", await GetAsync("third"));
                await Eventually.SucceedsAsync(() =>
                    observer.GetRequiredService<HybridCache>().RemoveAsync("hybrid key").AsTask());
                Assert.Equal("fourth", await GetAsync("fourth"));
            }
        };

        // Uses a new server with an empty local cache. HybridCache stores a value shortly after returning it.
        async Task<string> GetAsync(string name)
        {
            await using var server = StartServer();
            var value = await server.GetRequiredService<HybridCache>()
                .GetOrCreateAsync("hybrid key", _ => ValueTask.FromResult(name));
            await Eventually.IsTrueAsync(
                "the value to be shared", async () => await shared.GetAsync("hybrid key") is not null);
            return value;
        }

        ServiceProvider StartServer()
        {
            var services =
                new ServiceCollection().AddStackExchangeRedisCache(options => options.Configuration = connectionString);
            services.AddHybridCache();
            return services.BuildServiceProvider();
        }
    }

    public static async Task<Func<Task>> FusionAsync(RedisTarget target)
    {
        var connectionString = await target.GetConnectionStringAsync();
        var firstServer = StartServer();
        var secondServer = StartServer();
        var writer = firstServer.GetRequiredService<IFusionCache>();
        var reader = secondServer.GetRequiredService<IFusionCache>();
        await ChangeAsync("Orhei");
        await ChangeAsync("Soroca");

        return async () =>
        {
            await using (firstServer)
            await using (secondServer)
            {
                await ChangeAsync("Iaşi");
                await ChangeAsync("Bălţi");
            }
        };

        // The backplane invalidates the reader's local copy. A failover can lose that message, so the write is retried.
        Task ChangeAsync(string city) => Eventually.WaitForAsync(
            async () =>
            {
                await writer.SetAsync("fusion city", city);
                return await reader.GetOrDefaultAsync<string>("fusion city");
            },
            cached => cached == city, cached => $"{cached}", city);

        ServiceProvider StartServer()
        {
            var services = new ServiceCollection();
            services.AddFusionCache()
                .WithDefaultEntryOptions(options => options.Duration = TimeSpan.FromHours(1))
                .WithSerializer(new FusionCacheSystemTextJsonSerializer())
                .WithDistributedCache(new RedisCache(new RedisCacheOptions { Configuration = connectionString }))
                .WithBackplane(new RedisBackplane(new RedisBackplaneOptions { Configuration = connectionString }));
            return services.BuildServiceProvider();
        }
    }
}
