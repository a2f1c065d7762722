namespace KvStore.Storage;

/// <summary>
/// Gives the store of a stopped node what its cluster has committed and the node lacks, as a leader would. Each step is
/// durable, so a crash leaves a store that has only caught up less far.
/// </summary>
/// <remarks>
/// A backup has only placeholders for configuration entries. The store can thus miss a change of members, and is fit
/// only for a recovery. It must be opened again before that.
/// </remarks>
public sealed class LogExtender(NodeStore store)
{
    private HardState? _snapshotState;

    /// <summary>The index up to which the store is known to be committed.</summary>
    public long CommitIndex => Math.Max(store.Log.HardState.CommitIndex, store.State.AppliedIndex);

    /// <summary>Returns whether the log has, or has had, the entry at a position.</summary>
    public bool Contains(LogPosition position) =>
        position.Index <= store.State.LastIndex && store.Log.Terms.PositionAt(position.Index) == position;

    /// <summary>Adds the next chunk of a snapshot after <see cref="CommitIndex"/>.</summary>
    /// <param name="chunk">A chunk from <see cref="BackupValidator.ReadChunk"/>.</param>
    public void AddChunk(SnapshotChunk chunk)
    {
        if (chunk.Number == 0)
        {
            _snapshotState = CreateState(chunk.GetTerms(), CommitIndex, chunk.Index, chunk.TimeMs, chunk.Format);
        }

        store.Snapshots.AddChunk(chunk);
        store.Commit(chunk.IsLast ? _snapshotState : null);
    }

    /// <summary>Adds committed entries, in place of any uncommitted ones that differ.</summary>
    /// <param name="entries">Consecutive entries, of which the first is at most one after the log's last.</param>
    /// <param name="format">The cluster's format at the entries, or a later one.</param>
    /// <exception cref="InvalidDataException">The entries contradict those that the store has committed.</exception>
    public void AddEntries(IReadOnlyList<Entry> entries, int format)
    {
        var knownCount = entries.TakeWhile(entry => Contains(new LogPosition(entry.Term, entry.Index))).Count();
        var keptIndex = entries[0].Index + knownCount - 1;
        var added = entries.Skip(knownCount).ToList();
        if ((added.Count > 0 && keptIndex < CommitIndex) || (knownCount > 0 && HasOtherTime(entries[knownCount - 1])))
        {
            throw new InvalidDataException($"The entries from {entries[0].Index} on are of another history.");
        }

        var terms = store.Log.Terms;
        if (added.Count > 0)
        {
            if (keptIndex < store.State.LastIndex)
            {
                store.Truncate(keptIndex);
            }

            var slice = new LogSlice(keptIndex + 1, added.Count, new EntryBatch { Entries = { added } }.ToByteString());
            store.State.Add(slice);
            store.Log.Append(slice);
            terms = added.Aggregate(
                terms.Truncate(keptIndex), (known, entry) => known.Append(new TermStart(entry.Term, entry.Index)));
        }

        var last = entries[^1];
        var ownIndex = added.Count > 0 ? keptIndex : store.State.LastIndex;
        store.Commit(CreateState(terms, ownIndex, last.Index, last.TimeMs, format));
        added.ForEach(entry => store.State.MakeVisible(entry.Index));
        store.State.Apply(last.Index, int.MaxValue);
        store.Log.Compact(store.Log.GetCompactionLimit(retainedBytes: 0) + 1);
    }

    // A cluster that is started on copies of its data directories keeps its ID, and reuses terms and indexes.
    private bool HasOtherTime(Entry entry) =>
        store.Log.PrepareEntryRead(entry.Index)()?.First().TimeMs is { } timeMs && timeMs != entry.TimeMs;

    /// <param name="ownIndex">The last index up to which the store keeps its own entries.</param>
    private HardState CreateState(LogTerms terms, long ownIndex, long commitIndex, long timeMs, int format)
    {
        var state = store.Log.HardState;
        var configs = state.Configs.Where((config, i) => i == 0 || config.Index <= ownIndex).ToList();
        format = Math.Max(state.Format, format);
        configs[^1] = configs[^1] with { Config = configs[^1].Config with { Format = format } };
        return state with
        {
            Term = Math.Max(state.Term, terms.LastTerm),
            CommitIndex = Math.Max(state.CommitIndex, commitIndex),
            ClusterTimeMs = Math.Max(state.ClusterTimeMs, timeMs),
            Format = format,
            Terms = terms.Starts,
            Configs = configs,
        };
    }
}
