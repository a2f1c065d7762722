namespace KvStore.Storage;

/// <summary>
/// Tells any thread whether a key may have changed since a moment: so many keys can be read as of one moment without
/// holding up the loop, which changes them. It is a sequence lock for each of many groups of keys; whoever shares a
/// group with a key that changes reads once more than needed. What many keys have changed at once is kept apart, or it
/// would spoil the groups for everybody.
/// </summary>
internal sealed class KeyChangeTracker
{
    private const int StripeCount = 1 << 18; // 2 MiB.
    private const int MaxBlocks = 32;

    private readonly long[] _changedAt = new long[StripeCount];
    private long _sequence;
    private long _allChangedAt;
    private volatile (long At, int[] Hashes)[] _blocks = []; // The newest entries with many keys.
    private bool _hasCollections;

    /// <summary>
    /// Whether any key may hold a collection. While none does, a write need not look what it replaces.
    /// </summary>
    public bool HasCollections
    {
        get => Volatile.Read(ref _hasCollections);
        private set => Volatile.Write(ref _hasCollections, value);
    }

    /// <summary>The moment after the last change that is complete.</summary>
    public long Sequence => Volatile.Read(ref _sequence);

    /// <summary>By this number a key is known here; few have the same.</summary>
    public static int HashKey(ReadOnlySpan<byte> key) => KeyComparer.Instance.GetHashCode(key) & int.MaxValue;

    /// <summary>Whether no key with a hash has begun to change since a moment. Asked after the key was read.</summary>
    public bool IsUnchanged(int hash, long since)
    {
        Volatile.ReadBarrier(); // What was read was read before.
        var blocks = _blocks;
        for (var i = blocks.Length - 1; i >= 0 && blocks[i].At > since; i--)
        {
            if ((i == 0 && blocks.Length == MaxBlocks) || Array.BinarySearch(blocks[i].Hashes, hash) >= 0)
            {
                return false;
            }
        }

        return Volatile.Read(ref _changedAt[hash % StripeCount]) <= since && Volatile.Read(ref _allChangedAt) <= since;
    }

    /// <summary>
    /// The same for who asks again and again: what is unchanged by now was read now, so a later look is short.
    /// </summary>
    public bool IsUnchanged(int hash, ref long since)
    {
        var now = Sequence;
        var before = Volatile.Read(ref since);
        var isUnchanged = IsUnchanged(hash, before);
        if (isUnchanged && _blocks is [.., var newest] && newest.At > before)
        {
            Volatile.Write(ref since, now);
        }

        return isUnchanged;
    }

    /// <summary>An entry is about to change its keys; the loop's alone.</summary>
    public void BeginChange(Entry entry)
    {
        if (entry.Block is { } block)
        {
            HasCollections = HasCollections || block.Rows.Any(row => row.Type != DataType.String);
            _blocks = [.. _blocks.AsSpan(_blocks.Length == MaxBlocks ? 1 : 0), (_sequence + 1, block.Hashes)];
            return;
        }

        for (var i = 0; i < Math.Max(1, entry.Mutations.Count); i++) // An enumerator costs memory, also for none.
        {
            var write = entry.Mutations.Count == 0 ? entry : entry.Mutations[i];
            ObserveType(write.Type);
            Volatile.Write(ref _changedAt[HashKey(write.Key.Span) % StripeCount], _sequence + 1);
        }
    }

    /// <summary>A row has been found, or is about to come.</summary>
    public void ObserveType(DataType kind) => HasCollections |= kind != DataType.String;

    /// <summary>All keys are about to change.</summary>
    public void BeginChangeAll() => Volatile.Write(ref _allChangedAt, _sequence + 1);

    /// <summary>The change is complete.</summary>
    public void EndChange() => Volatile.Write(ref _sequence, _sequence + 1);
}
