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
    private const int SlotsPerBatch = 32;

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
            meter.Transaction.MoveToWorker();
            return [];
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
        Func<int, bool> isAccepted = IsAccepted;
        SearchRows(changed, query.Filter);

        // With m of n documents to choose from, the graph passes n/m times as many as without a filter.
        var ef = Math.Max(query.EfRuntime, query.Count ?? 0);
        var maxScanned = (long)Math.Sqrt((double)DistancesPerCandidate * ef * slots.KeyCount) + 1;
        var candidates = Math.Min(slots.KeyCount, query.Filter?.Estimate(slots.KeyCount) ?? long.MaxValue);
        if (copy.Graph is { } graph && !query.IsExact && candidates > maxScanned && candidates > graph.UnlinkedCount)
        {
            var unlinked = graph.Unlinked;
            if (SearchGraph(graph, ef, candidates, isAccepted) is { } found)
            {
                found.ForEach(item => _neighbors.Add(slots.GetKey(item.Slot), item.Distance));
                Offer(unlinked, isAccepted);
                return;
            }
        }

        if (candidates * query.Space.DistanceNanoseconds / 1_000 > meter.Transaction.Budget.MaxSteps)
        {
            meter.LeaveSharedThread();
        }

        Span<int> buffer = stackalloc int[SlotsPerBatch];
        if (query.Filter is not null && candidates < slots.KeyCount / 2)
        {
            var keys = query.Filter.Keys.Where(key => changed.Count == 0 || !changed.Contains(key));
            foreach (var batch in keys.Select(VectorSlots.Identify).Chunk(SlotsPerBatch))
            {
                meter.Charge(NanosecondsPerKey * batch.Length);
                Offer(slots.FindAll(batch, buffer), isAccepted: null);
            }

            return;
        }

        foreach (var batch in Enumerable.Range(0, slots.Count).Chunk(SlotsPerBatch))
        {
            Offer(batch, isAccepted);
        }

        void Offer(ReadOnlySpan<int> offered, Func<int, bool>? isAccepted)
        {
            for (var i = 0; i < offered.Length; i++)
            {
                slots.Prefetch(offered, i);
                if (Measure(slots[offered[i]]) is var distance
                    && _neighbors.Wants(distance)
                    && isAccepted?.Invoke(offered[i]) != false)
                {
                    _neighbors.Add(slots.GetKey(offered[i]), distance);
                }
            }
        }

        bool IsAccepted(int slot) => slots.GetKey(slot) is { } key
            && (changed.Count == 0 || !changed.Contains(key))
            && query.Filter?.Contains(key) != false;
    }

    // Returns null if comparing with every candidate would be faster, or if too few of them were reached.
    private List<(double Distance, int Slot)>? SearchGraph(
        VectorGraph graph, int ef, long maxDistances, Func<int, bool> isAccepted)
    {
        // A range has been searched once the results reach beyond it.
        var reach = query.Count is null ? query.Radius * (1 + query.Epsilon) : double.NegativeInfinity;
        while (graph.Search(query.Vector, ef, isAccepted, maxDistances, meter) is { } found && found.Count == ef)
        {
            if (found[^1].Distance > reach)
            {
                return found;
            }

            ef *= 4;
        }

        return null;
    }

    private double Measure(ReadOnlySpan<byte> vector)
    {
        meter.Charge(query.Space.DistanceNanoseconds);
        return query.Space.Distance(query.Vector, vector);
    }
}
