using System.Text.Json;

namespace KvStore.Storage;

/// <summary>
/// The Raft log and the hard state on disk. Members are for the replication loop unless they are documented as
/// thread-safe. Changes become durable with the store's next commit.
/// </summary>
/// <remarks>
/// A log row holds one batch and is keyed by the batch's last index, so a seek to any index lands on the row that
/// contains it. The hard state is one small JSON row, plus a row for each term's start.
/// </remarks>
public sealed class LogStore
{
    private static readonly Comparer<LogSlice> ByLastIndex =
        Comparer<LogSlice>.Create((a, b) => a.LastIndex.CompareTo(b.LastIndex));

    private readonly IStorageEngine _engine;
    private readonly PendingBatch _batch;

    // The rows appended since the store was opened and not yet applied. Replication reads them from here.
    private readonly List<LogSlice> _recentRows = [];
    private int _termRowCount;

    internal LogStore(IStorageEngine engine, PendingBatch batch, string storeId)
    {
        _engine = engine;
        _batch = batch;
        HardState = LoadHardState();
        Terms = LogTerms.From(HardState.Terms);
        Lineage = MetaRow.ReadIndex(engine, MetaRow.AppliedIndexKey) == 0
            ? [new Baseline { StoreId = storeId }]
            : HardStateRow.DecodeLineage(engine.Get(ColumnFamily.Meta, MetaRow.HardStateKey));
    }

    /// <summary>The most recently saved Raft hard state.</summary>
    public HardState HardState { get; private set; }

    /// <summary>The first index of each term in the saved hard state. Thread-safe.</summary>
    public LogTerms Terms { get; private set; }

    /// <summary>
    /// The known earlier states of the state machine, oldest first, which are saved with the hard state. A snapshot
    /// replaces them with those of its sender. Empty after a restore.
    /// </summary>
    public IReadOnlyList<Baseline> Lineage { get; private set; }

    /// <summary>The index of the last entry in the log, or the applied index if the log is empty.</summary>
    internal long LastIndex { get; private set; }

    /// <summary>The applied index as of the last fsync. A restart needs all entries after it.</summary>
    internal long DurableAppliedIndex { get; set; }

    /// <summary>The last rows of the log, which include the unapplied ones that were not found at startup.</summary>
    internal IReadOnlyList<LogSlice> RecentRows => _recentRows;

    /// <summary>Follows the large writes in the log.</summary>
    internal FragmentAssembler Fragments { get; } = new();

    /// <summary>Appends encoded entries. The caller has added each of them to the state machine's log tail.</summary>
    public void Append(LogSlice slice)
    {
        Invariant.Check(
            slice.FirstIndex == LastIndex + 1 && slice.Count > 0,
            $"Log Matching: cannot append {slice.Count} entries at index {slice.FirstIndex} after {LastIndex}.");
        PutRow(slice);
    }

    /// <summary>Replaces <see cref="Lineage"/>. It becomes durable with the next commit.</summary>
    public void SetLineage(IReadOnlyList<Baseline> lineage)
    {
        Lineage = lineage;
        SaveHardState(HardState);
    }

    /// <summary>Returns an inclusive range of entries as one encoded <see cref="EntryBatch"/>.</summary>
    public ByteString Read(long first, long last)
    {
        var batches = new List<ByteString>();
        while (first <= last)
        {
            var slice = GetLogRow(first).Slice(first, last);
            batches.Add(slice.Batch);
            first = slice.LastIndex + 1;
        }

        if (batches is [var only])
        {
            return only;
        }

        // A follower that is catching up receives many small rows as one batch.
        var joined = new ArrayBufferWriter<byte>(batches.Sum(batch => batch.Length));
        batches.ForEach(batch => joined.Write(batch.Span));
        return UnsafeByteOperations.UnsafeWrap(joined.WrittenMemory);
    }

    /// <summary>Opens an inclusive range of entries that are on disk and not compacted.</summary>
    public LogReader OpenReader(long first, long last) => new(_engine.OpenView(ColumnFamily.Log), first, last);

