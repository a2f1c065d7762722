using System.Text.Json;

namespace KvStore.Storage;

/// <content>
/// The Raft log and the hard state. A log row holds one batch and is keyed by the batch's last index, so a seek to any
/// index lands on the row that contains it. The hard state is one small JSON row, plus a row for each term's start.
/// </content>
public sealed partial class NodeStore
{
    private static readonly byte[] TermKeyPrefix = "term/"u8.ToArray(); // Followed by the term's position in the list.

    private static readonly Comparer<LogSlice> ByLastIndex =
        Comparer<LogSlice>.Create((a, b) => a.LastIndex.CompareTo(b.LastIndex));

    // The rows appended since the store was opened and not yet applied. Replication reads them from here.
    private readonly List<LogSlice> _recentLogRows = [];
    private readonly FragmentAssembler _fragments = new();
    private int _termRowCount;

    /// <summary>
    /// Adds an entry to the log tail in memory. The caller passes its encoded form to <see cref="AppendRow"/> next.
    /// The entry stays hidden from <see cref="Visible"/> until <see cref="MakeVisible"/>.
    /// </summary>
    /// <param name="fragmentedRows">With the first fragment of a write that this node proposes, all its rows.</param>
    public void Add(Entry entry, Memory<byte> fragmentedRows = default)
    {
        _fragments.Add(entry, fragmentedRows);
        entry.Fragment?.Data = ByteString.Empty; // The assembler has a copy.
        LatestCache.Add(entry);
        CountUnapplied(entry, sign: 1);
        Idempotency.Add(entry);
    }

    /// <summary>
    /// Appends the encoded form of the entries just passed to <see cref="Add"/>. They become durable with the next
    /// <see cref="Commit"/>.
    /// </summary>
    public void AppendRow(LogSlice slice)
    {
        Invariant.Check(
            slice.LastIndex == LastIndex,
            $"Log Matching: the appended batch ends at index {slice.LastIndex}, but the log ends at {LastIndex}.");
        PendingBatch.Put(ColumnFamily.Log, CreateLogKey(slice.LastIndex, slice.Count), slice.Batch.Span);
        _recentLogRows.Add(slice);
        _fragments.OnRowLogged(slice.Batch.Length);
    }

    /// <summary>
    /// Appends a placeholder for a configuration entry. The configuration itself is stored in the hard state.
    /// </summary>
    public void AppendConfig(long index, long term, long timeMs)
    {
        var entry = new Entry { Index = index, Term = term, IsConfig = true, TimeMs = timeMs };
        Add(entry);
        AppendRow(new LogSlice(index, 1, new EntryBatch { Entries = { entry } }.ToByteString()));
    }

    /// <summary>Returns an inclusive range of entries as one encoded <see cref="EntryBatch"/>.</summary>
    public ByteString ReadLog(long first, long last)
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
    public LogReader OpenLog(long first, long last) => new(_engine.OpenView(ColumnFamily.Log), first, last);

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
        Math.Min(DurableAppliedIndex, _fragments.GetCompactionLimit(retainedBytes));

    /// <summary>Returns the entry at an index, or null if the index is past the end of the log.</summary>
    /// <exception cref="StorageException">The entry is missing from the log.</exception>
    public Entry? ReadEntry(long index)
    {
        if (index > LastIndex)
        {
            return null;
        }

        return LatestCache.GetEntry(index)?.Entry ?? DecodeEntries(GetLogRow(index), index).First();
    }

    /// <summary>Archives the entries after <paramref name="lastIndex"/> and removes them from the log.</summary>
    public void Truncate(long lastIndex)
    {
        Invariant.Check(
            lastIndex >= AppliedIndex,
            $"Leader Completeness: cannot truncate after index {lastIndex}; the applied index is {AppliedIndex}.");
        var boundaryRow = GetLogRow(lastIndex + 1);

        var truncated = CopyEntries(LatestCache, entry => entry.Index > lastIndex);
        RebuildCache(lastIndex, LatestCache.AppliedCounts);

        _fragments.Truncate(lastIndex);
        _archive?.Save(truncated, GetCatalogAt(lastIndex));
        truncated.ForEach(entry => Idempotency.Remove(entry.IdempotencyKey, entry.Index));
        PendingBatch.DeleteRange(ColumnFamily.Log, CreateLogKey(lastIndex + 1, 0), MaxKey);
        _recentLogRows.RemoveAll(row => row.LastIndex > lastIndex);
        if (boundaryRow.FirstIndex <= lastIndex)
        {
            // The truncation point is inside a row, so rewrite the part of the row that remains.
            AppendRow(boundaryRow.Slice(boundaryRow.FirstIndex, lastIndex));
        }
    }

    /// <summary>
    /// Discards log entries before <paramref name="firstIndex"/> by deleting whole files, so some of them may remain.
    /// Deleting individual rows would make the engine rewrite the log in its own compactions.
    /// </summary>
    public void Compact(long firstIndex) => _engine.DeleteFiles(ColumnFamily.Log, CreateLogKey(firstIndex, 0));

    internal static byte[] CreateLogKey(long lastIndex, int count) =>
        [.. ToBigEndian(lastIndex), .. ToBigEndian(count).AsSpan(sizeof(int))];

    internal static (long FirstIndex, int Count) DecodeLogKey(ReadOnlySpan<byte> key)
    {
        var count = BinaryPrimitives.ReadInt32BigEndian(key[sizeof(long)..]);
        return (BinaryPrimitives.ReadInt64BigEndian(key) - count + 1, count);
    }

    private static byte[] CreateTermKey(long position) => [.. TermKeyPrefix, .. ToBigEndian(position)];

