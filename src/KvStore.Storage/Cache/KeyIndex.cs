namespace KvStore.Storage;

/// <summary>
/// One shard of the index of a <see cref="KeyCache"/>: a hash table from the hashes of keys to the addresses of their
/// records, with linear probing. One thread at a time changes it, and any thread may probe it meanwhile.
/// </summary>
/// <remarks>
/// It is also the sequence lock of those records. What a reader has found is valid only if the index
/// <see cref="IsUnchanged"/> afterwards.
/// </remarks>
internal sealed class KeyIndex
{
    /// <summary>The low bits of a hash select among at most this many shards, and are not stored.</summary>
    public const int MaxShardCount = 1 << ShardBits;

    /// <summary>Addresses are multiples of this, and below <see cref="AddressLimit"/>.</summary>
    public const int Alignment = 8;

    public const long AddressLimit = Alignment * (ReferencedFlag / 2);

    // A slot is 0 if it is empty. Otherwise it has the rest of the hash, the flag, and the aligned address plus one.
    private const int ShardBits = 6;
    private const int HashShift = 39;
    private const long ReferencedFlag = 1L << (HashShift - 1);
    private const int MinSlots = 4;

    private static readonly long[] NoSlots = [0];

    private volatile long[] _slots = NoSlots;
    private volatile int _version; // Odd during a change.
    private int _count;

    /// <summary>What to pass to <see cref="IsUnchanged"/>. Read it before anything else.</summary>
    public int Version => _version & ~1;

    private long Bytes => _slots == NoSlots ? 0 : (long)_slots.Length * sizeof(long);

    /// <summary>Returns whether no change has been in progress since a version was read.</summary>
    public bool IsUnchanged(int version)
    {
        Volatile.ReadBarrier();
        return _version == version;
    }

    /// <summary>Invalidates what readers find until <see cref="EndChange"/>.</summary>
    public void BeginChange()
    {
        _version++;
        Volatile.WriteBarrier();
    }

    public void EndChange() => _version++;

    /// <summary>Starts to enumerate the addresses that may belong to a hash.</summary>
    public Cursor Probe(int hash) => new(_slots, hash >> ShardBits);

    /// <summary>Loads the first slot that a probe would look at, and returns a meaningless number.</summary>
    public long Touch(int hash) => _slots is var slots ? slots[(hash >> ShardBits) & (slots.Length - 1)] : 0;

    /// <summary>Finds an address that is known to be in the index.</summary>
    public Cursor Locate(int hash, long address)
    {
        for (var probe = Probe(hash); probe.MoveNext();)
        {
            if (probe.Address == address)
            {
                return probe;
            }
        }

        throw new UnreachableException("A cached record is not in the index.");
    }

    /// <summary>Returns false if no address belongs to a hash.</summary>
    public bool MayContain(int hash) => Version is var version && (Probe(hash).MoveNext() || !IsUnchanged(version));

    /// <summary>Makes room for one more address.</summary>
    /// <returns>By how many bytes the index has grown.</returns>
    public long Reserve() => 4L * (_count + 1) > 3L * _slots.Length ? Resize(Math.Max(2 * _slots.Length, MinSlots)) : 0;

    /// <summary>Adds the address of a complete record, after <see cref="Reserve"/>.</summary>
    public void Add(int hash, long address, bool isReferenced)
    {
        Insert(_slots, CreateSlot(hash >> ShardBits, address, isReferenced));
        _count++;
    }

    /// <summary>Replaces an address with that of a complete copy. The old record may then be overwritten.</summary>
    public void Move(in Cursor found, long address, bool isReferenced)
    {
        BeginChange();
        _slots[found.Position] = CreateSlot(GetHash(_slots[found.Position]), address, isReferenced);
        EndChange();
    }

    /// <summary>Removes an address, whose record may then be overwritten.</summary>
    /// <returns>By how many bytes the index has grown, which is zero or less.</returns>
    public long Remove(in Cursor found)
    {
        // Later slots move up to close the gap (D. E. Knuth, TAOCP 3, section 6.4, Algorithm R).
        var slots = _slots;
        var mask = slots.Length - 1;
        var gap = found.Position;
        BeginChange();
        for (var i = (gap + 1) & mask; slots[i] is not 0 and var slot; i = (i + 1) & mask)
        {
            if (((i - GetHash(slot)) & mask) >= ((i - gap) & mask))
            {
                slots[gap] = slot;
                gap = i;
            }
        }

        slots[gap] = 0;
        EndChange();
        _count--;
        try
        {
            return 8L * _count < slots.Length ? Resize(_count == 0 ? 0 : slots.Length / 2) : 0;
        }
        catch (OutOfMemoryException)
        {
            return 0; // The caller has yet to discard the record, and the larger table serves as well.
        }
    }

    /// <summary>Removes all addresses.</summary>
    public void Clear()
    {
        BeginChange();
        (_slots, _count) = (NoSlots, 0);
        EndChange();
    }

    private static int GetHash(long slot) => (int)(slot >>> HashShift);

    private static long CreateSlot(int hash, long address, bool isReferenced) =>
        ((long)hash << HashShift) | (isReferenced ? ReferencedFlag : 0) | ((address / Alignment) + 1);

    private static void Insert(long[] slots, long slot)
    {
        var i = GetHash(slot);
        while (slots[i & (slots.Length - 1)] != 0)
        {
            i++;
        }

        Volatile.Write(ref slots[i & (slots.Length - 1)], slot);
    }

    // Readers go on with the old array, which is right until the next change.
    private long Resize(int length)
    {
        var oldBytes = Bytes;
        var slots = length == 0 ? NoSlots : new long[length];
        foreach (var slot in _slots)
        {
            if (slot != 0)
            {
                Insert(slots, slot);
            }
        }

        _slots = slots;
        return Bytes - oldBytes;
    }

    /// <summary>The result of <see cref="Probe"/>.</summary>
    public struct Cursor(long[] slots, int hash)
    {
        private long _slot;

        public int Position { get; private set; } = hash - 1;

        public readonly long Address => ((_slot & (ReferencedFlag - 1)) - 1) * Alignment;

        /// <summary>The reference bit of the CLOCK algorithm: whether the key was read since the last sweep.</summary>
        public readonly bool IsReferenced => (_slot & ReferencedFlag) != 0;

        public bool MoveNext()
        {
            do
            {
                Position = (Position + 1) & (slots.Length - 1);
                _slot = Volatile.Read(ref slots[Position]);
            }
            while (_slot != 0 && GetHash(_slot) != hash);

            return _slot != 0;
        }

        /// <summary>Sets the reference bit, unless a writer has just changed the slot.</summary>
        public readonly void MarkReferenced()
        {
            if (!IsReferenced)
            {
                Interlocked.CompareExchange(ref slots[Position], _slot | ReferencedFlag, _slot);
            }
        }
    }
}
