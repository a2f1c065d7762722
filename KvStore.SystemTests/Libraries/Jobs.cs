using System.Collections.Concurrent;
using Hangfire;
using Hangfire.Redis.StackExchange;
using StackExchange.Redis;

namespace KvStore.SystemTests.Libraries;

/// <summary>Background jobs with Hangfire.</summary>
public static class Jobs
{
    private static readonly ConcurrentDictionary<string, bool> Completed = [];

    /// <summary>The job that Hangfire runs. It must be public.</summary>
    public static void Complete(string id) => Completed[id] = true;

    internal static async Task<Func<Task>> HangfireAsync(RedisTarget target)
    {
        var redis = await ConnectionMultiplexer.ConnectAsync(await target.GetConnectionStringAsync());
        var storage = CreateStorage(redis, "{main}:");
        var client = new BackgroundJobClient(storage);
        var server = StartServer(storage);
        await AssertRunsAsync(id => client.Enqueue(() => Complete(id)));
        await AssertRunsAsync(id => client.Schedule(() => Complete(id), TimeSpan.FromMilliseconds(100)));

        // This job is scheduled before the failover, and must fall due and run after it. Its server starts only then,
        // because Hangfire waits 30 minutes to retry a job that a worker fetched just as the leader died.
        var delayedStorage = CreateStorage(redis, "{delayed}:");
        var delayedJob = new BackgroundJobClient(delayedStorage)
            .Schedule(() => Complete("delayed"), TimeSpan.FromSeconds(5));

        return async () =>
        {
            using (redis)
            using (server)
            {
                await AssertRunsAsync(id => client.Enqueue(() => Complete(id)));
                Assert.Equal("Scheduled", GetState(delayedStorage, delayedJob));

                using var delayedServer = StartServer(delayedStorage);
                await Eventually.WaitForAsync(
                    () => Task.FromResult(GetState(delayedStorage, delayedJob)),
                    state => state == "Succeeded",
                    state => state,
                    "the job that was scheduled before the failover to succeed");
                Assert.True(Completed.ContainsKey("delayed"));
            }
        };
    }

    // Workers are woken by a pub/sub message, which a failover can lose. By default they then poll after 3 minutes.
    private static RedisStorage CreateStorage(ConnectionMultiplexer redis, string prefix) =>
        new(redis, new RedisStorageOptions { Prefix = prefix, FetchTimeout = TimeSpan.FromSeconds(1) });

    private static BackgroundJobServer StartServer(RedisStorage storage) => new(
        new BackgroundJobServerOptions { WorkerCount = 2, SchedulePollingInterval = TimeSpan.FromSeconds(1) }, storage);

    private static string GetState(RedisStorage storage, string jobId) =>
        storage.GetMonitoringApi().JobDetails(jobId).History[0].StateName;

    private static async Task AssertRunsAsync(Func<string, string> createJob)
    {
        var id = $"{Guid.NewGuid()}";
        await Eventually.SucceedsAsync(() => Task.FromResult(createJob(id)));
        await Eventually.IsTrueAsync("the job to run", () => Task.FromResult(Completed.ContainsKey(id)));
    }
}
