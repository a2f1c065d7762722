namespace KvStore.Storage;

/// <summary>
/// Lets any thread check whether a key may have changed since it was read, without blocking the replication loop,
/// which is the only writer. Transactions use it for validation, and <see cref="RowCache"/> for invalidation.
/// </summary>
/// <remarks>
/// The tracker is a striped sequence lock. A reader notes <see cref="Sequence"/>, reads, and then calls
/// <see cref="IsUnchanged(int, long)"/>. Keys that share a stripe cause false conflicts, which only cost a retry.
/// Entries with packed rows are tracked by their key hashes instead, because they would dirty too many stripes.
/// </remarks>
internal sealed class KeyChangeTracker
{
    private const int StripeCount = 1 << 18; // 2 MiB of sequence numbers.
    private const int MaxBlocks = 32;

    private readonly long[] _stripeSequences = new long[StripeCount];
    private long _sequence;
    private long _changeAllSequence;
    private bool _hasCollections;

    // The sorted key hashes of the most recent entries with packed rows, oldest first. Copied on write.
    private volatile (long Sequence, int[] Hashes)[] _blocks = [];

    /// <summary>
    /// Whether any key may hold a collection. While this is false, a write can replace a key without reading it first,
    /// because there are no element rows to delete.
    /// </summary>
    public bool HasCollections
    {
        get => Volatile.Read(ref _hasCollections);
        private set => Volatile.Write(ref _hasCollections, value);
    }

    /// <summary>The sequence number of the last completed change. It is unrelated to log indexes.</summary>
    public long Sequence => Volatile.Read(ref _sequence);

    /// <summary>Computes the non-negative hash by which the tracker identifies a key.</summary>
    public static int HashKey(ReadOnlySpan<byte> key) => KeyComparer.Instance.GetHashCode(key) & int.MaxValue;

    /// <summary>
    /// Returns true if no change to a key with this hash has started after sequence number <paramref name="since"/>.
    /// Call it after reading the key.
    /// </summary>
    public bool IsUnchanged(int hash, long since)
    {
        Volatile.ReadBarrier(); // The caller's read of the key must not be reordered after the checks below.
        var blocks = _blocks;
        for (var i = blocks.Length - 1; i >= 0 && blocks[i].Sequence > since; i--)
        {
            var mayHaveEvictedBlocks = i == 0 && blocks.Length == MaxBlocks;
            if (mayHaveEvictedBlocks || Array.BinarySearch(blocks[i].Hashes, hash) >= 0)
            {
                return false;
            }
        }

        return Volatile.Read(ref _stripeSequences[hash % StripeCount]) <= since
            && Volatile.Read(ref _changeAllSequence) <= since;
    }

    /// <summary>
    /// Checks a key like <see cref="IsUnchanged(int, long)"/> and, if it is unchanged, advances
    /// <paramref name="since"/> so that repeated checks do not search the same blocks again.
    /// </summary>
    public bool IsUnchanged(int hash, ref long since)
    {
        var current = Sequence;
        var previous = Volatile.Read(ref since);
        var isUnchanged = IsUnchanged(hash, previous);
        if (isUnchanged && _blocks is [.., var latest] && latest.Sequence > previous)
        {
            Volatile.Write(ref since, current);
        }

        return isUnchanged;
    }

    /// <summary>Marks an entry's keys as changing. The replication loop then calls <see cref="EndChange"/>.</summary>
    public void BeginChange(Entry entry)
    {
        if (entry.Block is { } block)
        {
            HasCollections = HasCollections || block.Rows.Any(row => row.Type != DataType.String);
            var evictedCount = _blocks.Length == MaxBlocks ? 1 : 0;
            _blocks = [.. _blocks.AsSpan(evictedCount), (_sequence + 1, block.Hashes)];
            return;
        }

        // An indexed loop avoids the enumerator that Entry.Writes would allocate for every entry.
        for (var i = 0; i < Math.Max(1, entry.Mutations.Count); i++)
        {
            var write = entry.Mutations.Count == 0 ? entry : entry.Mutations[i];
            ObserveType(write.Type);
            Volatile.Write(ref _stripeSequences[HashKey(write.Key.Span) % StripeCount], _sequence + 1);
        }
    }

    /// <summary>Marks every key as changing, for a log truncation or a snapshot installation.</summary>
    public void BeginChangeAll() => Volatile.Write(ref _changeAllSequence, _sequence + 1);

    /// <summary>Completes the change in progress and advances <see cref="Sequence"/>.</summary>
    public void EndChange() => Volatile.Write(ref _sequence, _sequence + 1);

    /// <summary>Updates <see cref="HasCollections"/> for a row that exists or is about to be written.</summary>
    public void ObserveType(DataType type) => HasCollections |= type != DataType.String;
}
