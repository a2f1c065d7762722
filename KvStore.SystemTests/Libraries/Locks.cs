using KvStore.Tests.Integration;
using Medallion.Threading.Redis;
using RedLockNet.SERedis;
using StackExchange.Redis;

namespace KvStore.SystemTests.Libraries;

/// <summary>Locks: one has it, and nobody else, whoever leads.</summary>
internal static class Locks
{
    private static readonly TimeSpan Life = TimeSpan.FromSeconds(30);

    public static async Task<Func<Task>> RedLockAsync(Cluster cluster)
    {
        var redis = await ConnectionMultiplexer.ConnectAsync(await cluster.GetRedisConnectionStringAsync());
        var factory = RedLockFactory.Create([redis]);
        var first = await factory.CreateLockAsync("door", Life);
        Assert.True(first.IsAcquired);
        Assert.False((await factory.CreateLockAsync("door", Life)).IsAcquired);

        return async () =>
        {
            using (redis)
            using (factory)
            {
                await WaitForLeaderAsync(redis);
                Assert.False((await factory.CreateLockAsync("door", Life)).IsAcquired);
                await first.DisposeAsync();
                await using var next =
                    await factory.CreateLockAsync("door", Life, Life, retryTime: TimeSpan.FromMilliseconds(100));
                Assert.True(next.IsAcquired, $"{next.Status} {next.InstanceSummary}");
            }
        };
    }

    public static async Task<Func<Task>> DistributedAsync(Cluster cluster)
    {
        var redis = await ConnectionMultiplexer.ConnectAsync(await cluster.GetRedisConnectionStringAsync());
        var gate = new RedisDistributedLock("gate", redis.GetDatabase());
        var seats = new RedisDistributedSemaphore("seats", maxCount: 2, redis.GetDatabase());
        var first = await gate.AcquireAsync();
        var one = await seats.AcquireAsync();
        var two = await seats.AcquireAsync();
        await AreTakenAsync();

        return async () =>
        {
            using (redis)
            {
                await WaitForLeaderAsync(redis);
                await AreTakenAsync();
                Assert.False(
                    first.HandleLostToken.IsCancellationRequested || one.HandleLostToken.IsCancellationRequested);
                await first.DisposeAsync();
                await one.DisposeAsync();
                await using (await gate.AcquireAsync(Life))
                await using (await seats.AcquireAsync(Life))
                {
                    await AreTakenAsync();
                }

                await two.DisposeAsync();
            }
        };

        async Task AreTakenAsync()
        {
            Assert.Null(await gate.TryAcquireAsync());
            Assert.Null(await seats.TryAcquireAsync());
        }
    }

    // To both libraries a lock is taken when nobody answers, and to give one back then fails, or does nothing.
    private static async Task WaitForLeaderAsync(ConnectionMultiplexer redis) =>
        await Eventually.SucceedsAsync(() => redis.GetDatabase().StringSetAsync("knock", "knock"));
}
