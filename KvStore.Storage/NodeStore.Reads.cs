namespace KvStore.Storage;

/// <content>
/// The read path. A lookup checks the unapplied entries, then the row cache, then the engine. An entry is written to
/// the engine before it leaves the unapplied entries, so a concurrent apply cannot hide a row from a reader.
/// </content>
internal sealed partial class NodeStore
{
    /// <summary>The keyspace including all entries that have been made visible. Thread-safe.</summary>
    public IKeySource Visible { get; }

    /// <summary>The keyspace including every entry in the log, whether visible or not. Thread-safe.</summary>
    public IKeySource LogTail { get; }

    /// <summary>Opens a point-in-time view of the visible keyspace. Call it on the replication loop.</summary>
    /// <param name="visibleIndex">The index up to which every entry is visible.</param>
    /// <param name="prefixOnly">Whether to exclude visible entries after <paramref name="visibleIndex"/>.</param>
    /// <param name="nowMs">The cluster time against which the view evaluates TTLs.</param>
    public StateView OpenView(long visibleIndex, bool prefixOnly, long nowMs)
    {
        var state = _engine.OpenView(_generation.Family);
        var entries = _generation.Unapplied.Copy(includeHidden: false)
            .Where(entry => !prefixOnly || entry.Index <= visibleIndex);
        return new StateView(state, entries) { Index = visibleIndex, Terms = Terms, NowMs = nowMs };
    }

    /// <summary>Opens a point-in-time view of the state machine alone, including expired rows.</summary>
    public StateView OpenAppliedView() => new(_engine.OpenView(_generation.Family), []) { Index = AppliedIndex };

    /// <summary>
    /// The three layers that a read goes through. Installing a snapshot replaces all of them with one reference swap.
    /// </summary>
    /// <param name="Family">The column family that holds the state machine.</param>
    private sealed record Generation(UnappliedEntries Unapplied, ColumnFamily Family, RowCache Cache);

    private sealed class KeySource(NodeStore store, bool includeHidden) : IKeySource
    {
        public KeyChangeTracker Changes => store.Changes;

        public int Format => store.HardState.Format;

        public ReadResult Read(ReadOnlySpan<byte> key, bool cacheOnly)
        {
            var generation = store._generation;
            var sequence = Changes.Sequence;
            ReadResult result;
            if (generation.Unapplied.Find(key, includeHidden) is { } write)
            {
                result = ReadResult.FromWrite(write);
            }
            else if (!generation.Cache.TryRead(key, out result))
            {
                result = ReadFromEngine(generation, key, cacheOnly, sequence);
            }

            // Retry if a snapshot was installed during the read, because the old column family is then being cleared.
            return generation == store._generation ? result : Read(key, cacheOnly);
        }

        public List<StateRow> Scan(in RowRange range, bool cacheOnly)
        {
            var generation = store._generation;
            var bounds = range; // A lambda cannot capture an in parameter.
            var unapplied = generation.Unapplied.Scan(range, includeHidden);
            using var state = store._engine.OpenView(generation.Family, fillCache: true, cacheOnly);
            var applied = (range.IsReverse ? state.RowsBefore(range.End) : state.Rows(range.Start))
                .TakeWhile(row => bounds.Contains(row.Key))
                .Select(row => StateRow.Decode(row.Key, row.Value));
            var rows = StateRow.Merge(unapplied, applied, range.IsReverse)
                .Where(row => !row.IsDeleted)
                .Take(range.Limit)
                .ToList();
            return generation == store._generation ? rows : Scan(range, cacheOnly);
        }

        public IEnumerable<StateRow> ScanKeys(ReadOnlyMemory<byte> from, bool cacheOnly)
        {
            var generation = store._generation;
            var unapplied = generation.Unapplied.ScanKeys(from, includeHidden);
            using var state = store._engine.OpenView(generation.Family, fillCache: false, cacheOnly);
            var applied = state.Rows(StateRow.GetSeekKey(from), maxValueBytes: StateRow.HeaderBytes)
                .TakeWhile(row => !ElementRow.IsElementKey(row.Key))
                .Select(row => StateRow.Decode(row.Key, row.Value));
            foreach (var row in StateRow.Merge(unapplied, applied).Where(row => !row.IsDeleted))
            {
                yield return row;
            }
        }

        public void GenerateId(Span<byte> id) => store._random.NextBytes(id);

        private ReadResult ReadFromEngine(Generation generation, ReadOnlySpan<byte> key, bool cacheOnly, long sequence)
        {
            byte[]? stored;
            if (!cacheOnly)
            {
                stored = store._engine.Get(generation.Family, key);
            }
            else if (!store._engine.TryGet(generation.Family, key, out stored))
            {
                return ReadResult.NotCached;
            }

            // An empty row belongs to the expiry index. A lookup of a key that starts with U+0000 can hit one.
            if (stored is not { Length: > 0 })
            {
                // The applied index is read after the row, so that it covers the entry that deleted the key.
                return new ReadResult(null, store.Terms.PositionAt(generation.Unapplied.AppliedIndex));
            }

            var row = StateRow.Decode(default, stored);
            var result = new ReadResult(row.Value, store.Terms.PositionAt(row.Index), row.ExpiresAtMs, row.Type);
            generation.Cache.Add(key, result, sequence);
            return result;
        }
    }
}
