using Medallion.Threading.Redis;
using RedLockNet.SERedis;
using StackExchange.Redis;

namespace KvStore.SystemTests.Libraries;

/// <summary>Scenarios for distributed locks, which must stay exclusive across a failover.</summary>
internal static class Locks
{
    private static readonly TimeSpan LockTtl = TimeSpan.FromSeconds(30);

    public static async Task<Func<Task>> RedLockAsync(RedisTarget target)
    {
        var redis = await ConnectionMultiplexer.ConnectAsync(await target.GetConnectionStringAsync());
        var factory = RedLockFactory.Create([redis]);
        var first = await factory.CreateLockAsync("door", LockTtl);
        Assert.True(first.IsAcquired);
        Assert.False((await factory.CreateLockAsync("door", LockTtl)).IsAcquired);

        return async () =>
        {
            using (redis)
            using (factory)
            {
                await WaitForLeaderAsync(redis);
                Assert.False((await factory.CreateLockAsync("door", LockTtl)).IsAcquired);
                await first.DisposeAsync();
                await using var next =
                    await factory.CreateLockAsync("door", LockTtl, LockTtl, retryTime: TimeSpan.FromMilliseconds(100));
                Assert.True(next.IsAcquired, $"{next.Status} {next.InstanceSummary}");
            }
        };
    }

    public static async Task<Func<Task>> DistributedLockAsync(RedisTarget target)
    {
        var redis = await ConnectionMultiplexer.ConnectAsync(await target.GetConnectionStringAsync());
        var mutex = new RedisDistributedLock("gate", redis.GetDatabase());
        var semaphore = new RedisDistributedSemaphore("seats", maxCount: 2, redis.GetDatabase());
        var first = await mutex.AcquireAsync();
        var firstPermit = await semaphore.AcquireAsync();
        var secondPermit = await semaphore.AcquireAsync();
        await AssertUnavailableAsync();

        return async () =>
        {
            using (redis)
            {
                await WaitForLeaderAsync(redis);
                await AssertUnavailableAsync();
                Assert.False(
                    first.HandleLostToken.IsCancellationRequested
                        || firstPermit.HandleLostToken.IsCancellationRequested);
                await first.DisposeAsync();
                await firstPermit.DisposeAsync();
                await using (await mutex.AcquireAsync(LockTtl))
                await using (await semaphore.AcquireAsync(LockTtl))
                {
                    await AssertUnavailableAsync();
                }

                await secondPermit.DisposeAsync();
            }
        };

        async Task AssertUnavailableAsync()
        {
            Assert.Null(await mutex.TryAcquireAsync());
            Assert.Null(await semaphore.TryAcquireAsync());
        }
    }

    // Without a leader, both libraries report every lock as held, and releasing a lock fails or does nothing.
    private static async Task WaitForLeaderAsync(ConnectionMultiplexer redis) =>
        await Eventually.SucceedsAsync(() => redis.GetDatabase().StringSetAsync("probe", "1"));
}
