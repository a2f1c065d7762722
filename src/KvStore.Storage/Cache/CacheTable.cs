using System.Numerics;

namespace KvStore.Storage;

/// <summary>
/// Everything that a node holds in memory: a hash table of the unapplied writes to keys and of the trees, and the
/// <see cref="Keys"/> of the state machine. Trees and keys share a byte budget, which the CLOCK algorithm enforces
/// (F. J. Corbató, 1968). Lookups take no lock. Thread-safe.
/// </summary>
/// <remarks>
/// The table uses open addressing and stores the items themselves, which saves the node and the key object that a
/// <see cref="ConcurrentDictionary{TKey, TValue}"/> would need for each, and lets the slots serve as the clock's ring.
/// </remarks>
internal sealed class CacheTable(CacheBudget budget, CacheCounters counters)
{
    private const int ShardBits = 6; // A small table has fewer shards, and leaves some of these bits of a hash unused.
    private const int MinShards = 4;
    private const int MinBytesPerShard = 8 << 10;
    private const int MinSlots = 8;
    private const int MaxSlotsPerItem = 16;
    private const int MaxSweepBytes = 256 << 10; // Bounds the pause of the thread that happens to exceed the budget.
    private const int LoanStepBytes = 1 << 20; // A loan grows in steps, because any thread may have to evict for it.

    // A tree loses its reference bits in one revolution, its leaves in the next, and its branches in the third.
    private const int MaxRevolutions = 4;

    private static readonly CacheItem Tombstone = new KeyVersion(default, hash: -1, entry: null);

    private readonly Shard[] _shards = [.. Enumerable.Range(0, CountShards(budget)).Select(_ => new Shard())];
    private readonly Lock _sweepLock = new();
    private long _treeBytes;
    private long _dueKeyBytes; // How far the hand of the keys has to go, to keep up with that of the trees.
    private int _handShard;
    private int _handSlot;

    public CacheCounters Counters => counters;

    /// <summary>The applied keys. A version in the table takes precedence, and must be removed last.</summary>
    public KeyCache Keys { get; } = new(budget.TotalBytes, CountShards(budget));

    public long BudgetBytes => budget.AvailableBytes;

    public long UsedBytes => Volatile.Read(ref _treeBytes) + Keys.Bytes;

    /// <summary>Whether the budget is nearly used up, so that adding an item soon evicts another.</summary>
    public bool IsFull => UsedBytes > BudgetBytes - (2 * SweepBytes);

    /// <summary>Whether keys that nobody has read may be added, which must not make the cache full.</summary>
    public bool HasSpareRoom => UsedBytes < BudgetBytes - (BudgetBytes / 12);

    /// <summary>All trees, for a caller that tolerates concurrent changes.</summary>
    public IEnumerable<CachedTree> Trees =>
        _shards.SelectMany(shard => shard.Slots).Select(slot => slot.Item).OfType<CachedTree>();

    private long SweepBytes => Math.Min(BudgetBytes / 32, MaxSweepBytes);

    /// <summary>Returns the lock that must be held to <see cref="Set"/> an item with this hash.</summary>
    public Lock GetLock(int hash) => GetShard(hash).Lock;

    /// <summary>Returns the item for a key, or null if there is none.</summary>
    public CacheItem? Find(ReadOnlySpan<byte> key, int hash)
    {
        var slots = GetShard(hash).Slots;
        for (var i = hash >> ShardBits; ; i++)
        {
            ref var slot = ref slots[i & (slots.Length - 1)];
            var item = Volatile.Read(ref slot.Item);
            if (item is null || (slot.Hash == hash && item != Tombstone && key.SequenceEqual(item.Key.Span)))
            {
                return item;
            }
        }
    }

    /// <inheritdoc cref="KeyCache.Prefetch" path="/summary"/>
    public void Prefetch(ReadOnlySpan<int> hashes)
    {
        PrefetchItems(hashes);
        Keys.Prefetch(hashes);
    }

    /// <summary>Like <see cref="Prefetch"/> for trees. Of one with a single leaf, that includes the rows.</summary>
    public void PrefetchTrees(ReadOnlySpan<int> hashes)
    {
        PrefetchItems(hashes);
        var sum = 0;
        foreach (var hash in hashes)
        {
            sum += (FindByHash(hash) as CachedTree)?.Touch() ?? 0;
        }

        Volatile.Write(ref sum, sum);
    }

    /// <summary>Adds or replaces the item for a key. The caller holds the lock and accounts for the bytes.</summary>
    /// <param name="current">What <see cref="Find"/> has returned under the lock.</param>
    public void Set(CacheItem item, CacheItem? current)
    {
        var shard = GetShard(item.Hash);
        if (current is not null)
        {
            Volatile.Write(ref shard.Slots[IndexOf(shard.Slots, current)].Item, item);
            return;
        }

        if (shard.OccupiedSlots >= shard.Slots.Length / 4 * 3)
        {
            Rebuild(shard);
        }

        shard.OccupiedSlots += Insert(shard.Slots, item.Hash, item) ? 1 : 0;
        shard.Count++;
    }

    /// <summary>Removes an item. The caller accounts for its bytes.</summary>
    /// <returns>False if the table does not hold this very item.</returns>
    public bool Remove(CacheItem item)
    {
        var shard = GetShard(item.Hash);
        lock (shard.Lock)
        {
            var index = IndexOf(shard.Slots, item);
            if (index >= 0)
            {
                Volatile.Write(ref shard.Slots[index].Item, Tombstone);
                shard.Count--;
            }

            // After a burst of writes, every read would otherwise search a large table of tombstones.
            if (shard.Slots.Length > MaxSlotsPerItem * Math.Max(shard.Count, MinSlots / 2))
            {
                Rebuild(shard);
            }

            return index >= 0;
        }
    }