    /// <summary>Prepares to read the entries from an index to the end of the log row that contains it.</summary>
    /// <returns>
    /// A function that performs the read on any thread, since it may block on disk. It returns null if the log no
    /// longer contains the index.
    /// </returns>
    public Func<IEnumerable<Entry>?> PrepareEntryRead(long from)
    {
        var recentRow = FindRecentLogRow(from);
        return () => (recentRow ?? ReadLogRow(from)) is { } row ? DecodeEntries(row, from) : null;
    }

    /// <summary>Reads the rows of a large write that <see cref="PrepareEntryRead"/> returned. Thread-safe.</summary>
    /// <param name="entry">Any committed entry. Only the last entry of a run of fragments is changed.</param>
    /// <returns>False if the fragments have been compacted.</returns>
    public bool TryReadFragments(Entry entry) =>
        entry.Fragment is not { Type: Fragment.Types.Kind.Last } last
        || FragmentAssembler.TryAssemble(entry, ReadStoredEntries(last.FirstIndex));

    /// <summary>Returns the highest index that compaction may discard.</summary>
    /// <param name="retainedBytes">The size of the log that compaction leaves in place.</param>
    public long GetCompactionLimit(long retainedBytes) =>
        Math.Min(DurableAppliedIndex, Fragments.GetCompactionLimit(retainedBytes));

    /// <summary>
    /// Discards log entries before <paramref name="firstIndex"/> by deleting whole files, so some of them may remain.
    /// Deleting individual rows would make the engine rewrite the log in its own compactions.
    /// </summary>
    public void Compact(long firstIndex)
    {
        Invariant.Check(
            firstIndex <= DurableAppliedIndex + 1,
            $"Durability: cannot compact before index {firstIndex}; only {DurableAppliedIndex} is durably applied.");
        _engine.DeleteFiles(ColumnFamily.Log, CreateLogKey(firstIndex, 0));
    }

    internal static byte[] CreateLogKey(long lastIndex, int count) =>
        [.. BigEndian.Encode(lastIndex), .. BigEndian.Encode(count).AsSpan(sizeof(int))];

    internal static (long FirstIndex, int Count) DecodeLogKey(ReadOnlySpan<byte> key)
    {
        var count = BinaryPrimitives.ReadInt32BigEndian(key[sizeof(long)..]);
        return (BinaryPrimitives.ReadInt64BigEndian(key) - count + 1, count);
    }

    internal static CorruptionException CreateMissingEntryException(long index) =>
        new($"The store is corrupt: entry {index} is missing from the log.");

    /// <summary>Scans the log at startup, and checks that it is contiguous.</summary>
    /// <param name="onUnapplied">Receives each entry after the applied index.</param>
    /// <exception cref="CorruptionException">An entry is missing.</exception>
    internal LogBounds Load(long appliedIndex, Action<Entry> onUnapplied)
    {
        LastIndex = appliedIndex;
        DurableAppliedIndex = appliedIndex;
        LogSlice? lastRow = null;
        var hasOldEntries = false;
        var firstIndex = appliedIndex + 1;
        var nextIndex = 0L; // Zero until the first row is read.
        var batches = new List<(long LastIndex, int Bytes)>();
        using var log = _engine.OpenView(ColumnFamily.Log);
        foreach (var row in log.Rows().Select(DecodeLogRow))
        {
            // Compaction deletes whole files, so stale rows can precede a gap. The log starts after the last such gap.
            var followsCompactionGap = row.FirstIndex > nextIndex && row.FirstIndex <= appliedIndex + 1;
            if (nextIndex == 0 || followsCompactionGap)
            {
                firstIndex = row.FirstIndex;
                nextIndex = row.FirstIndex;
                hasOldEntries = false;
                batches.Clear();
            }

            if (row.FirstIndex != nextIndex || row.FirstIndex > LastIndex + 1)
            {
                throw CreateMissingEntryException(Math.Min(nextIndex, LastIndex + 1));
            }

            lastRow = row;
            hasOldEntries = hasOldEntries || row.HasOldEntries();
            nextIndex = row.LastIndex + 1;
            batches.Add((row.LastIndex, row.Batch.Length));
            if (row.LastIndex > appliedIndex)
            {
                DecodeEntries(row, appliedIndex + 1).ToList().ForEach(onUnapplied);
                LastIndex = row.LastIndex;
            }
        }

        var timeMs = lastRow?.DecodeLast().TimeMs ?? 0;

        // If the rows end before the applied index, the whole log was compacted and all of them are stale.
        var isFullyCompacted = nextIndex > 0 && nextIndex <= appliedIndex;
        if (hasOldEntries && !isFullyCompacted)
        {
            // Even applied entries are read again, by followers, watchers and backups.
            throw new DataTooOldException("A part of the store's log");
        }

        return isFullyCompacted
            ? new LogBounds(appliedIndex + 1, LastIndex, appliedIndex, timeMs, [])
            : new LogBounds(firstIndex, LastIndex, appliedIndex, timeMs, batches);
    }

