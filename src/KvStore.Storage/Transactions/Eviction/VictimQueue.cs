namespace KvStore.Storage;

/// <summary>
/// Chooses the keys that one <see cref="EvictionGroup"/> gives up, and deletes them. One thread at a time may use it.
/// </summary>
/// <remarks>
/// <para>
/// <see cref="Fill"/> reads a window of keys at each database's <see cref="ClockHand"/>, and gives each a score. The
/// victims are those whose score is in the top fifth, not of the window but of a sample of the whole group. Keys that
/// are used alike often have names that sort together, and a window of hot keys must lose none.
/// </para>
/// <para>
/// <see cref="Evict"/> deletes the first victims, and spares any that has been written or read since. Nothing here
/// affects what is correct: the transaction is validated like any other, and deletes only what the policy allows.
/// </para>
/// </remarks>
public sealed class VictimQueue(EvictionGroup group)
{
    // A larger window spreads the cost of pinning the log tail, but makes a writer wait longer for the first victim.
    private const int WindowKeys = 16_384;
    private const int TtlWindowKeys = 512;
    private const int WindowBytes = 8 << 20;

    private const int SampleCount = 512;

    // A lower share makes better choices, but reads more keys for each. That takes too long while writers wait, and
    // with large data, where a key costs a disk read.
    private const int VictimDivisor = 5;
    private const int FastVictimDivisor = 2;

    // While writers wait, at least this fraction of each window is evicted, which bounds their wait.
    private const int UrgentVictimDivisor = 32;

    // Under LRU, a key that is not known to have been read counts as this many times as old. As in segmented LRU
    // (Karedla, Love and Wherry, 1994), keys that are used once then displace fewer of the others.
    private const int UnreadAgeFactor = 2;

    private const int AgeBits = 48;

    // These limit the log entry, which delays every write behind it, and fit the budget of a shared thread.
    private const int MaxStepsPerEntry = 2_500;
    private const int MinStepsPerEntry = 250;
    private const int MaxBytesPerEntry = 512 << 10;

    private readonly Dictionary<int, ClockHand> _hands = [];
    private readonly List<Candidate> _sample = [];
    private readonly Random _random = new(0); // The simulation needs reproducible choices.
    private List<Victim> _victims = [];
    private int _head;
    private int _headAfterEviction;
    private int _stepsPerEntry = MaxStepsPerEntry;
    private long _visitedCount;

    /// <summary>Whether <see cref="Fill"/> must come before the next <see cref="Evict"/>.</summary>
    public bool IsEmpty => _head == _victims.Count;

    /// <summary>The size of the keys that the last run of <see cref="Evict"/> has deleted.</summary>
    public long EvictedBytes { get; private set; }

    /// <summary>The number of those keys.</summary>
    public int EvictedCount { get; private set; }

    /// <summary>Replaces the victims with those of the next window, which may have none. It reads the disk.</summary>
    /// <param name="logTail">A pinned state of <see cref="StateMachine.LogTail"/>.</param>
    /// <param name="isUrgent">Whether writers are waiting, so that poor victims are better than none.</param>
    public void Fill(PinnedState logTail, long nowMs, bool isUrgent)
    {
        var namespaces = group.Databases.Select(logTail.Catalog.GetNamespace)
            .ToDictionary(ns => ns, ns => group.Policy.CountCandidates(logTail.Keyspace.Counts[ns]));
        var candidateCount = namespaces.Values.Sum();
        var scorer = new Scorer(group.Policy, logTail.Source.Accesses, logTail.Keyspace.Position.Index, nowMs);
        var window = ReadWindow(logTail, nowMs, namespaces, candidateCount).ConvertAll(CreateVictim);
        (_victims, _head) = ([], 0);
        if (window is [])
        {
            return;
        }

        // The expiry index is in order already, but only within a database.
        var divisor = group.Policy == EvictionPolicy.VolatileTtl ? namespaces.Count(pair => pair.Value > 0)
            : isUrgent || logTail.HasLargeData ? FastVictimDivisor
            : VictimDivisor;
        var isOwnSample = window.Count >= candidateCount || _sample.Count < SampleCount / 2 || !scorer.NeedsSample;
        long[] scores = [.. window.Select(static key => key.Score)];
        var threshold = FindThreshold(isOwnSample ? scores : [.. _sample.Select(scorer.GetScore)], divisor);
        if (isUrgent)
        {
            threshold = Math.Min(threshold, FindThreshold(scores, UrgentVictimDivisor));
        }

        var survivors = window.FindAll(key => key.Score < threshold);
        _victims = [.. window.Where(key => key.Score >= threshold).OrderByDescending(static key => key.Score)];
        UpdateSample(survivors, window.Count, candidateCount);

        Victim CreateVictim(KeyHeader header)
        {
            var hash = KeyComparer.HashLong(StoredKey.GetNamespace(header.Key.Span), StoredKey.Decode(header.Key).Span);
            var candidate = new Candidate(hash, header.Index, header.ExpiresAtMs);
            var hasExpired = header.ExpiresAtMs > 0 && header.ExpiresAtMs <= nowMs;
            var score = hasExpired || (group.MaxBytes > 0 && header.SizeBytes > group.MaxBytes) ? long.MaxValue
                : group.Policy is EvictionPolicy.AllKeysRandom or EvictionPolicy.VolatileRandom ? _random.Next()
                : scorer.GetScore(candidate);
            return new Victim(header.Key, candidate, logTail.Source.Accesses?.Find(hash), score);
        }
    }

