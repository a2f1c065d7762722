using System.Text.Json;

namespace KvStore.Storage;

/// <content>
/// The log. A row's key is the index of its last entry and how many it has, so the first row at or behind an index is
/// the one that has it. Beside it stands what the core saves: one row as JSON, which is small and changes with
/// elections and settings alone, and one for each term of the log. Where two logs have the same term, they are the same
/// up to there (SAME LOG): so an election changes the newest rows alone.
/// </content>
internal sealed partial class NodeStore
{
    private static readonly Comparer<LogSlice> ByLast =
        Comparer<LogSlice>.Create((a, b) => a.LastIndex.CompareTo(b.LastIndex));
    private static readonly byte[] TermRow = "term/"u8.ToArray(); // And its place among them.

    // Above *applied*, so that what is sent as soon as it is written is not read.
    private readonly List<LogSlice> _recentLogRows = [];
    private int _termRowCount;

    /// <summary>
    /// Takes an entry, whose bytes follow with <see cref="AppendRow"/>. Nobody sees it before
    /// <see cref="MakeVisible"/>.
    /// </summary>
    public void Add(Entry entry)
    {
        Changes.BeginChange(entry);
        Unapplied.Add(entry);
        Changes.EndChange();
        Idempotency.Add(entry);
    }

    /// <summary>
    /// Appends the bytes of entries that were added; they are durable with the next <see cref="Commit"/>.
    /// </summary>
    public void AppendRow(LogSlice slice)
    {
        Invariant.Check(
            slice.LastIndex == LastIndex, $"SAME LOG: a row ends at {slice.LastIndex}, and the log at {LastIndex}.");
        Pending.Put(ColumnFamily.Log, KeyOf(slice.LastIndex, slice.Count), slice.Batch.Span);
        _recentLogRows.Add(slice);
    }

    /// <summary>Appends a CONFIG, which is no write: the core keeps what it says.</summary>
    public void AppendConfig(long index, long term, long timeMs)
    {
        var entry = new Entry { Index = index, Term = term, IsConfig = true, TimeMs = timeMs };
        Add(entry);
        AppendRow(new LogSlice(index, 1, new EntryBatch { Entries = { entry } }.ToByteString()));
    }

    /// <summary>The bytes of entries that are in the log.</summary>
    public ByteString ReadLog(long first, long last)
    {
        var batches = new List<ByteString>();
        while (first <= last)
        {
            // Whoever catches up gets many small rows as one.
            var slice = RowAt(first).Slice(first, last);
            batches.Add(slice.Batch);
            first = slice.LastIndex + 1;
        }

        if (batches is [var only])
        {
            return only;
        }

        var joined = new ArrayBufferWriter<byte>(batches.Sum(batch => batch.Length));
        batches.ForEach(batch => joined.Write(batch.Span));
        return UnsafeByteOperations.UnsafeWrap(joined.WrittenMemory);
    }

    /// <summary>Finds entries from an index on, as many as stand in one row.</summary>
    /// <returns>
    /// What reads them, on any thread, since it takes a disk's time; null when the log no longer has them then.
    /// </returns>
    public Func<IEnumerable<Entry>?> PrepareEntryRead(long from)
    {
        var row = FindRecentRow(from);
        return () => (row ?? ReadRow(from)) is { } found ? EntriesOf(found, from) : null;
    }

    /// <summary>The entry at an index; null when it is not in the log.</summary>
    public Entry? ReadEntry(long index) =>
        index > LastIndex ? null : Unapplied.GetEntry(index) ?? EntriesOf(RowAt(index), index).First();

    /// <summary>Saves what stands behind an entry to a file, and cuts it from the log.</summary>
    public void Truncate(long lastIndex)
    {
        Invariant.Check(
            lastIndex >= AppliedIndex,
            $"COMMITTED STAYS: the log is cut after {lastIndex}, and the state is at {AppliedIndex}.");
        var row = RowAt(lastIndex + 1);
        Changes.BeginChangeAll();
        var cut = Unapplied.Truncate(lastIndex);
        Changes.EndChange();
        OnVisible?.Invoke(null);
        _archive?.Save(cut);
        cut.ForEach(entry => Idempotency.Remove(entry.IdempotencyKey, entry.Index));
        Pending.DeleteRange(ColumnFamily.Log, KeyOf(lastIndex + 1, 0), AboveAll);
        _recentLogRows.RemoveAll(row => row.LastIndex > lastIndex);
        if (row.FirstIndex <= lastIndex)
        {
            // The cut goes through a row: its beginning is written anew.
            AppendRow(row.Slice(row.FirstIndex, lastIndex));
        }
    }

    /// <summary>
    /// Cuts the beginning of the log, file by file: to delete each row would have the engine write the whole log again.
    /// </summary>
    public void Compact(long firstIndex) => _engine.DeleteFiles(ColumnFamily.Log, KeyOf(firstIndex, 0));

