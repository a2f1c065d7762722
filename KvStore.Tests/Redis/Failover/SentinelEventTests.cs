namespace KvStore.Tests.Redis;

/// <summary>What the sentinels say about a follower that fails and returns.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class SentinelEventTests(ITestOutputHelper output)
{
    [UnixFact("SIGSTOP")]
    public async Task Every_sentinel_announces_a_follower_that_freezes_dies_or_returns()
    {
        await using var cluster = new ProcessCluster(output) { Size = 3, Build = AppContext.BaseDirectory };
        cluster.Settings["ELECTION_TIMEOUT_MS"] = "6000"; // An election on a busy machine would change the events.
        await cluster.StartAsync();
        var follower = cluster.Followers[1];
        ProcessNode[] sentinels = [cluster.Leader, cluster.Followers[0]];
        var instance = $"slave {follower.RedisAddress} 127.0.0.1 {follower.RedisPort} "
            + $"@ mymaster 127.0.0.1 {cluster.Leader.RedisPort}";
        await Eventually.IsTrueAsync("the followers to connect to each other", () => IsListedAsync(sentinels[1]));

        await AssertAnnouncedAsync("+sdown", follower.PauseAsync);
        await AssertAnnouncedAsync("-sdown", follower.ResumeAsync);
        await AssertAnnouncedAsync("+sdown", follower.KillAsync);
        await AssertAnnouncedAsync("-sdown", () => cluster.StartAndWaitAsync(follower));

        async Task AssertAnnouncedAsync(string channel, Func<Task> change)
        {
            using var onLeader = await sentinels[0].ConnectRedisAsync();
            using var onFollower = await sentinels[1].ConnectRedisAsync();
            RedisClient[] subscribers = [onLeader, onFollower];
            await Task.WhenAll(subscribers.Select(subscriber => subscriber.ExecuteAsync($"SUBSCRIBE {channel}")));

            await change();

            foreach (var (sentinel, subscriber) in sentinels.Zip(subscribers))
            {
                await Eventually.IsTrueAsync(
                    $"{channel} on {sentinel}",
                    async () => (await subscriber.ReadReplyAsync())!.EndsWith(instance, StringComparison.Ordinal));
                Assert.Equal(channel == "-sdown", await IsListedAsync(sentinel));
            }
        }

        async Task<bool> IsListedAsync(ProcessNode sentinel) =>
            (await sentinel.ExecuteAsync("SENTINEL REPLICAS mymaster"))
                .Contains($" {follower.RedisAddress} ", StringComparison.Ordinal);
    }
}
