using KvStore.Tests.Integration;

namespace KvStore.SystemTests.Libraries;

/// <summary>A library at work: begins, and returns what must go on when the leader is dead.</summary>
internal delegate Task<Func<Task>> LibraryScenario(Cluster cluster);

/// <summary>Kills the leader once for several libraries, which all are in the middle of their work then.</summary>
public sealed class SharedFailover
{
    private Task<Dictionary<string, Task>>? _outcomes;

    /// <summary>Lets all begin and go on, if that is yet to be done, and fails when one of them did.</summary>
    internal async Task VerifyAsync(
        string name, Cluster cluster, IReadOnlyDictionary<string, LibraryScenario> libraries) =>
        await (await (_outcomes ??= RunAsync(cluster, libraries)))[name];

    private static async Task<Dictionary<string, Task>> RunAsync(
        Cluster cluster, IReadOnlyDictionary<string, LibraryScenario> libraries)
    {
        var begun = libraries.ToDictionary(library => library.Key, library => Task.Run(() => library.Value(cluster)));
        await ((Task)Task.WhenAll(begun.Values)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await cluster.KillAsync(cluster.Leader);
        var ended =
            begun.ToDictionary(library => library.Key, library => Task.Run(async () => await (await library.Value)()));
        await Task.WhenAll(ended.Values).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return ended;
    }
}
