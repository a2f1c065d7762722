using KvStore.Tests.Integration;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.Caching.StackExchangeRedis;
using Microsoft.Extensions.DependencyInjection;
using ZiggyCreatures.Caching.Fusion;
using ZiggyCreatures.Caching.Fusion.Backplane.StackExchangeRedis;
using ZiggyCreatures.Caching.Fusion.Serialization.SystemTextJson;

namespace KvStore.SystemTests.Libraries;

/// <summary>Caches that several servers share.</summary>
internal static class Caches
{
    public static async Task<Func<Task>> DistributedAsync(Cluster cluster)
    {
        var connection = await cluster.GetRedisConnectionStringAsync();
        var server = new ServiceCollection()
            .AddStackExchangeRedisCache(options => options.Configuration = connection)
            .BuildServiceProvider();
        var cache = server.GetRequiredService<IDistributedCache>();
        await cache.SetStringAsync(
            "cached city", "Orhei", new DistributedCacheEntryOptions { SlidingExpiration = TimeSpan.FromMinutes(20) });
        await cache.SetStringAsync(
            "cached briefly",
            "!",
            new DistributedCacheEntryOptions { AbsoluteExpirationRelativeToNow = TimeSpan.FromMilliseconds(100) });
        await Eventually.IsTrueAsync(
            "the brief value to end", async () => await cache.GetStringAsync("cached briefly") is null);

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

    public static async Task<Func<Task>> HybridAsync(Cluster cluster)
    {
        var connection = await cluster.GetRedisConnectionStringAsync();
        var observer = Start();
        var shared = observer.GetRequiredService<IDistributedCache>();
        Assert.Equal("first", await GetAsync("first"));
        Assert.Equal("first", await GetAsync("second"));

        return async () =>
        {
            await using (observer)
            {
                // When it cannot read it makes the value anew, without an error.
                await Eventually.SucceedsAsync(() => shared.RemoveAsync("another"));
                Assert.Equal("first", await GetAsync("third"));
                await Eventually.SucceedsAsync(() =>
                    observer.GetRequiredService<HybridCache>().RemoveAsync("made by").AsTask());
                Assert.Equal("fourth", await GetAsync("fourth"));
            }
        };

        // Each time on another server, which has nothing in memory. It writes the value a moment after it has returned
        // it.
        async Task<string> GetAsync(string name)
        {
            await using var server = Start();
            var value = await server.GetRequiredService<HybridCache>()
                .GetOrCreateAsync("made by", _ => ValueTask.FromResult(name));
            await Eventually.IsTrueAsync(
                "the value to be shared", async () => await shared.GetAsync("made by") is not null);
            return value;
        }

        ServiceProvider Start()
        {
            var services =
                new ServiceCollection().AddStackExchangeRedisCache(options => options.Configuration = connection);
            services.AddHybridCache();
            return services.BuildServiceProvider();
        }
    }

    public static async Task<Func<Task>> FusionAsync(Cluster cluster)
    {
        var connection = await cluster.GetRedisConnectionStringAsync();
        var one = Start();
        var other = Start();
        var writer = one.GetRequiredService<IFusionCache>();
        var reader = other.GetRequiredService<IFusionCache>();
        await ChangeAsync("Orhei");
        await ChangeAsync("Soroca");

        return async () =>
        {
            await using (one)
            await using (other)
            {
                await ChangeAsync("Iaşi");
                await ChangeAsync("Bălţi");
            }
        };

        // What the other server has in memory is old by then, and the backplane tells it. In a failover that may be
        // lost, without an error.
        Task ChangeAsync(string city) => Eventually.WaitForAsync(
            async () =>
            {
                await writer.SetAsync("fusion city", city);
                return await reader.GetOrDefaultAsync<string>("fusion city");
            },
            seen => seen == city, seen => $"{seen}", city);

        ServiceProvider Start()
        {
            var services = new ServiceCollection();
            services.AddFusionCache()
                .WithDefaultEntryOptions(options => options.Duration = TimeSpan.FromHours(1))
                .WithSerializer(new FusionCacheSystemTextJsonSerializer())
                .WithDistributedCache(new RedisCache(new RedisCacheOptions { Configuration = connection }))
                .WithBackplane(new RedisBackplane(new RedisBackplaneOptions { Configuration = connection }));
            return services.BuildServiceProvider();
        }
    }
}
