namespace KvStore.SystemTests.Crash;

/// <summary>Checks a node's final state against the responses that clients received.</summary>
internal static class DurabilityChecker
{
    /// <summary>Returns a description of every violated guarantee.</summary>
    /// <param name="writes">All writes to the keys that start with <paramref name="keyPrefix"/>.</param>
    public static IEnumerable<string> FindViolations(
        IReadOnlyCollection<RecordedWrite> writes, string keyPrefix, VisibleState state)
    {
        var wrongValues = writes.GroupBy(write => write.Key).Select(key => CheckKey(key, state)).OfType<string>();
        var unwrittenKeys = state.Store.Keys
            .Where(key => key.StartsWith(keyPrefix, StringComparison.Ordinal))
            .Except(writes.Select(write => write.Key))
            .Select(key => $"Accurate Outcomes: {key} exists, but no client wrote it.");
        return wrongValues.Concat(unwrittenKeys).Concat(CheckLogOrder(writes));
    }

    private static string? CheckKey(IGrouping<string, RecordedWrite> writes, VisibleState state)
    {
        var key = writes.Key;
        var lastCommitted = writes.Where(IsCommitted).MaxBy(write => write.Version);
        if (!state.Store.TryGetValue(key, out var value))
        {
            return lastCommitted is { ExpiresSoon: false } ? $"Leader Completeness: lost {lastCommitted}." : null;
        }

        var version = state.Versions[key];
        var source = writes.SingleOrDefault(write => write.Value == value);
        if (source is null or { Outcome: ObservedOutcome.Rejected })
        {
            var explanation = source?.ToString() ?? "no client wrote that value";
            return $"Accurate Outcomes: {key} is '{value}' at version {version}: {explanation}.";
        }

        if (version < lastCommitted?.Version || (version == lastCommitted?.Version && source != lastCommitted))
        {
            return $"Leader Completeness: version {version} of {key} is {source}, instead of {lastCommitted}.";
        }

        return null;
    }

    // Committed writes form one log: indexes are unique, terms never decrease, and the order agrees with real time.
    private static IEnumerable<string> CheckLogOrder(IEnumerable<RecordedWrite> writes)
    {
        RecordedWrite? previous = null;
        RecordedWrite? lastInvoked = null;
        foreach (var write in writes.Where(IsCommitted).OrderBy(write => write.Version))
        {
            if (write.Version == previous?.Version
                || write.Term < previous?.Term
                || write.CompletedAt < lastInvoked?.InvokedAt)
            {
                yield return $"Log Matching: {write} cannot follow {previous} and {lastInvoked}.";
            }

            previous = write;
            if (lastInvoked is null || write.InvokedAt > lastInvoked.InvokedAt)
            {
                lastInvoked = write;
            }
        }
    }

    private static bool IsCommitted(RecordedWrite write) => write.Outcome == ObservedOutcome.Committed;
}
