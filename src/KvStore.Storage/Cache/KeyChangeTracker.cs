using System.Numerics;

namespace KvStore.Storage;

/// <summary>
/// Lets any thread check whether a key or a collection may have changed since it was read, without blocking the
/// replication loop, which is the only writer.
/// </summary>
/// <remarks>
/// The tracker is a striped sequence lock. A reader notes <see cref="Sequence"/>, reads, and then calls
/// <see cref="IsUnchanged"/>. Keys that share a stripe cause false conflicts, which only cost a retry.
/// </remarks>
/// <param name="cacheBytes">The size of the store's cache, in proportion to which the tracker takes memory.</param>
internal sealed class KeyChangeTracker(long cacheBytes)
{
    /// <summary>The hash that stands for the <see cref="KeySummary"/> of every key.</summary>
    public const int KeyspaceHash = 0;

    private const int CacheBytesPerStripe = 64;
    private const int MinStripes = 1 << 9;
    private const int MaxStripes = 1 << 18; // 2 MiB for each array, from a cache of 8 MiB on.

    private readonly long[] _stripeSequences = CreateStripes(cacheBytes);
    private readonly long[] _creationIndexes = CreateStripes(cacheBytes); // Of the last entry that may have made a key.

    private long _sequence;
    private long _changeAllSequence;
    private long _changeReservedSequence;
    private long _flushSequence;
    private long _appendSequence;

    /// <summary>The sequence number of the last completed change. It is unrelated to log indexes.</summary>
    public long Sequence => Volatile.Read(ref _sequence);

    /// <summary>Returns the hash that tracks only the removals from a reserved collection in the log tail.</summary>
    public static int HashRemoval(int hash) => ~hash & int.MaxValue;

    /// <summary>
    /// Returns true if no change to a key with this hash has started after sequence number <paramref name="since"/>.
    /// Call it after reading the key. The deletion of all keys does not count; see <see cref="HasFlushed"/>.
    /// </summary>
    public bool IsUnchanged(int hash, long since)
    {
        Volatile.ReadBarrier(); // The caller's read of the key must not be reordered after the checks below.
        return Volatile.Read(ref GetStripe(_stripeSequences, hash)) <= since
            && Volatile.Read(ref _changeAllSequence) <= since;
    }

    /// <summary>Like <see cref="IsUnchanged"/>, for a reserved collection, whose changes are always tracked.</summary>
    public bool IsReservedUnchanged(int hash, long since)
    {
        Volatile.ReadBarrier();
        return Volatile.Read(ref GetStripe(_stripeSequences, hash)) <= since
            && Volatile.Read(ref _changeReservedSequence) <= since;
    }

    /// <summary>Returns whether an entry after a log index may have created a key with this hash.</summary>
    /// <param name="since">The sequence number at which that index was read.</param>
    public bool WasCreated(int hash, long afterIndex, long since)
    {
        Volatile.ReadBarrier();
        return Volatile.Read(ref GetStripe(_creationIndexes, hash)) > afterIndex || HasChangedAll(since);
    }

    /// <summary>Returns whether <see cref="BeginChangeAll"/> has been called after a sequence number.</summary>
    public bool HasChangedAll(long since)
    {
        Volatile.ReadBarrier();
        return Volatile.Read(ref _changeAllSequence) > since;
    }

    /// <summary>Records that the newest entry may create a key.</summary>
    public void OnCreated(int hash, long index) => Volatile.Write(ref GetStripe(_creationIndexes, hash), index);

    /// <summary>Forgets the entries after an index, because the log no longer has them.</summary>
    public void ForgetCreationsAfter(long index)
    {
        foreach (ref var created in _creationIndexes.AsSpan())
        {
            created = Math.Min(created, index);
        }
    }

    /// <summary>Returns whether a deletion of all keys has started after a sequence number.</summary>
    public bool HasFlushed(long since) => Volatile.Read(ref _flushSequence) > since;

    /// <summary>Returns whether any change to the rows of the log tail has started after a sequence number.</summary>
    public bool HasAppendedWrite(long since)
    {
        Volatile.ReadBarrier();
        return Volatile.Read(ref _appendSequence) > since || HasChangedAll(since);
    }

    /// <summary>Marks the log tail as changing.</summary>
    public void BeginAppend() => Volatile.Write(ref _appendSequence, _sequence + 1);

    /// <summary>Marks a key as changing. The caller changes it and then calls <see cref="EndChange"/>.</summary>
    public void BeginChange(int hash) => Volatile.Write(ref GetStripe(_stripeSequences, hash), _sequence + 1);

    /// <summary>Marks all keys as being deleted.</summary>
    public void BeginFlush() => Volatile.Write(ref _flushSequence, _sequence + 1);

    /// <summary>Marks everything as changing, because the cache is being replaced.</summary>
    /// <param name="includesReserved">False if the reserved collections stay as they are.</param>
    public void BeginChangeAll(bool includesReserved)
    {
        Volatile.Write(ref _changeAllSequence, _sequence + 1);
        Volatile.Write(ref _changeReservedSequence, includesReserved ? _sequence + 1 : _changeReservedSequence);
    }

    /// <summary>Completes the change in progress and advances <see cref="Sequence"/>.</summary>
    public void EndChange() => Volatile.Write(ref _sequence, _sequence + 1);

    private static long[] CreateStripes(long cacheBytes) => new long[
        BitOperations.RoundUpToPowerOf2((uint)Math.Clamp(cacheBytes / CacheBytesPerStripe, MinStripes, MaxStripes))];

    private static ref long GetStripe(long[] stripes, int hash) => ref stripes[hash & (stripes.Length - 1)];
}
