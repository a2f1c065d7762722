namespace KvStore.Storage;

/// <content>
/// Reading. What is newer than the state is looked for in memory, then the rows that were read last, then the engine:
/// whatever leaves the first is in the last by then.
/// </content>
internal sealed partial class NodeStore
{
    /// <summary>The newest versions that are shown; any thread.</summary>
    public IKeySource Visible { get; }

    /// <summary>The versions at the end of the log, shown or not; any thread.</summary>
    public IKeySource LogTail { get; }

    /// <summary>Everything that is shown now.</summary>
    /// <param name="prefixOnly">Whether the view ends there.</param>
    /// <param name="nowMs">The time by which values expire.</param>
    public StateView OpenView(long visibleIndex, bool prefixOnly, long nowMs) =>
        new(
            _engine.OpenView(_view.Active),
            _view.Newer.Copy(includeHidden: false).Where(entry => !prefixOnly || entry.Index <= visibleIndex))
        {
            Index = visibleIndex,
            Terms = Terms,
            NowMs = nowMs,
        };

    public StateView OpenAppliedView() => new(_engine.OpenView(_view.Active), []) { Index = AppliedIndex };

    private sealed record View(UnappliedEntries Newer, ColumnFamily Active, RowCache Recent);

    private sealed class KeySource(NodeStore store, bool includeHidden) : IKeySource
    {
        public KeyChangeTracker Changes => store.Changes;

        public int Format => store.Saved.Format;

        public ReadResult Read(ReadOnlySpan<byte> key, bool cacheOnly)
        {
            var view = store._view;
            var since = Changes.Sequence;
            var found = view.Newer.Find(key, includeHidden) is { } newer ? ReadResult.FromWrite(newer)
                : view.Recent.TryRead(key, out var recent) ? recent
                : ReadState(view, key, cacheOnly, since);
            // A snapshot has taken the place of what was read.
            return view == store._view ? found : Read(key, cacheOnly);
        }

        public List<StateRow> Scan(in RowRange range, bool cacheOnly)
        {
            var view = store._view;
            var within = range;
            var newer = view.Newer.Scan(range, includeHidden);
            using var state = store._engine.OpenView(view.Active, fillCache: true, cacheOnly);
            var older = (range.IsReverse ? state.RowsBefore(range.End) : state.Rows(range.Start))
                .TakeWhile(row => within.Contains(row.Key)).Select(row => StateRow.Decode(row.Key, row.Value));
            var found = StateRow.Merge(newer, older, range.IsReverse)
                .Where(row => !row.IsDeleted)
                .Take(range.Limit)
                .ToList();
            return view == store._view ? found : Scan(range, cacheOnly);
        }

        public IEnumerable<StateRow> ScanKeys(ReadOnlyMemory<byte> from, bool cacheOnly)
        {
            var view = store._view;
            var newer = view.Newer.ScanKeys(from, includeHidden);
            using var state = store._engine.OpenView(view.Active, fillCache: false, cacheOnly);
            var older = state
                .Rows(StateRow.GetSeekKey(from), maxValueBytes: StateRow.HeaderBytes)
                .TakeWhile(row => !ElementRow.IsElementKey(row.Key))
                .Select(row => StateRow.Decode(row.Key, row.Value));
            foreach (var row in StateRow.Merge(newer, older).Where(row => !row.IsDeleted))
            {
                yield return row;
            }
        }

        public void GenerateId(Span<byte> id) => store._random.NextBytes(id);

        private ReadResult ReadState(View view, ReadOnlySpan<byte> key, bool cacheOnly, long since)
        {
            byte[]? bytes = null;
            if (cacheOnly && !store._engine.TryGet(view.Active, key, out bytes))
            {
                return ReadResult.NotCached;
            }

            bytes = cacheOnly ? bytes : store._engine.Get(view.Active, key);

            // How far the state is, is asked after it was read: a deletion that it has taken in is not beyond that.
            // An empty row says when another key ends: whoever asks for a key with U+0000 may hit one.
            if (bytes is not { Length: > 0 })
            {
                return new ReadResult(null, store.Terms.PositionAt(view.Newer.AppliedIndex));
            }

            var row = StateRow.Decode(default, bytes);
            var found = new ReadResult(row.Value, store.Terms.PositionAt(row.Index), row.ExpiresAtMs, row.Type);
            view.Recent.Add(key, found, since);
            return found;
        }
    }
}