    /// <summary>Decodes the entry at an index. A large write lacks its rows.</summary>
    /// <exception cref="StorageException">The entry is missing from the log.</exception>
    internal Entry ReadEntry(long index) => DecodeEntries(GetLogRow(index), index).First();

    internal void Truncate(long lastIndex)
    {
        var boundaryRow = GetLogRow(lastIndex + 1);
        Fragments.Truncate(lastIndex);
        _batch.Changes.DeleteRange(ColumnFamily.Log, CreateLogKey(lastIndex + 1, 0), StoredKey.UpperBound);
        _recentRows.RemoveAll(row => row.LastIndex > lastIndex);
        LastIndex = lastIndex;
        if (boundaryRow.FirstIndex <= lastIndex)
        {
            // The truncation point is inside a row, so rewrite the part of the row that remains.
            PutRow(boundaryRow.Slice(boundaryRow.FirstIndex, lastIndex));
        }
    }

    /// <summary>Removes all entries, because a snapshot at an index replaces them.</summary>
    internal void Reset(long snapshotIndex)
    {
        _batch.Changes.DeleteRange(ColumnFamily.Log, [], StoredKey.UpperBound);
        _recentRows.Clear();
        Fragments.Truncate(lastIndex: 0);
        LastIndex = snapshotIndex;
    }

    /// <summary>Releases the memory of the entries up to the applied index.</summary>
    internal void OnApplied(long index)
    {
        Invariant.Check(
            index > DurableAppliedIndex,
            $"Convergence: entry {index} is applied again; {DurableAppliedIndex} is durably applied.");
        Fragments.OnApplied(index);
        _recentRows.RemoveAll(row => row.LastIndex <= index);
        LastIndex = Math.Max(LastIndex, index); // A restore applies entries without logging them.
    }

    /// <summary>Replaces the hard state. It becomes durable with the next commit.</summary>
    internal void SaveHardState(HardState state)
    {
        state = state with { Format = Math.Max(state.Format, FormatVersions.Oldest) };

        // By Log Matching, if one term start is unchanged then so are all before it. An election therefore rewrites
        // only the last few rows.
        var terms = state.Terms;
        for (var i = terms.Count - 1; i >= 0 && (i >= _termRowCount || terms[i] != HardState.Terms[i]); i--)
        {
            var value = BigEndian.Encode(terms[i].Term, after: BigEndian.Encode(terms[i].FirstIndex));
            _batch.Changes.Put(ColumnFamily.Meta, CreateTermKey(i), value);
        }

        if (terms.Count < _termRowCount)
        {
            _batch.Changes.DeleteRange(ColumnFamily.Meta, CreateTermKey(terms.Count), CreateTermKey(long.MaxValue));
        }

        var row = HardStateRow.Encode(state with { Terms = [] }, Lineage);
        _batch.Changes.Put(ColumnFamily.Meta, MetaRow.HardStateKey, row);
        Terms = LogTerms.From(terms);
        HardState = state;
        _termRowCount = terms.Count;
    }