    /// <summary>Deletes the first victims. It may run again. <see cref="OnEvicted"/> follows the last run.</summary>
    /// <param name="wanted">The size and the number of keys after both of which to stop.</param>
    /// <param name="hasConflicted">
    /// Whether an earlier run has failed validation. This one is then on the replication loop, where a busy key cannot
    /// make it fail again. It takes only a few keys, because the loop must not wait, and the next takes fewer too.
    /// </param>
    public void Evict(Transaction txn, (long Bytes, long Keys) wanted, bool hasConflicted)
    {
        (EvictedBytes, EvictedCount, _headAfterEviction) = (0, 0, _head);
        if (hasConflicted)
        {
            _stepsPerEntry = Math.Max(MinStepsPerEntry, _stepsPerEntry / 2);
        }

        if (!txn.Source.GetEviction(txn.Catalog).Groups.Contains(group))
        {
            return;
        }

        while (_headAfterEviction < _victims.Count
            && (EvictedBytes < wanted.Bytes || EvictedCount < wanted.Keys)
            && txn.Budget.Steps < (hasConflicted ? MinStepsPerEntry : _stepsPerEntry)
            && txn.Budget.WrittenBytes < MaxBytesPerEntry)
        {
            var bytes = TryEvict(txn, _victims[_headAfterEviction++]);
            EvictedBytes += bytes;
            EvictedCount += bytes > 0 ? 1 : 0;
            txn.Clock.NextExpiryMs = long.MaxValue; // A victim goes whether or not it expires meanwhile.
        }
    }

    /// <summary>Removes the victims that the last run of <see cref="Evict"/> has deleted or spared.</summary>
    public void OnEvicted()
    {
        // A new key can expire before all those in the queue, whereas it is never older than they are.
        _head = group.Policy == EvictionPolicy.VolatileTtl ? _victims.Count : _headAfterEviction;
        _stepsPerEntry = Math.Min(MaxStepsPerEntry, _stepsPerEntry + (EvictedCount > 0 ? _stepsPerEntry / 4 : 0));
    }

    // Returns the lowest score in the top fraction. LINQ selects it without sorting the others.
    private static long FindThreshold(long[] scores, int divisor) =>
        scores.OrderDescending().ElementAt((scores.Length - 1) / divisor);

    // Returns the size of the key, or 0 if it is spared.
    private long TryEvict(Transaction txn, in Victim victim)
    {
        if (txn.Catalog.Resolve(victim.Key) is not var (database, key)
            || !group.Databases.Contains(database)
            || !txn.Owns(key.Span)
            || txn.Source.Accesses?.Find(victim.Candidate.Hash) != victim.Access)
        {
            return 0;
        }

        // The index alone does not identify a row after the log has been truncated.
        txn.Select(database);
        var row = txn.ReadRow(key.Span);
        if (row.Value is null
            || row.Position.Index != victim.Candidate.Index
            || row.ExpiresAtMs != victim.Candidate.ExpiresAtMs)
        {
            return 0;
        }

        txn.Evict(key, row);
        txn.UpdateIndexes(); // Their rows count toward the limits of the entry.
        return KeySize.Of(victim.Key.Length, row) + KeySize.OverheadBytes;
    }

