namespace KvStore.Storage;

/// <content>
/// Reading. What is newer than the state is looked for in memory, then the rows that were read last, then the engine: whatever leaves the
/// first is in the last by then.
/// </content>
internal sealed partial class NodeStore
{
    /// <summary>The newest versions that are shown; any thread.</summary>
    public IKeySource Shown { get; }

    /// <summary>The versions at the end of the log, shown or not; any thread.</summary>
    public IKeySource Newest { get; }

    /// <summary>Everything that is shown now.</summary>
    /// <param name="isPrefix">Whether the view ends there.</param>
    /// <param name="nowMs">The time by which values expire.</param>
    public StateView OpenView(long shownIndex, bool isPrefix, long nowMs) =>
        new(_engine.OpenView(_view.Active), _view.Newer.Copy(isNewest: false).Where(entry => !isPrefix || entry.Index <= shownIndex))
        {
            Index = shownIndex,
            Terms = Terms,
            NowMs = nowMs,
        };

    public StateView OpenAppliedView() => new(_engine.OpenView(_view.Active), []) { Index = AppliedIndex };

    private sealed record View(NewerVersions Newer, StorageFamily Active, RecentRows Recent);

    private sealed class KeySource(NodeStore store, bool isNewest) : IKeySource
    {
        public KeyChanges Changes => store.Changes;

        public int Format => store.Saved.Format;

        public ReadResult Read(ReadOnlySpan<byte> key, bool isInMemory)
        {
            var (view, since) = (store._view, Changes.Now);
            var found = view.Newer.Find(key, isNewest) is { } newer ? ReadResult.Of(newer)
                : view.Recent.TryRead(key, out var recent) ? recent
                : ReadState(view, key, isInMemory, since);
            return view == store._view ? found : Read(key, isInMemory); // A snapshot has taken the place of what was read.
        }

        public List<StateRow> Scan(in RowRange range, bool isInMemory)
        {
            var (view, within) = (store._view, range);
            var newer = view.Newer.Scan(range, isNewest);
            using var state = store._engine.OpenView(view.Active, isKept: true, isInMemory);
            var older = (range.IsReverse ? state.RowsBefore(range.End) : state.Rows(range.From))
                .TakeWhile(row => within.Contains(row.Key)).Select(row => StateRow.Decode(row.Key, row.Value));
            var found = StateRow.Merge(newer, older, range.IsReverse).Where(row => !row.IsDeleted).Take(range.Limit).ToList();
            return view == store._view ? found : Scan(range, isInMemory);
        }

        public IEnumerable<StateRow> Keys(ReadOnlyMemory<byte> from, bool isInMemory)
        {
            var view = store._view;
            var newer = view.Newer.Keys(from, isNewest);
            using var state = store._engine.OpenView(view.Active, isKept: false, isInMemory);
            var older = state.Rows(StateRow.FirstFrom(from), valueBytesMax: StateRow.HeadBytes).TakeWhile(row => !ElementRow.IsOne(row.Key))
                .Select(row => StateRow.Decode(row.Key, row.Value));
            foreach (var row in StateRow.Merge(newer, older).Where(row => !row.IsDeleted))
            {
                yield return row;
            }
        }

        public void MakeId(Span<byte> id) => store._random.NextBytes(id);

        private ReadResult ReadState(View view, ReadOnlySpan<byte> key, bool isInMemory, long since)
        {
            byte[]? bytes = null;
            if (isInMemory && !store._engine.TryGet(view.Active, key, out bytes))
            {
                return ReadResult.OnDisk;
            }

            bytes = isInMemory ? bytes : store._engine.Get(view.Active, key);

            // How far the state is, is asked after it was read: a deletion that it has taken in is not beyond that.
            // An empty row says when another key ends: whoever asks for a key with U+0000 may hit one.
            if (bytes is not { Length: > 0 })
            {
                return new ReadResult(null, store.Terms.At(view.Newer.AppliedIndex));
            }

            var row = StateRow.Decode(default, bytes);
            var found = new ReadResult(row.Value, store.Terms.At(row.Version), row.ExpiresAtMs, row.Kind);
            view.Recent.Keep(key, found, since);
            return found;
        }
    }
}
