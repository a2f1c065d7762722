namespace KvStore.Storage;

/// <summary>
/// A lock-free, set-associative cache of small state machine rows. A hit is about ten times faster than a lookup in
/// the engine. Writers never touch the cache; each hit is validated against the <see cref="KeyChangeTracker"/>.
/// </summary>
internal sealed class RowCache(KeyChangeTracker changes)
{
    private const int SlotCount = 1 << 14;
    private const int Ways = 16; // A direct-mapped cache missed a quarter of the reads over 10,000 keys.
    private const int MaxRowBytes = 1 << 10;

    private readonly CachedRow?[] _rows = new CachedRow?[SlotCount];

    // Only a hint: racing threads can leave a hash next to the wrong row, so lookups also compare the key.
    private readonly int[] _hashes = new int[SlotCount];
    private int _evictionCount;

    /// <summary>Looks up a key, and succeeds only if the key has not changed since it was cached.</summary>
    public bool TryRead(ReadOnlySpan<byte> key, out ReadResult found)
    {
        var hash = KeyChangeTracker.HashKey(key);
        var row = FindSlot(GetFirstSlot(hash), hash) is { } slot ? Volatile.Read(ref _rows[slot]) : null;
        found = row?.Result ?? default;
        return row is not null && key.SequenceEqual(row.Key) && changes.IsUnchanged(hash, ref row.Sequence);
    }

    /// <summary>Caches a row that was read from the engine, unless it is too large.</summary>
    /// <param name="sequence">
    /// The <see cref="KeyChangeTracker.Sequence"/> from before the reader checked the unapplied entries.
    /// </param>
    public void Add(ReadOnlySpan<byte> key, in ReadResult found, long sequence)
    {
        if (found.Value is not { } value || key.Length + value.Length > MaxRowBytes)
        {
            return;
        }

        // Prefer the key's own slot, then an empty one, and otherwise evict round-robin.
        var hash = KeyChangeTracker.HashKey(key);
        var firstSlot = GetFirstSlot(hash);
        var slot = FindSlot(firstSlot, hash)
            ?? FindSlot(firstSlot, hash: 0)
            ?? firstSlot + (Interlocked.Increment(ref _evictionCount) & (Ways - 1));
        _hashes[slot] = hash;
        Volatile.Write(ref _rows[slot], new CachedRow(key.ToArray(), found, sequence));
    }

    private static int GetFirstSlot(int hash) => hash % (SlotCount / Ways) * Ways;

    private int? FindSlot(int firstSlot, int hash)
    {
        var way = _hashes.AsSpan(firstSlot, Ways).IndexOf(hash);
        return way >= 0 ? firstSlot + way : null;
    }

    private sealed class CachedRow(byte[] key, in ReadResult result, long sequence)
    {
        public long Sequence = sequence; // The change sequence at which the row was last known to be current.

        public byte[] Key { get; } = key;

        public ReadResult Result { get; } = result;
    }
}
