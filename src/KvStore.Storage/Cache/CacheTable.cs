using System.Numerics;
using System.Runtime.CompilerServices;

namespace KvStore.Storage;

/// <summary>
/// The hash table of everything that a node holds in memory, with a byte budget that the CLOCK algorithm enforces
/// (F. J. Corbató, 1968). Lookups take no lock. Thread-safe.
/// </summary>
/// <remarks>
/// The table uses open addressing and stores the items themselves, which saves the node and the key object that a
/// <see cref="ConcurrentDictionary{TKey, TValue}"/> would need for each, and lets the slots serve as the clock's ring.
/// </remarks>
internal sealed class CacheTable(CacheBudget budget, CacheCounters counters)
{
    /// <summary>The maximum number of hashes that <see cref="Prefetch"/> accepts.</summary>
    public const int MaxPrefetchCount = 16;

    private const int ShardBits = 6; // A small table has fewer shards, and leaves some of these bits of a hash unused.
    private const int MinShards = 4;
    private const int MinBytesPerShard = 4 << 10;
    private const int MinSlots = 8;
    private const int MaxSweepBytes = 256 << 10; // Bounds the pause of the thread that happens to exceed the budget.
    private const int LoanStepBytes = 1 << 20; // A loan grows in steps, because any thread may have to evict for it.

    // A tree loses its reference bits in one revolution, its leaves in the next, and its branches in the third.
    private const int MaxRevolutions = 4;

    private static readonly CacheItem Tombstone = new KeyVersion(default, -1, default, null);

    private readonly Shard[] _shards = CreateShards(budget.TotalBytes / CacheBudget.HeapOverheadFactor);
    private readonly Lock _sweepLock = new();
    private long _usedBytes;
    private int _handShard;
    private int _handSlot;

    public CacheCounters Counters => counters;

    public long BudgetBytes => budget.RowBytes;

    public long UsedBytes => Volatile.Read(ref _usedBytes);

    /// <summary>Whether the budget is nearly used up, so that adding an item soon evicts another.</summary>
    public bool IsFull => UsedBytes > BudgetBytes - (2 * SweepBytes);

    /// <summary>All items, for a caller that tolerates concurrent changes.</summary>
    public IEnumerable<CacheItem> Items => _shards
        .SelectMany(shard => shard.Slots)
        .Select(slot => slot.Item)
        .OfType<CacheItem>()
        .Where(item => item != Tombstone);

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

    /// <summary>Brings the items with these hashes into the processor's cache.</summary>
    /// <remarks>
    /// A lookup in a large table waits for main memory three times: for the slot, the item and its bytes. Here the
    /// loads of each pass do not depend on one another, so the processor overlaps them.
    /// </remarks>
    public void Prefetch(ReadOnlySpan<int> hashes)
    {
        var items = default(PrefetchedItems);
        foreach (var hash in hashes)
        {
            var slots = GetShard(hash).Slots;
            Volatile.Read(ref slots[(hash >> ShardBits) & (slots.Length - 1)].Hash);
        }

        for (var i = 0; i < hashes.Length; i++)
        {
            var slots = GetShard(hashes[i]).Slots;
            var index = hashes[i] >> ShardBits;
            while (slots[index & (slots.Length - 1)] is { Item: { } item } slot && items[i] is null)
            {
                items[i] = slot.Hash == hashes[i] ? item : null;
                index++;
            }
        }

        // The sum keeps the compiler from dropping the loads.
        var sum = 0;
        foreach (var item in items)
        {
            sum += item is null ? 0 : item.Key.Length + (item is KeyVersion version ? version.Value.Length : 0);
        }

        foreach (var item in items)
        {
            sum += item is KeyVersion { Key.Span: [var first, ..], Value.Span: [var next, .., var last] }
                ? first + next + last
                : 0;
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

            return index >= 0;
        }
    }

    /// <summary>Accounts for memory that an item has taken or, if negative, freed.</summary>
    public void Charge(long bytes) => Interlocked.Add(ref _usedBytes, bytes);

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
                var slots = _shards[_handShard].Slots;
                if (_handSlot >= slots.Length)
                {
                    _handShard = (_handShard + 1) % _shards.Length;
                    _handSlot = 0;
                    shardsPassed++;
                    continue;
                }

                var item = Volatile.Read(ref slots[_handSlot].Item);
                var isSlotDone = item is null
                    || item == Tombstone
                    || item.Sweep(this, Math.Max(UsedBytes - targetBytes, 1));
                if (isSlotDone)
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

    private static Shard[] CreateShards(long budgetBytes)
    {
        var count = (uint)Math.Clamp(budgetBytes / MinBytesPerShard, MinShards, 1 << ShardBits);
        return [.. Enumerable.Range(0, (int)BitOperations.RoundUpToPowerOf2(count)).Select(_ => new Shard())];
    }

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

    private Shard GetShard(int hash) => _shards[hash & (_shards.Length - 1)];

    private struct Slot
    {
        public CacheItem? Item;
        public int Hash;
    }

    [InlineArray(MaxPrefetchCount)]
    private struct PrefetchedItems
    {
        private CacheItem? _item;
    }

    private sealed class Shard
    {
        public readonly Lock Lock = new();
        public volatile Slot[] Slots = new Slot[MinSlots];
        public int Count;
        public int OccupiedSlots; // Including tombstones.
    }
}