    private static LogSlice DecodeLogRow((byte[] Key, byte[] Value) row)
    {
        var (firstIndex, count) = DecodeLogKey(row.Key);
        return new LogSlice(firstIndex, count, UnsafeByteOperations.UnsafeWrap(row.Value));
    }

    private static IEnumerable<Entry> DecodeEntries(LogSlice row, long from) =>
        EntryBatch.Parser.ParseFrom(row.Batch).Entries.SkipWhile(entry => entry.Index < from);

    private static TermStart DecodeTermStart(ReadOnlySpan<byte> value) =>
        new(BinaryPrimitives.ReadInt64BigEndian(value), BinaryPrimitives.ReadInt64BigEndian(value[sizeof(long)..]));

    internal static CorruptionException CreateMissingEntryException(long index) =>
        new($"The store is corrupt: entry {index} is missing from the log.");

    // Scans the log at startup, checks that it is contiguous, and loads the unapplied entries into memory.
    private LogBounds LoadLog()
    {
        var firstIndex = AppliedIndex + 1;
        var nextIndex = 0L; // Zero until the first row is read.
        var batches = new List<(long LastIndex, int Bytes)>();
        using var log = _engine.OpenView(ColumnFamily.Log);
        foreach (var row in log.Rows().Select(DecodeLogRow))
        {
            // Compaction deletes whole files, so stale rows can precede a gap. The log starts after the last such gap.
            var followsCompactionGap = row.FirstIndex > nextIndex && row.FirstIndex <= AppliedIndex + 1;
            if (nextIndex == 0 || followsCompactionGap)
            {
                firstIndex = row.FirstIndex;
                nextIndex = row.FirstIndex;
                batches.Clear();
            }

            if (row.FirstIndex != nextIndex || row.FirstIndex > LastIndex + 1)
            {
                throw CreateMissingEntryException(Math.Min(nextIndex, LastIndex + 1));
            }

            nextIndex = row.LastIndex + 1;
            batches.Add((row.LastIndex, row.Batch.Length));
            if (row.LastIndex > AppliedIndex)
            {
                foreach (var entry in DecodeEntries(row, AppliedIndex + 1))
                {
                    Add(entry);
                    MakeVisible(entry.Index); // Simulated lag does not survive a restart.
                }
            }
        }

        var timeMs = batches is [.., var lastBatch] ? ReadEntry(lastBatch.LastIndex)!.TimeMs : 0;

        // If the rows end before the applied index, the whole log was compacted and all of them are stale.
        var isFullyCompacted = nextIndex > 0 && nextIndex <= AppliedIndex;
        return isFullyCompacted
            ? new LogBounds(AppliedIndex + 1, LastIndex, AppliedIndex, timeMs, [])
            : new LogBounds(firstIndex, LastIndex, AppliedIndex, timeMs, batches);
    }

    private HardState LoadHardState()
    {
        var json = _engine.Get(ColumnFamily.Meta, HardStateKey);
        var state = json is null
            ? new HardState(Format: FormatVersions.Oldest)
            : JsonSerializer.Deserialize(json, StoreJsonContext.Default.HardState)!;
        ThrowIfFormatUnsupported(state.Format, "The store");

        // A store that has neither data nor a cluster has no format yet, whatever it says.
        if (state.Format < FormatVersions.Oldest && (state.ClusterId.Length > 0 || ReadMetaIndex(AppliedIndexKey) > 0))
        {
            throw new StorageException(
                $"The store has format {state.Format}, and this release needs format {FormatVersions.Oldest}. Run "
                + $"{FormatVersions.UpgradeBuild} on all nodes first, until the cluster has format "
                + $"{FormatVersions.Oldest} and every node is healthy.");
        }

        using var meta = _engine.OpenView(ColumnFamily.Meta);
        var terms = meta.Rows(TermKeyPrefix)
            .TakeWhile(row => row.Key.AsSpan().StartsWith(TermKeyPrefix))
            .Select(row => DecodeTermStart(row.Value))
            .ToList();
        _termRowCount = terms.Count;
        return state with { Terms = terms, Format = Math.Max(state.Format, FormatVersions.Oldest) };
    }

    private void SaveHardState(HardState state)
    {
        state = state with { Format = Math.Max(state.Format, FormatVersions.Oldest) };

        // By Log Matching, if one term start is unchanged then so are all before it. An election therefore rewrites
        // only the last few rows.
        var terms = state.Terms;
        for (var i = terms.Count - 1; i >= 0 && (i >= _termRowCount || terms[i] != HardState.Terms[i]); i--)
        {
            ReadOnlySpan<byte> value = [.. ToBigEndian(terms[i].Term), .. ToBigEndian(terms[i].FirstIndex)];
            PendingBatch.Put(ColumnFamily.Meta, CreateTermKey(i), value);
        }

        if (terms.Count < _termRowCount)
        {
            PendingBatch.DeleteRange(ColumnFamily.Meta, CreateTermKey(terms.Count), CreateTermKey(long.MaxValue));
        }

        PendingBatch.Put(ColumnFamily.Meta, HardStateKey, HardStateRow.Encode(state with { Terms = [] }, Lineage));
        HardState = state;
        _termRowCount = terms.Count;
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
        if (_recentLogRows.Count == 0 || index < _recentLogRows[0].FirstIndex)
        {
            return null;
        }

        var position = _recentLogRows.BinarySearch(new LogSlice(index, 1, ByteString.Empty), ByLastIndex);
        return _recentLogRows[position < 0 ? ~position : position];
    }

    private LogSlice? ReadLogRow(long index)
    {
        using var log = _engine.OpenView(ColumnFamily.Log);
        var row = log.Rows(CreateLogKey(index, 0)).Select(DecodeLogRow).FirstOrDefault();
        return row.FirstIndex <= index && row.LastIndex >= index ? row : null;
    }
}
