using KvStore.Tests.Integration;

namespace KvStore.SystemTests.Crash;

/// <summary>Holds what clients were told against what the nodes have in the end.</summary>
internal static class DurabilityChecker
{
    /// <summary>Everything that breaks a promise, in words.</summary>
    /// <param name="writes">All writes of the keys that begin with <paramref name="name"/>.</param>
    /// <param name="name">Begins the keys.</param>
    /// <param name="state">What all nodes have.</param>
    public static IEnumerable<string> FindViolations(
        IReadOnlyCollection<RecordedWrite> writes, string name, StateResponse state)
    {
        foreach (var key in writes.GroupBy(write => write.Key))
        {
            var newest = key.Where(write => write.Outcome == ObservedOutcome.Committed).MaxBy(write => write.Version);
            if (!state.Store.TryGetValue(key.Key, out var value))
            {
                if (newest is { ExpiresSoon: false })
                {
                    yield return $"COMMITTED STAYS: lost {newest}.";
                }

                continue;
            }

            var version = state.Versions[key.Key];
            var written = key.SingleOrDefault(write => write.Value == value);
            if (written is null or { Outcome: ObservedOutcome.Rejected })
            {
                yield return $"HONEST: {key.Key} is '{value}' at version {version}: {written?.ToString() ?? "nobody wrote that"}.";
            }
            else if (version < newest?.Version || (version == newest?.Version && written != newest))
            {
                yield return $"COMMITTED STAYS: version {version} of {key.Key} is {written}, in place of {newest}.";
            }
        }

        var keys = state.Store.Keys.Where(key => key.StartsWith(name, StringComparison.Ordinal));
        foreach (var key in keys.Except(writes.Select(write => write.Key)))
        {
            yield return $"HONEST: {key} is there, and nobody wrote it.";
        }

        // One log: a committed write that began after another had ended comes after it, in a term that is not older.
        RecordedWrite? before = null, begunLast = null;
        foreach (var write in writes.Where(write => write.Outcome == ObservedOutcome.Committed)
            .OrderBy(write => write.Version))
        {
            if (write.Version == before?.Version
                || write.Term < before?.Term
                || write.CompletedAt < begunLast?.InvokedAt)
            {
                yield return $"SAME LOG: {write} cannot follow {before} and {begunLast}.";
            }

            before = write;
            begunLast = begunLast is null || write.InvokedAt > begunLast.InvokedAt ? write : begunLast;
        }
    }
}
