namespace KvStore.Search;

/// <summary>
/// Answers one <see cref="VectorQuery"/>: from the graph where that is cheaper than comparing with every candidate,
/// and from the rows where the node has no copy.
/// </summary>
internal sealed class VectorSearch(VectorQuery query, IndexRows rows, Meter meter)
{
    // Below these, reading the rows is about as fast as a copy would be.
    private const int MinCopiedBytes = 64 << 10;
    private const int MinCopiedCandidates = 32;

    // About how many distances a search of the graph takes for each candidate that it keeps.
    private const int DistancesPerCandidate = 10;
    private const int NanosecondsPerKey = 150;
    private const int PrefetchedVectors = 16;

    // Searching more takes so long that it belongs on the thread pool, which has all cores and holds up no connection.
    private const int MaxInlineBytes = 2 << 20;

    private readonly byte[] _head = [(byte)query.Field.Number];
    private readonly Neighbors _neighbors = new(query, meter);

    /// <summary>Returns the documents, nearest first.</summary>
    public List<Neighbors.Neighbor> Run(VectorCopies copies, StoredIndex index)
    {
        if (query.Count == 0)
        {
            return [];
        }

        var isNarrow = query.Filter?.Estimate(MinCopiedCandidates) < MinCopiedCandidates;
        using var copy = isNarrow ? null
            : copies.Find(index, query.Field) ?? (IsWorthCopying() ? copies.FindOrCreate(index, query.Field) : null);
        if (copy?.Bytes > MaxInlineBytes && meter.Transaction.Budget.IsCacheOnly)
        {
            throw new ExecutionInterruptedException(Interruption.NeedsDisk);
        }

        if (copy?.TrySearch(rows, meter, changed => SearchCopy(copy, changed)) != true)
        {
            SearchRows();
        }

        return _neighbors.ToList();
    }

    private bool IsWorthCopying()
    {
        var minCount = 1 + (MinCopiedBytes / query.Space.VectorBytes);
        return rows[IndexTree.Vectors].Count(KeyRange.WithPrefix(_head), minCount) == minCount;
    }

    private void SearchRows()
    {
        if (query.Filter is not null)
        {
            SearchRows(query.Filter.Keys, filter: null);
            return;
        }

        foreach (var row in rows[IndexTree.Vectors].Scan(KeyRange.WithPrefix(_head)))
        {
            _neighbors.Add(row.Key[_head.Length..], Measure(row.Value.Span));
        }
    }

    // Only a key with a vector is sure to be in the index, as the filter needs it to be.
    private void SearchRows(IEnumerable<ReadOnlyMemory<byte>> keys, IKeyFilter? filter)
    {
        var finder = new RowFinder(meter.Transaction, rows[IndexTree.Vectors]);
        foreach (var key in keys)
        {
            if (finder.Find(_head, key.Span) is { } vector && filter?.Contains(key) != false)
            {
                _neighbors.Add(key, Measure(vector.Span));
            }
        }
    }

    private void SearchCopy(VectorCopy copy, HashSet<ReadOnlyMemory<byte>> changed)
    {
        var slots = copy.Slots;
        SearchRows(changed, query.Filter);

        // With m of n documents to choose from, the graph passes n/m times as many as without a filter.
        var ef = Math.Max(query.EfRuntime, query.Count ?? 0);
        var maxScanned = (long)Math.Sqrt((double)DistancesPerCandidate * ef * slots.KeyCount) + 1;
        var candidates = Math.Min(slots.KeyCount, query.Filter?.Estimate(slots.KeyCount) ?? long.MaxValue);
        if (copy.Graph is { } graph && !query.IsExact && candidates > maxScanned && candidates > graph.UnlinkedCount)
        {
            var unlinked = graph.Unlinked;
            if (TrySearchGraph(graph, slots, ef, candidates, IsAccepted))
            {
                foreach (var slot in unlinked)
                {
                    Offer(slot);
                }

                return;
            }
        }

        if (candidates * query.Space.DistanceNanoseconds / 1_000 > meter.Transaction.Budget.MaxSteps)
        {
            meter.LeaveSharedThread();
        }

        if (query.Filter is not null && candidates < slots.KeyCount / 2)
        {
            SearchSlots(slots, query.Filter.Keys.Where(key => changed.Count == 0 || !changed.Contains(key)));
            return;
        }

        for (var slot = 0; slot < slots.Count; slot++)
        {
            Offer(slot);
        }

        void Offer(int slot)
        {
            if (Measure(slots[slot]) is var distance && _neighbors.Wants(distance) && IsAccepted(slot))
            {
                _neighbors.Add(slots.GetKey(slot), distance);
            }
        }

        bool IsAccepted(int slot) => slots.GetKey(slot) is { } key
            && (changed.Count == 0 || !changed.Contains(key))
            && query.Filter?.Contains(key) != false;
    }

    private void SearchSlots(VectorSlots slots, IEnumerable<ReadOnlyMemory<byte>> keys)
    {
        foreach (var batch in keys.Select(key => slots.Find(key) ?? -1).Chunk(PrefetchedVectors))
        {
            meter.Charge(NanosecondsPerKey * batch.Length);
            var found = Array.FindAll(batch, slot => slot >= 0);
            Array.ForEach(found, slots.Prefetch);
            foreach (var slot in found)
            {
                if (Measure(slots[slot]) is var distance && _neighbors.Wants(distance))
                {
                    _neighbors.Add(slots.GetKey(slot), distance);
                }
            }
        }
    }

    // Returns false if comparing with every candidate would be faster, or if too few of them were reached.
    private bool TrySearchGraph(
        VectorGraph graph, VectorSlots slots, int ef, long maxDistances, Func<int, bool> isAccepted)
    {
        // A range has been searched once the results reach beyond it.
        var reach = query.Count is null ? query.Radius * (1 + query.Epsilon) : double.NegativeInfinity;
        for (; graph.Search(query.Vector, ef, isAccepted, maxDistances, meter) is { } found; ef *= 4)
        {
            if (found.Count < ef)
            {
                return false;
            }

            if (found[^1].Distance > reach)
            {
                found.ForEach(item => _neighbors.Add(slots.GetKey(item.Slot), item.Distance));
                return true;
            }
        }

        return false;
    }

    private double Measure(ReadOnlySpan<byte> vector)
    {
        meter.Charge(query.Space.DistanceNanoseconds);
        return query.Space.Distance(query.Vector, vector);
    }
}
