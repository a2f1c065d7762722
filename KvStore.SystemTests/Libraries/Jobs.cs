using System.Collections.Concurrent;
using Hangfire;
using Hangfire.Redis.StackExchange;
using KvStore.Tests.Integration;
using StackExchange.Redis;

namespace KvStore.SystemTests.Libraries;

/// <summary>Work that is done later, by any server.</summary>
public static class Jobs
{
    private static readonly ConcurrentDictionary<string, bool> Done = [];

    /// <summary>A job.</summary>
    public static void Finish(string job) => Done[job] = true;

    internal static async Task<Func<Task>> HangfireAsync(Cluster cluster)
    {
        var redis = await ConnectionMultiplexer.ConnectAsync(await cluster.GetRedisConnectionStringAsync());

        // Workers are woken by a message, which may be lost in a failover. Then they look again after 3 minutes, unless
        // told otherwise.
        var storage = new RedisStorage(redis, new RedisStorageOptions { FetchTimeout = TimeSpan.FromSeconds(1) });
        var client = new BackgroundJobClient(storage);
        var server = new BackgroundJobServer(
            new BackgroundJobServerOptions { WorkerCount = 2, SchedulePollingInterval = TimeSpan.FromSeconds(1) },
            storage);
        await FinishesAsync(id => client.Enqueue(() => Finish(id)));
        await FinishesAsync(id => client.Schedule(() => Finish(id), TimeSpan.FromMilliseconds(100)));

        // It is due later: one that a worker takes just as the leader dies is taken again after half an hour.
        var early = client.Schedule(() => Finish("early"), TimeSpan.FromHours(1));

        return async () =>
        {
            using (redis)
            using (server)
            {
                await FinishesAsync(id => client.Enqueue(() => Finish(id)));
                Assert.True(client.Requeue(early));
                await Eventually.IsTrueAsync(
                    "a job from before the failover", () => Task.FromResult(Done.ContainsKey("early")));
                await Eventually.WaitForAsync(
                    () => Task.FromResult(storage.GetMonitoringApi().JobDetails(early).History[0].StateName),
                    state => state == "Succeeded", state => state, "the job to have succeeded");
            }
        };
    }

    private static async Task FinishesAsync(Func<string, string> enqueue)
    {
        var id = $"{Guid.NewGuid()}";
        await Eventually.SucceedsAsync(() => Task.FromResult(enqueue(id)));
        await Eventually.IsTrueAsync("a job to be done", () => Task.FromResult(Done.ContainsKey(id)));
    }
}