    // Each database's part of the window is in proportion to its candidates.
    private List<KeyHeader> ReadWindow(
        PinnedState logTail, long nowMs, Dictionary<int, long> namespaces, long candidateCount)
    {
        foreach (var ns in _hands.Keys.Except(namespaces.Keys).ToList())
        {
            _hands.Remove(ns);
        }

        var txn = new Transaction(logTail.Source);
        txn.BeginAt(nowMs * 1_000, logTail);
        var windowKeys = group.Policy == EvictionPolicy.VolatileTtl ? TtlWindowKeys : WindowKeys;
        var window = new List<KeyHeader>();
        foreach (var (ns, count) in namespaces.Where(static pair => pair.Value > 0))
        {
            var hand = _hands[ns] = _hands.GetValueOrDefault(ns) ?? new ClockHand(ns);
            var share = (double)count / candidateCount;
            var (maxKeys, maxBytes) = (1 + (int)(share * windowKeys), 1 + (long)(share * WindowBytes));
            window.AddRange(hand.ReadWindow(txn, group.Policy, maxKeys, maxBytes));
        }

        return window;
    }

    // Reservoir sampling (Vitter, 1985), in which a key is forgotten after one turn of the hands on average.
    private void UpdateSample(List<Victim> survivors, int visitedCount, long candidateCount)
    {
        var kept = _sample.Select(static key => key.Hash).ToHashSet();
        kept.ExceptWith(_victims.Select(static victim => victim.Candidate.Hash));
        _sample.RemoveAll(key => !kept.Contains(key.Hash));
        _visitedCount += visitedCount;
        var population = Math.Max(SampleCount, Math.Min(_visitedCount, candidateCount));
        var addedCount = survivors is [] ? 0 : (double)SampleCount * visitedCount / population;
        for (; _random.NextDouble() < addedCount; addedCount--)
        {
            var candidate = survivors[_random.Next(survivors.Count)].Candidate;
            if (_sample.Count < SampleCount)
            {
                _sample.Add(candidate);
            }
            else
            {
                _sample[_random.Next(SampleCount)] = candidate;
            }
        }
    }

    /// <param name="Hash">The key's <see cref="KeyComparer.HashLong"/>.</param>
    /// <param name="Index">The log index of its last write.</param>
    private readonly record struct Candidate(ulong Hash, long Index, long ExpiresAtMs);

    /// <param name="Key">The <see cref="StoredKey"/>.</param>
    /// <param name="Access">What the <see cref="AccessTable"/> had for the key when it was scored.</param>
    private readonly record struct Victim(
        ReadOnlyMemory<byte> Key, Candidate Candidate, AccessTable.Slot? Access, long Score);

    /// <summary>Ranks keys at one moment. The key with the highest score goes first.</summary>
    /// <param name="LastIndex">The last index of the log.</param>
    private readonly record struct Scorer(EvictionPolicy Policy, AccessTable? Accesses, long LastIndex, long NowMs)
    {
        /// <summary>Whether the scores of a window can differ from those of the whole group.</summary>
        public bool NeedsSample =>
            Policy.TracksAccesses || Policy is EvictionPolicy.AllKeysLrm or EvictionPolicy.VolatileLrm;

        public long GetScore(Candidate key)
        {
            var writeAge = Math.Max(0, LastIndex - key.Index);
            if (!Policy.TracksAccesses)
            {
                return Policy == EvictionPolicy.VolatileTtl ? -key.ExpiresAtMs : writeAge;
            }

            var access = Accesses?.Find(key.Hash);
            var age = Math.Min(writeAge, access?.GetAge(LastIndex) ?? long.MaxValue);
            if (Policy.IsLfu)
            {
                var count = Math.Max(1, access?.GetCount(NowMs) ?? 0); // A key has at least been written.
                return ((long)(AccessTable.Slot.MaxCount - count) << AgeBits) + age;
            }

            return access is null ? UnreadAgeFactor * (age + 1) : age;
        }
    }
}
