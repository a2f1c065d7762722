namespace KvStore.SystemTests.Libraries;

/// <summary>Runs the first half of a library's test, and returns the half that runs after the failover.</summary>
internal delegate Task<Func<Task>> LibraryScenario(RedisTarget target);

/// <summary>Runs several scenarios concurrently, so that they all share a single failover.</summary>
public sealed class SharedFailover
{
    private Task<Dictionary<string, Task>>? _results;

    /// <summary>Runs all scenarios on the first call, and rethrows the failure of the named one, if any.</summary>
    internal async Task VerifyAsync(
        string name, RedisTarget target, IReadOnlyDictionary<string, LibraryScenario> scenarios)
    {
        _results ??= RunAsync(target, scenarios);
        var results = await _results;
        await results[name];
    }

    private static async Task<Dictionary<string, Task>> RunAsync(
        RedisTarget target, IReadOnlyDictionary<string, LibraryScenario> scenarios)
    {
        var firstHalves = scenarios.ToDictionary(pair => pair.Key, pair => Task.Run(() => pair.Value(target)));
        await WaitIgnoringFailuresAsync(firstHalves.Values);
        await FailOverAsync(target);
        var results = firstHalves.ToDictionary(pair => pair.Key, pair => Task.Run(() => ContinueAsync(pair.Value)));
        await WaitIgnoringFailuresAsync(results.Values);
        return results;
    }

    // For a client with one address, the old leader's return is a second failover, and the node is at first read-only.
    private static async Task FailOverAsync(RedisTarget target)
    {
        var cluster = target.Cluster;
        var oldLeader = cluster.Leader;
        await cluster.KillAsync(oldLeader);
        if (target.IsPrimaryEndpoint)
        {
            await Eventually.IsTrueAsync(
                "a write on the next leader",
                async () => (await cluster.Primary.WriteAsync("failover", "")).IsAcknowledged);
            await cluster.StartAsync(oldLeader);
            await cluster.RestorePreferredLeaderAsync();
        }
    }

    private static async Task ContinueAsync(Task<Func<Task>> firstHalf)
    {
        var secondHalf = await firstHalf;
        await secondHalf();
    }

    private static async Task WaitIgnoringFailuresAsync(IEnumerable<Task> tasks) =>
        await Task.WhenAll(tasks).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
}
