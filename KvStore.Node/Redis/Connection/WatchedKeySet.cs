using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>The keys that one client watches.</summary>
internal sealed class WatchedKeySet
{
    private const int KeyOverheadBytes = 192; // An estimate of a key's entry and array.

    private readonly Dictionary<DatabaseKey, WatchedKey> _keys = [];

    public int Count => _keys.Count;

    /// <summary>The memory that the keys occupy.</summary>
    public long Bytes { get; private set; }

    /// <summary>Adds a key. One that is watched already keeps the state in which it was first captured.</summary>
    public void Add(WatchedKey watched) =>
        Bytes += _keys.TryAdd(watched.Key, watched) ? watched.Key.Key.Length + KeyOverheadBytes : 0;

    /// <summary>Returns whether any key has been modified since its watch started.</summary>
    public bool HasChanged(Transaction txn) => _keys.Values.Any(watched => watched.HasChanged(txn));

    /// <summary>Returns whether a key is in a hash slot, in O(keys).</summary>
    /// <param name="includesLost">Whether the unknown keys of <see cref="WatchedKey.Lost"/> count.</param>
    public bool HasSlot(int slot, bool includesLost) =>
        _keys.Values.Any(watched => watched.IsLost ? includesLost : HashSlot.Of(watched.Key.Key.Span) == slot);

    /// <summary>Returns whether a key belongs to another shard by now.</summary>
    public bool HasMoved(SlotMap map) =>
        _keys.Values.Any(watched => !watched.IsLost && !map.Owns(HashSlot.Of(watched.Key.Key.Span)));
}
