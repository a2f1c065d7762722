using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>What a committed log entry means to watchers. All watchers of a node can share it.</summary>
/// <param name="ReplacedDatabases">The databases that the entry flushes or swaps.</param>
/// <param name="Rows">One for each key that the entry writes or deletes. They are read in place.</param>
internal sealed record WatchedEntry(LogPosition Position, int[] ReplacedDatabases, IEnumerable<StateRow> Rows)
{
    /// <summary>Whether the shard gains or loses slots, and with them keys that the entry does not name.</summary>
    public bool MovesSlots { get; private init; }

    /// <summary>Decodes an entry. A large write must have passed <see cref="LogStore.TryReadFragments"/>.</summary>
    public static WatchedEntry Create(Entry entry) => entry.SlotChange == SlotChange.None
        ? new(new(entry.Term, entry.Index), entry.GetReplacedDatabases(), entry.GetKeyRowsWithWholeStrings())
        : new(new(entry.Term, entry.Index), [], []) { MovesSlots = entry.SlotChange == SlotChange.Owner };
}