    private static byte[] CreateTermKey(long position) => BigEndian.Encode(position, MetaRow.TermKeyPrefix);

    private static LogSlice DecodeLogRow((byte[] Key, byte[] Value) row)
    {
        var (firstIndex, count) = DecodeLogKey(row.Key);
        return new LogSlice(firstIndex, count, UnsafeByteOperations.UnsafeWrap(row.Value));
    }

    private static IEnumerable<Entry> DecodeEntries(LogSlice row, long from) =>
        row.Decode().SkipWhile(entry => entry.Index < from);

    private static TermStart DecodeTermStart(ReadOnlySpan<byte> value) =>
        new(BinaryPrimitives.ReadInt64BigEndian(value), BinaryPrimitives.ReadInt64BigEndian(value[sizeof(long)..]));

    private HardState LoadHardState()
    {
        var json = _engine.Get(ColumnFamily.Meta, MetaRow.HardStateKey);
        var state = json is null
            ? new HardState(Format: FormatVersions.Oldest)
            : JsonSerializer.Deserialize(json, StoreJsonContext.Default.HardState)!;
        StoredFormat.ThrowIfTooNew(state.Format, "The store");

        // A store that has neither data nor a cluster has no format yet, whatever it says.
        var isUsed = state.ClusterId.Length > 0 || MetaRow.ReadIndex(_engine, MetaRow.AppliedIndexKey) > 0;
        if (isUsed)
        {
            StoredFormat.ThrowIfTooOld(state.Format, "The store");
        }

        var terms = MetaRow.ReadAll(_engine, MetaRow.TermKeyPrefix).ConvertAll(row => DecodeTermStart(row));
        _termRowCount = terms.Count;
        return state with { Terms = terms, Format = Math.Max(state.Format, FormatVersions.Oldest) };
    }

    private void PutRow(LogSlice slice)
    {
        Invariant.Check(
            _recentRows is [] || _recentRows[^1].LastIndex + 1 == slice.FirstIndex,
            $"Log Matching: the row from {slice.FirstIndex} follows one that ends at {_recentRows[^1].LastIndex}.");
        _batch.Changes.Put(ColumnFamily.Log, CreateLogKey(slice.LastIndex, slice.Count), slice.Batch.Span);
        _recentRows.Add(slice);
        Fragments.OnRowLogged(slice.Batch.Length);
        LastIndex = slice.LastIndex;
    }

    // Ends at the first entry that is not on disk.
    private IEnumerable<Entry> ReadStoredEntries(long from)
    {
        for (; ReadLogRow(from) is { } row; from = row.LastIndex + 1)
        {
            foreach (var entry in DecodeEntries(row, from))
            {
                yield return entry;
            }
        }
    }

    private LogSlice GetLogRow(long index)
    {
        Invariant.Check(index <= LastIndex, $"Log Matching: cannot read entry {index}; the log ends at {LastIndex}.");
        return FindRecentLogRow(index) ?? ReadLogRow(index) ?? throw CreateMissingEntryException(index);
    }

    private LogSlice? FindRecentLogRow(long index)
    {
        if (_recentRows.Count == 0 || index < _recentRows[0].FirstIndex)
        {
            return null;
        }

        var position = _recentRows.BinarySearch(new LogSlice(index, 1, ByteString.Empty), ByLastIndex);
        return _recentRows[position < 0 ? ~position : position];
    }

    private LogSlice? ReadLogRow(long index)
    {
        using var log = _engine.OpenView(ColumnFamily.Log);
        var row = log.Rows(CreateLogKey(index, 0)).Select(DecodeLogRow).FirstOrDefault();
        return row.FirstIndex <= index && row.LastIndex >= index ? row : null;
    }
}
