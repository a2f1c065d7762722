using RedisRateLimiting;
using StackExchange.Redis;

namespace KvStore.SystemTests.Libraries;

/// <summary>The scenario for a rate limit that several servers share.</summary>
internal static class RateLimits
{
    private const int Permits = 5;

    public static async Task<Func<Task>> FixedWindowAsync(RedisTarget target)
    {
        var redis = await ConnectionMultiplexer.ConnectAsync(await target.GetConnectionStringAsync());
        var options = new RedisFixedWindowRateLimiterOptions
        {
            ConnectionMultiplexerFactory = () => redis,
            PermitLimit = Permits,
            Window = TimeSpan.FromMinutes(10),
        };
        await using var limiter = new RedisFixedWindowRateLimiter<string>("a client", options);
        Assert.True(await IsAllowedAsync(limiter) && await IsAllowedAsync(limiter));

        return async () =>
        {
            using (redis)
            {
                await using var other = new RedisFixedWindowRateLimiter<string>("a client", options);
                var allowed = 2;
                while (await Eventually.SucceedsAsync(() => IsAllowedAsync(other)))
                {
                    allowed++;
                }

                // A request whose reply was lost may still have been counted.
                Assert.InRange(allowed, Permits - 1, Permits);
            }
        };
    }

    private static async Task<bool> IsAllowedAsync(RedisFixedWindowRateLimiter<string> limiter)
    {
        using var lease = await limiter.AcquireAsync();
        return lease.IsAcquired;
    }
}
