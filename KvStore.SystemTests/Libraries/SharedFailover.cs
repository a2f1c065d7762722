using KvStore.Tests.Integration;

namespace KvStore.SystemTests.Libraries;

/// <summary>Runs the first half of a library's test, and returns the half that runs after the failover.</summary>
internal delegate Task<Func<Task>> LibraryScenario(Cluster cluster);

/// <summary>Runs several scenarios concurrently, so that they all share a single failover.</summary>
public sealed class SharedFailover
{
    private Task<Dictionary<string, Task>>? _results;

    /// <summary>Runs all scenarios on the first call, and rethrows the failure of the named one, if any.</summary>
    internal async Task VerifyAsync(
        string name, Cluster cluster, IReadOnlyDictionary<string, LibraryScenario> scenarios)
    {
        _results ??= RunAsync(cluster, scenarios);
        var results = await _results;
        await results[name];
    }

    private static async Task<Dictionary<string, Task>> RunAsync(
        Cluster cluster, IReadOnlyDictionary<string, LibraryScenario> scenarios)
    {
        var firstHalves = scenarios.ToDictionary(pair => pair.Key, pair => Task.Run(() => pair.Value(cluster)));
        await WaitIgnoringFailuresAsync(firstHalves.Values);
        await cluster.KillAsync(cluster.Leader);
        var results = firstHalves.ToDictionary(pair => pair.Key, pair => Task.Run(() => ContinueAsync(pair.Value)));
        await WaitIgnoringFailuresAsync(results.Values);
        return results;
    }

    private static async Task ContinueAsync(Task<Func<Task>> firstHalf)
    {
        var secondHalf = await firstHalf;
        await secondHalf();
    }

    private static async Task WaitIgnoringFailuresAsync(IEnumerable<Task> tasks) =>
        await Task.WhenAll(tasks).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
}
