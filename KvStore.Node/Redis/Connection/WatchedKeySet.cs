using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>The keys that one client watches.</summary>
internal sealed class WatchedKeySet
{
    private const int KeyOverheadBytes = 192; // An estimate of a key's entry, state and array.

    private readonly Dictionary<DatabaseKey, WatchedKey> _keys = [];

    public int Count => _keys.Count;

    /// <summary>The memory that the keys occupy.</summary>
    public long Bytes { get; private set; }

    /// <summary>Adds a key. One that is watched already keeps the state in which it was first captured.</summary>
    public void Add(WatchedKey watched) =>
        Bytes += _keys.TryAdd(watched.Key, watched) ? watched.Key.Key.Length + KeyOverheadBytes : 0;

    /// <summary>Returns whether any key has been modified since its watch started.</summary>
    public bool HasChanged(Transaction txn) => _keys.Values.Any(watched => watched.HasChanged(txn));

    /// <summary>Returns whether a key is in a hash slot, as those of a lost watch may be. It takes O(keys).</summary>
    public bool HasSlot(int slot) =>
        _keys.Values.Any(watched => watched.IsLost || HashSlot.Of(watched.Key.Key.Span) == slot);

    /// <summary>Returns whether a key belongs to another shard by now.</summary>
    public bool HasMoved(SlotMap map) => FindMoved(map).Any();

    /// <summary>Stops watching the keys that belong to another shard.</summary>
    public void RemoveMoved(SlotMap map) => FindMoved(map).ToList().ForEach(watched => _keys.Remove(watched.Key));

    private IEnumerable<WatchedKey> FindMoved(SlotMap map) =>
        _keys.Values.Where(watched => !watched.IsLost && !map.Owns(HashSlot.Of(watched.Key.Key.Span)));
}
