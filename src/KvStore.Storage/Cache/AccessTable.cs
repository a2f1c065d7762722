using System.Numerics;

namespace KvStore.Storage;

/// <summary>
/// Remembers in a fixed amount of memory when and how often keys were used, so that a read need not write. It exists
/// only on the leader. Thread-safe without locks: of two simultaneous updates one may be lost.
/// </summary>
/// <remarks>
/// A key has one of the eight slots of a bucket, which is as large as a processor's cache line. A new key replaces the
/// least valuable one there. A slot holds a part of the key's hash, so one in 2,000 other keys passes for a known one.
/// The clock for recency is the log index, which makes a read comparable with the write of any row.
/// </remarks>
internal sealed class AccessTable
{
    private const int CacheDivisor = 16;
    private const long MaxBytes = 256 << 20;
    private const int SlotsPerBucket = 8;

    private readonly ulong[] _slots;

    /// <param name="cacheBytes">The node's cache, of which the table takes up to a sixteenth.</param>
    public AccessTable(long cacheBytes)
    {
        var slotCount = Math.Clamp(cacheBytes / CacheDivisor, SlotsPerBucket * sizeof(ulong), MaxBytes) / sizeof(ulong);
        _slots = new ulong[1 << BitOperations.Log2((ulong)slotCount)];
    }

    public long Bytes => (long)_slots.Length * sizeof(ulong);

    /// <summary>Records a use of a key.</summary>
    /// <param name="hash">The key's <see cref="KeyComparer.HashLong"/>.</param>
    /// <param name="index">The last index of the log.</param>
    /// <param name="keepsFrequent">Whether a full bucket forgets its rarest key rather than its oldest.</param>
    public void Record(ulong hash, long index, long nowMs, bool keepsFrequent)
    {
        var bucket = GetBucket(hash);
        var position = IndexOf(bucket, hash);
        var count = position < 0 ? 0 : new Slot(bucket[position]).GetCount(nowMs);
        if (position < 0)
        {
            position = FindLeastValuable(bucket, index, nowMs, keepsFrequent);
        }

        // Storing the same bits would take a hot key's cache line away from the other processors.
        var bits = Slot.Create(hash, count + 1, nowMs, index).Bits;
        if (bucket[position] != bits)
        {
            bucket[position] = bits;
        }
    }

    /// <summary>Returns what is known of a key's uses, or null if nothing is.</summary>
    public Slot? Find(ulong hash)
    {
        var bucket = GetBucket(hash);
        return IndexOf(bucket, hash) is >= 0 and var position ? new Slot(bucket[position]) : null;
    }

    private static int IndexOf(ReadOnlySpan<ulong> bucket, ulong hash)
    {
        for (var i = 0; i < bucket.Length; i++)
        {
            if (new Slot(bucket[i]).IsFor(hash))
            {
                return i;
            }
        }

        return -1;
    }

    private static int FindLeastValuable(ReadOnlySpan<ulong> bucket, long index, long nowMs, bool keepsFrequent)
    {
        var (position, lowestValue) = (0, long.MaxValue);
        for (var i = 0; i < bucket.Length && lowestValue > long.MinValue; i++)
        {
            var slot = new Slot(bucket[i]);
            var frequency = keepsFrequent ? (long)slot.GetCount(nowMs) << 32 : 0;
            var value = slot.Bits == 0 ? long.MinValue : frequency - slot.GetAge(index);
            if (value < lowestValue)
            {
                (position, lowestValue) = (i, value);
            }
        }

        return position;
    }

    private Span<ulong> GetBucket(ulong hash) =>
        _slots.AsSpan((int)hash & (_slots.Length - SlotsPerBucket), SlotsPerBucket);

    /// <summary>
    /// From the highest bit: 14 of the hash, 8 for the count, and 10 for the minute and 32 for the log index of the
    /// last use. The last two wrap around. An empty slot is 0.
    /// </summary>
    public readonly record struct Slot(ulong Bits)
    {
        /// <summary>The count at which a key stops gaining.</summary>
        public const int MaxCount = byte.MaxValue;

        private const int HashShift = 50;
        private const int CountShift = 42;
        private const int MinuteShift = 32;
        private const long MinuteMask = (1 << (CountShift - MinuteShift)) - 1;
        private const long MsPerMinute = 60_000;

        // Another thread's index or time can be a little ahead, which must not look like a full turn.
        private const long MaxIndexLead = 1 << 24;

        public static Slot Create(ulong hash, int count, long nowMs, long index) => new(
            (hash >> HashShift << HashShift)
            | ((ulong)Math.Min(count, MaxCount) << CountShift)
            | ((ulong)(nowMs / MsPerMinute & MinuteMask) << MinuteShift)
            | (uint)index);

        public bool IsFor(ulong hash) => (Bits ^ hash) >> HashShift == 0 && Bits != 0;

        /// <summary>Returns the number of uses, halved for each minute that has begun since the last.</summary>
        public int GetCount(long nowMs)
        {
            var minutes = ((nowMs / MsPerMinute) - (long)(Bits >> MinuteShift)) & MinuteMask;
            return (byte)(Bits >> CountShift) >> (int)(minutes == MinuteMask ? 0 : Math.Min(minutes, 8));
        }

        /// <summary>Returns how many entries a log has gained since the last use.</summary>
        public long GetAge(long index) => Math.Max(0, (uint)(index + MaxIndexLead - (uint)Bits) - MaxIndexLead);
    }
}
