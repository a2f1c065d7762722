using System.Numerics;

namespace KvStore.Storage;

/// <summary>
/// Estimates in a fixed amount of memory how long keys have not been used, for <c>OBJECT IDLETIME</c>. The estimate is
/// a lower bound. Thread-safe.
/// </summary>
/// <remarks>
/// <para>
/// Keys share a million buckets, and a bucket is as recent as the last use of any of its keys. A read must stay cheap,
/// so a use only sets the bucket's bit in a bitmap that fits a processor's cache. Several times a second, the leader
/// turns those bits into times, and a follower sends them to the leader.
/// </para>
/// <para>
/// A leader knows nothing of the uses before its term, on the shard from which a slot has come, or on a follower that
/// it does not hear. In each of these cases, every key counts as used.
/// </para>
/// </remarks>
public sealed class IdleTimes(TimeProvider time)
{
    private const int BucketCount = 1 << 20;
    private const int BitsPerWord = 32;
    private const int WordCount = BucketCount / BitsPerWord;
    private const int MaxReportWords = 4_096; // A report is repeated until it is answered, also over a slow link.
    private const int TicksPerSecond = 10; // A time of 32 bits lasts for 13 years.

    private readonly long _createdAt = time.GetTimestamp();
    private readonly uint[] _used = new uint[WordCount];
    private readonly Lock _gate = new(); // Guards the fields below, and the clearing of bits.
    private uint[]? _usedAtTicks; // By bucket. Null until this node leads.
    private Period? _period; // Null unless this node leads, and sees all uses.
    private int _reportStart; // The word after the last report, so that busy words do not crowd out the others.

    private double NowTicks => time.GetElapsedTime(_createdAt).TotalSeconds * TicksPerSecond;

    /// <summary>On the leader, gives the uses since the last call the current time.</summary>
    /// <param name="term">The term in which this node leads.</param>
    /// <param name="slots">The latest slot map; null without shards.</param>
    /// <param name="seesAllUses">Whether every other member can report. If not, there are no estimates.</param>
    public void Update(long term, SlotMap? slots, bool seesAllUses = true)
    {
        lock (_gate)
        {
            // The time is taken after the bits, and is rounded up, so that no use is later than it.
            var words = TakeWords(start: 0, maxCount: WordCount);
            var nowTicks = (uint)Math.Ceiling(NowTicks);
            if (!seesAllUses)
            {
                _period = null;
            }
            else if (_period?.Covers(term, slots) != true)
            {
                _period = new Period(term, slots?.Ranges ?? [], nowTicks);
            }

            _usedAtTicks ??= new uint[BucketCount];
            foreach (var word in words)
            {
                var firstBucket = GetIndex(word) * BitsPerWord;
                for (var bits = (uint)word; bits != 0; bits &= bits - 1)
                {
                    _usedAtTicks[firstBucket + BitOperations.TrailingZeroCount(bits)] = nowTicks;
                }
            }
        }
    }

    /// <summary>On any other node, removes some of the uses. The node then has no estimates.</summary>
    /// <returns>
    /// A report for <see cref="AddReport"/>, of at most 32 KiB. Each element has the index of a word of the bitmap in
    /// its upper half, and that word in its lower half. Every use is in one of the next nine reports.
    /// </returns>
    public IReadOnlyList<ulong> TakeReport()
    {
        lock (_gate)
        {
            _period = null;
            var words = TakeWords(_reportStart, MaxReportWords);
            _reportStart = words.Count < MaxReportWords ? 0 : (GetIndex(words[^1]) + 1) % WordCount;
            return words;
        }
    }

    /// <summary>Counts the uses in the result of any node's <see cref="TakeReport"/> as uses on this node.</summary>
    public void AddReport(IReadOnlyList<ulong> report)
    {
        for (var i = 0; i < report.Count; i++)
        {
            SetBits(GetIndex(report[i]), (uint)report[i]);
        }
    }

    /// <summary>Records a use of a key.</summary>
    /// <param name="hash">The key's <see cref="KeyComparer.HashLong"/>.</param>
    internal void Record(ulong hash)
    {
        var bucket = GetBucket(hash);
        SetBits(bucket / BitsPerWord, GetBit(bucket));
    }

    /// <summary>Returns for how many seconds a key has at least been idle; 0 unless this node leads.</summary>
    /// <param name="hash">The key's <see cref="KeyComparer.HashLong"/>.</param>
    /// <param name="term">The term of the log's last entry, which <see cref="Update"/> may not have seen yet.</param>
    /// <param name="slots">The slot map under which the key was read.</param>
    internal long GetIdleSeconds(ulong hash, long term, SlotMap? slots)
    {
        var bucket = GetBucket(hash);
        lock (_gate)
        {
            var isUsed = (Volatile.Read(ref _used[bucket / BitsPerWord]) & GetBit(bucket)) != 0;
            if (isUsed || _period?.Covers(term, slots) != true)
            {
                return 0;
            }

            var idleTicks = NowTicks - Math.Max(_usedAtTicks![bucket], _period.StartTicks);
            return (long)Math.Max(0, idleTicks / TicksPerSecond);
        }
    }

    private static int GetBucket(ulong hash) => (int)(hash % BucketCount);

    private static uint GetBit(int bucket) => 1u << (bucket % BitsPerWord);

    private static int GetIndex(ulong word) => (int)((word >> BitsPerWord) % WordCount);

    private void SetBits(int index, uint bits)
    {
        // Storing the same bits would take a hot key's cache line away from the other processors.
        if ((Volatile.Read(ref _used[index]) & bits) != bits)
        {
            Interlocked.Or(ref _used[index], bits);
        }
    }

    private List<ulong> TakeWords(int start, int maxCount)
    {
        var words = new List<ulong>();
        var index = start;
        while (words.Count < maxCount && _used.AsSpan(index).IndexOfAnyExcept(0u) is >= 0 and var offset)
        {
            index += offset;
            words.Add(((ulong)index << BitsPerWord) | Interlocked.Exchange(ref _used[index], 0));
            index++;
        }

        return words;
    }

    /// <summary>The time during which this node has seen all uses of its keys.</summary>
    private sealed record Period(long Term, IReadOnlyList<SlotRange> Ranges, uint StartTicks)
    {
        public bool Covers(long term, SlotMap? slots) => term == Term && Ranges.SequenceEqual(slots?.Ranges ?? []);
    }
}