    /// <summary>Accounts for memory that a tree has taken or, if negative, freed.</summary>
    public void Charge(long bytes) => Interlocked.Add(ref _treeBytes, bytes);

    /// <summary>Evicts items if the budget is exceeded, unless another thread is doing so.</summary>
    /// <remarks>The caller must hold no lock, because a sweep takes those of the items and the shards.</remarks>
    public void Trim()
    {
        if (UsedBytes <= BudgetBytes || !_sweepLock.TryEnter())
        {
            return;
        }

        try
        {
            var targetBytes = BudgetBytes - SweepBytes;
            for (var shardsPassed = 0; UsedBytes > targetBytes && shardsPassed <= MaxRevolutions * _shards.Length;)
            {
                var wantedBytes = Math.Max(UsedBytes - targetBytes, 1);
                var slots = _shards[_handShard].Slots;
                if (_dueKeyBytes > 0)
                {
                    var bytes = Math.Min(_dueKeyBytes, Math.Max(wantedBytes, SweepBytes));
                    counters.AddEvictions(Keys.Evict(bytes));
                    _dueKeyBytes -= bytes;
                }
                else if (_handSlot >= slots.Length)
                {
                    _dueKeyBytes = (Keys.Bytes / _shards.Length) + 1;
                    _handShard = (_handShard + 1) % _shards.Length;
                    _handSlot = 0;
                    shardsPassed++;
                }
                else if (slots[_handSlot].Item is not CachedTree tree || tree.Sweep(this, wantedBytes))
                {
                    _handSlot++;
                }
            }
        }
        finally
        {
            _sweepLock.Exit();
        }
    }

    /// <summary>Like <see cref="CacheBudget.ResizeLoan"/>, and evicts what no longer fits.</summary>
    /// <inheritdoc cref="Trim" path="/remarks"/>
    public long ResizeLoan(long currentBytes, long wantedBytes)
    {
        while (true)
        {
            var nextBytes = Math.Min(wantedBytes, currentBytes + LoanStepBytes);
            currentBytes = budget.ResizeLoan(currentBytes, nextBytes);
            lock (_sweepLock)
            {
                Trim();
            }

            if (currentBytes == wantedBytes || currentBytes < nextBytes)
            {
                return currentBytes;
            }
        }
    }

    private static int CountShards(CacheBudget budget) => (int)BitOperations.RoundUpToPowerOf2(
        (uint)Math.Clamp(budget.TotalBytes / MinBytesPerShard, MinShards, KeyIndex.MaxShardCount));

    private static int IndexOf(Slot[] slots, CacheItem item)
    {
        var mask = slots.Length - 1;
        for (var i = (item.Hash >> ShardBits) & mask; slots[i].Item is not null; i = (i + 1) & mask)
        {
            if (slots[i].Item == item)
            {
                return i;
            }
        }

        return -1;
    }

    /// <returns>True if the item took an empty slot, rather than that of a removed item.</returns>
    private static bool Insert(Slot[] slots, int hash, CacheItem item)
    {
        for (var i = hash >> ShardBits; ; i++)
        {
            ref var slot = ref slots[i & (slots.Length - 1)];
            var wasEmpty = slot.Item is null;
            if (wasEmpty || slot.Item == Tombstone)
            {
                slot.Hash = hash;
                Volatile.Write(ref slot.Item, item);
                return wasEmpty;
            }
        }
    }

    // Resizes a shard and drops its tombstones. Readers continue with the old array, which no longer changes.
    private static void Rebuild(Shard shard)
    {
        var slots = new Slot[BitOperations.RoundUpToPowerOf2((uint)Math.Max(MinSlots, 2 * shard.Count))];
        foreach (var slot in shard.Slots)
        {
            if (slot.Item is not null && slot.Item != Tombstone)
            {
                Insert(slots, slot.Hash, slot.Item);
            }
        }

        shard.Slots = slots;
        shard.OccupiedSlots = shard.Count;
    }

    private void PrefetchItems(ReadOnlySpan<int> hashes)
    {
        var sum = 0; // It keeps the compiler from dropping the loads.
        foreach (var hash in hashes)
        {
            var slots = GetShard(hash).Slots;
            sum += slots[(hash >> ShardBits) & (slots.Length - 1)].Item?.Hash ?? 0;
        }

        Volatile.Write(ref sum, sum);
    }

    // Returns the first item that may be the one with a hash.
    private CacheItem? FindByHash(int hash)
    {
        var slots = GetShard(hash).Slots;
        var i = hash >> ShardBits;
        while (slots[i & (slots.Length - 1)] is { Item: not null } slot && slot.Hash != hash)
        {
            i++;
        }

        return slots[i & (slots.Length - 1)].Item;
    }

    private Shard GetShard(int hash) => _shards[hash & (_shards.Length - 1)];

    private struct Slot
    {
        public CacheItem? Item;
        public int Hash;
    }

    private sealed class Shard
    {
        public readonly Lock Lock = new();
        public volatile Slot[] Slots = new Slot[MinSlots];
        public int Count;
        public int OccupiedSlots; // Including tombstones.
    }
}