    private LogBounds LoadLog()
    {
        var firstIndex = AppliedIndex + 1;
        var next = 0L;
        var rows = new List<(long Last, int Bytes)>();
        using var log = _engine.OpenView(ColumnFamily.Log);
        foreach (var row in log.Rows().Select(RowOf))
        {
            if (next == 0 || (row.FirstIndex > next && row.FirstIndex <= AppliedIndex + 1))
            {
                firstIndex = row.FirstIndex;
                next = row.FirstIndex; // What stands before a gap was cut, and its file was not deleted yet.
                rows.Clear();
            }

            if (row.FirstIndex != next || row.FirstIndex > LastIndex + 1)
            {
                throw Damaged($"entry {Math.Min(next, LastIndex + 1)} is missing from the log");
            }

            next = row.LastIndex + 1;
            rows.Add((row.LastIndex, row.Batch.Length));
            if (row.LastIndex > AppliedIndex)
            {
                foreach (var entry in EntryBatch.Parser.ParseFrom(row.Batch)
                    .Entries.Where(entry => entry.Index > AppliedIndex))
                {
                    Add(entry);
                    MakeVisible(entry.Index); // A restart ends every lag.
                }
            }
        }

        var timeMs = rows is [.., var newest] ? ReadEntry(newest.Last)!.TimeMs : 0;
        return next > 0 && next <= AppliedIndex
            // The same with a gap at the end: all was cut.
            ? new LogBounds(AppliedIndex + 1, LastIndex, AppliedIndex, timeMs, [])
            : new LogBounds(firstIndex, LastIndex, AppliedIndex, timeMs, rows);
    }

    private HardState LoadSaved()
    {
        var row = _engine.Get(ColumnFamily.Meta, RaftRow);
        var saved = row is null
            ? new HardState()
            : JsonSerializer.Deserialize(row, StoreJsonContext.Default.HardState)!;
        RequireReadable(saved.Format, "The store");
        using var meta = _engine.OpenView(ColumnFamily.Meta);
        var terms = meta
            .Rows(TermRow)
            .TakeWhile(row => row.Key.AsSpan().StartsWith(TermRow))
            .Select(row => new TermStart(
                BinaryPrimitives.ReadInt64BigEndian(row.Value),
                BinaryPrimitives.ReadInt64BigEndian(row.Value.AsSpan(sizeof(long))))).ToList();
        _termRowCount = terms.Count;
        return terms.Count > 0 ? saved with { Terms = terms } : saved; // Older stores have the terms in the JSON.
    }

    private void Save(HardState saved)
    {
        var terms = saved.Terms;
        for (var i = terms.Count - 1; i >= 0 && (i >= _termRowCount || terms[i] != Saved.Terms[i]); i--)
        {
            Pending.Put(ColumnFamily.Meta, KeyOf(i), [.. BigEndian(terms[i].Term), .. BigEndian(terms[i].FirstIndex)]);
        }

        if (terms.Count < _termRowCount)
        {
            Pending.DeleteRange(ColumnFamily.Meta, KeyOf(terms.Count), KeyOf(long.MaxValue));
        }

        Pending.Put(
            ColumnFamily.Meta,
            RaftRow,
            JsonSerializer.SerializeToUtf8Bytes(saved with { Terms = [] }, StoreJsonContext.Default.HardState));
        Saved = saved;
        _termRowCount = terms.Count;

        static byte[] KeyOf(long number) => [.. TermRow, .. BigEndian(number)];
    }

    private LogSlice RowAt(long index)
    {
        Invariant.Check(
            index <= LastIndex, $"SAME LOG: entry {index} is looked for in a log that ends at {LastIndex}.");
        return FindRecentRow(index) ?? ReadRow(index) ?? throw Damaged($"entry {index} is missing from the log");
    }

    private LogSlice? FindRecentRow(long index)
    {
        if (!(_recentLogRows is [var oldest, ..] && oldest.FirstIndex <= index))
        {
            return null;
        }

        var at = _recentLogRows.BinarySearch(new LogSlice(index, 1, ByteString.Empty), ByLast);
        return _recentLogRows[at < 0 ? ~at : at];
    }

    private LogSlice? ReadRow(long index)
    {
        using var log = _engine.OpenView(ColumnFamily.Log);
        var row = log.Rows(KeyOf(index, 0)).Select(RowOf).FirstOrDefault();
        return row.FirstIndex <= index && row.LastIndex >= index ? row : null;
    }

    private static IEnumerable<Entry> EntriesOf(LogSlice row, long from) =>
        EntryBatch.Parser.ParseFrom(row.Batch).Entries.SkipWhile(entry => entry.Index < from);

    private static LogSlice RowOf((byte[] Key, byte[] Value) row)
    {
        var count = BinaryPrimitives.ReadInt32BigEndian(row.Key.AsSpan(sizeof(long)));
        return new LogSlice(
            BinaryPrimitives.ReadInt64BigEndian(row.Key) - count + 1,
            count,
            UnsafeByteOperations.UnsafeWrap(row.Value));
    }

    private static byte[] KeyOf(long last, int count) => [.. BigEndian(last), .. BigEndian(count).AsSpan(sizeof(int))];
}
