namespace KvStore.Tests.Simulation;

// Checks Watch Consistency. The expected events are the differences between consecutive states of the model, so they do
// not depend on how the product decodes an entry for its watchers.
internal sealed partial class Oracle
{
    private readonly Dictionary<(long Index, int Database), List<WatchEvent>> _changes = [];

    /// <summary>
    /// Checks that a watcher receives only committed entries, in order and once, each with all of its events, and that
    /// neither an event nor a progress mark passes over a change.
    /// </summary>
    /// <param name="subscription">The watcher's state before it receives the events.</param>
    /// <param name="events">The events of the entry that <paramref name="id"/> names; none for a progress mark.</param>
    public void OnWatchEvents(Machine machine, Subscription subscription, LogPosition id, List<WatchEvent> events)
    {
        var before = subscription with { };
        _pendingResponseChecks.Enqueue(() => CheckWatchEvents(machine, before, id, events));
    }

    /// <summary>Checks that a node ends a watch only if it has compacted the log, or the database is gone.</summary>
    public void OnWatchLost(Machine machine, Subscription subscription, string reason)
    {
        var raft = machine.Replica!.Raft;
        var nextIndex = (subscription.SeenIndex ?? raft.ApplicableIndex) + 1;
        var firstIndex = raft.FirstIndex;
        var database = subscription.Database;
        _pendingResponseChecks.Enqueue(() =>
        {
            var isCompacted = nextIndex < firstIndex;
            var isReplaced = false;
            for (var index = nextIndex; index <= CommitIndex && !isCompacted && !isReplaced; index++)
            {
                var durable = _entries[GetCommittedPosition(index)];
                var entry = durable.Entry;
                isCompacted = entry is { IsWrite: true, Fragment: { } last } && last.FirstIndex < firstIndex;
                isReplaced = durable.State.Catalog.GetAssignedIndex(database) == index
                    || (entry.DeletesAll && (!entry.HasFlushedDatabase || entry.FlushedDatabase == database));
            }

            if (!isCompacted && !isReplaced)
            {
                Fail($"Watch Consistency: {machine.Name} has ended {subscription}, but has its changes. {reason}");
            }

            world.Count(isCompacted ? "watch lost to compaction" : "watch lost to a flush or swap");
        });
    }

    private static WatchEvent ToWatchEvent(string key, ExpectedWrite write) =>
        new(key, KeyName.ToText(write.Value!.Value.Span), write.ExpiresAtMs);

    private void CheckWatchEvents(Machine machine, Subscription subscription, LogPosition id, List<WatchEvent> events)
    {
        if (!IsCommitted(id))
        {
            Fail($"Watch Consistency: {machine.Name} has sent the ID {id}, which is not committed.");
        }

        var seenIndex = subscription.SeenIndex ?? id.Index;
        if (id.Index < seenIndex || (id.Index == seenIndex && events.Count > 0))
        {
            Fail($"Watch Consistency: {machine.Name} has sent {id} to a watcher that is at index {seenIndex}.");
        }

        for (var index = seenIndex + 1; index <= id.Index; index++)
        {
            var received = index == id.Index ? events : [];
            var expected = GetChanges(index, subscription.Database)
                .FindAll(change => change.Key.StartsWith(subscription.Prefix, StringComparison.Ordinal));
            if (received.Count != expected.Count || !expected.TrueForAll(received.Contains))
            {
                Fail($"Watch Consistency: on its way to {id}, {machine.Name} has sent [{string.Join(", ", received)}] "
                    + $"for index {index} to {subscription}, instead of [{string.Join(", ", expected)}].");
            }
        }
    }

    private List<WatchEvent> GetChanges(long index, int database)
    {
        if (_changes.TryGetValue((index, database), out var changes))
        {
            return changes;
        }

        changes = [];
        var previous = GetState(GetCommittedPosition(index - 1));
        var current = GetState(GetCommittedPosition(index));
        if (!ReferenceEquals(previous, current))
        {
            var before = previous.GetDatabase(database).ToDictionary();
            foreach (var (key, write) in current.GetDatabase(database))
            {
                if (!before.Remove(key, out var earlier) || earlier.Index != write.Index)
                {
                    changes.Add(ToWatchEvent(key, write));
                }
            }

            changes.AddRange(before.Keys.Select(key => new WatchEvent(key, Value: null, ExpiresAtMs: 0)));
        }

        _changes[(index, database)] = changes;
        return changes;
    }

    private LogPosition GetCommittedPosition(long index) => new(_committedTerms[(int)index], index);
}
