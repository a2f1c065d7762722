using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>What a committed log entry means to watchers. All watchers of a node can share it.</summary>
/// <typeparam name="TEvent">The form in which a watcher receives the change of one key.</typeparam>
/// <param name="ReplacedDatabases">The databases that the entry flushes or swaps.</param>
/// <param name="Changes">One for each key that the entry writes or deletes. Each enumeration decodes them.</param>
internal sealed record WatchedEntry<TEvent>(
    LogPosition Position,
    int[] ReplacedDatabases,
    IEnumerable<(int Namespace, ReadOnlyMemory<byte> Key, TEvent Event)> Changes);

/// <summary>Creates instances of <see cref="WatchedEntry{TEvent}"/>.</summary>
internal static class WatchedEntry
{
    /// <summary>Decodes an entry. A large write must have passed <see cref="LogStore.TryReadFragments"/>.</summary>
    /// <param name="createEvent">Receives each changed key and its new value, which is null for a deletion.</param>
    public static WatchedEntry<TEvent> Create<TEvent>(
        Entry entry, Func<ReadOnlyMemory<byte>, ReadResult, TEvent> createEvent)
    {
        var position = new LogPosition(entry.Term, entry.Index);
        var changes =
            from mutation in entry.GetKeyMutationsWithWholeStrings()
            let key = StoredKey.Decode(mutation.Key.Memory)
            let value = ReadResult.FromRow(mutation.ToRow(), position)
            select (StoredKey.GetNamespace(mutation.Key.Span), key, createEvent(key, value));
        return new WatchedEntry<TEvent>(position, entry.GetReplacedDatabases(), changes);
    }
}
