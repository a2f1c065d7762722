namespace KvStore.Storage;

/// <summary>
/// The entries above *applied*, in the order of the log and by key. The loop changes them; any thread reads the newest
/// version of a key that is shown, without a lock.
/// </summary>
/// <param name="after">It begins empty, behind this index.</param>
internal sealed class UnappliedEntries(long after)
{
    private const long Hidden = long.MaxValue;

    private readonly ConcurrentDictionary<ByteString, Version> _newest = new(KeyComparer.Instance);
    private readonly List<Version> _byIndex = [];
    private readonly UnappliedElementIndex _elements = new();
    private volatile Version[] _blocks = []; // Those whose rows are in a block of their own, and nowhere else here.
    private long _firstIndex = after + 1; // The index of the first in _byIndex.
    private long _visibleCount; // How often an entry was shown.

    /// <summary>Up to here the state has everything; any thread.</summary>
    public long AppliedIndex => Volatile.Read(ref _firstIndex) - 1;

    /// <summary>What the entries with many rows take.</summary>
    public long BlockBytes => _blocks.Sum(static block => (long)block.Entry.PackedRows.Length);

    public long LastIndex => _firstIndex + _byIndex.Count - 1;

    /// <summary>Adds an entry, which nobody sees yet.</summary>
    public void Add(Entry entry)
    {
        var version = new Version(entry);
        _byIndex.Add(version);
        if (entry.Block is not null)
        {
            _blocks = [.. _blocks, version];
        }

        foreach (var write in version.Writes)
        {
            if (_newest.TryAdd(write.Entry.Key, write))
            {
                _elements.Change(write.Entry.Key, isHere: true);
                continue;
            }

            var older = _newest[write.Entry.Key];
            write.Older = older;
            older.Newer = write;
            _newest[write.Entry.Key] = write;
        }
    }

    public void MakeVisible(long index)
    {
        if (Find(index) is { VisibleSequence: Hidden } version)
        {
            version.VisibleSequence = ++_visibleCount;
        }
    }

    /// <summary>An entry above *applied*; null when it is not there.</summary>
    public Entry? GetEntry(long index) => Find(index)?.Entry;

    /// <summary>The newest version of a key; any thread. Null when there is none here.</summary>
    /// <param name="includeHidden">Shown or not.</param>
    public Entry? Find(ReadOnlySpan<byte> key, bool includeHidden)
    {
        var blocks = _blocks;
        var version = _newest.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(key, out var newest) ? newest : null;
        while (!includeHidden && version is { VisibleSequence: Hidden })
        {
            version = version.Older;
        }

        var hash = blocks.Length == 0 ? 0 : KeyChangeTracker.HashKey(key);
        for (var i = blocks.Length - 1; i >= 0 && !(blocks[i].Entry.Index < version?.Entry.Index); i--)
        {
            if ((includeHidden || blocks[i].VisibleSequence != Hidden)
                && Array.BinarySearch(blocks[i].Entry.Block!.Hashes, hash) >= 0
                && blocks[i].Entry.FindWrite(key) is { } write)
            {
                // Something newer may have left before it was looked for.
                return write.Index > AppliedIndex ? write : null;
            }
        }

        return version?.Entry;
    }

    /// <summary>
    /// The elements in a range as far as they are here, deleted ones too; any thread. What leaves meanwhile is in the
    /// state by then: read that afterwards.
    /// </summary>
    /// <inheritdoc cref="Find(ReadOnlySpan{byte}, bool)"/>
    public IEnumerable<StateRow> Scan(in RowRange range, bool includeHidden)
    {
        var blocks = _blocks;
        var left = range.Limit; // Without those that are deleted.
        var found = _elements.GetKeys(range).Select(key => Find(key.Span, includeHidden)).OfType<Entry>()
            .TakeWhile(entry => left > 0 && (entry.IsDelete || left-- > 0)).Select(StateRow.FromWrite).ToList();
        return Merge(blocks, found, range, includeHidden);
    }

    /// <summary>
    /// The keys from one on, as far as they are here, deleted ones too, in the order of their bytes; any thread.
    /// </summary>
    /// <inheritdoc cref="Find(ReadOnlySpan{byte}, bool)"/>
    public IEnumerable<StateRow> ScanKeys(ReadOnlyMemory<byte> from, bool includeHidden)
    {
        var blocks = _blocks;
        var found = _newest.Select(version => version.Key)
            .Where(key => !ElementRow.IsElementKey(key.Span) && key.Span.SequenceCompareTo(from.Span) >= 0)
            .Select(key => Find(key.Span, includeHidden)).OfType<Entry>().Select(StateRow.FromWrite).ToList();
        found.Sort(StateRow.Compare);
        return Merge(blocks, found, new RowRange(from, new[] { ElementRow.Marker }), includeHidden);
    }

    /// <summary>
    /// The entries that are here now, in the order of the log. They are copied at once, and chosen by who reads them.
    /// </summary>
    /// <inheritdoc cref="Find(ReadOnlySpan{byte}, bool)"/>
    public IEnumerable<Entry> Copy(bool includeHidden)
    {
        var all = _byIndex.ToArray();
        var shown = _visibleCount;
        return all.Where(version => includeHidden || version.VisibleSequence <= shown).Select(version => version.Entry);
    }

    /// <summary>The newest write of each row, in the order of the keys.</summary>
    /// <param name="entries">In the order of the log.</param>
    public static IEnumerable<StateRow> Merge(IEnumerable<Entry> entries)
    {
        var runs = new List<IEnumerable<StateRow>>();
        var writes = new List<Entry>();
        foreach (var entry in entries)
        {
            if (entry.Block is { } block)
            {
                runs.AddRange([Sort(writes), block.Rows]);
                writes = [];
                continue;
            }

            writes.AddRange(entry.Mutations);
            if (entry is { IsConfig: false, Mutations.Count: 0 })
            {
                writes.Add(entry);
            }
        }

        return StateRow.Merge([.. runs, Sort(writes)]);
    }

    /// <summary>Lets go of what the state holds now.</summary>
    public void RemoveApplied(long upTo)
    {
        var count = (int)(upTo - AppliedIndex);
        Volatile.Write(ref _firstIndex, upTo + 1); // Before a deletion goes, of which nothing else would tell.
        Remove(0, count);
    }

    /// <summary>Lets go of what stands behind an entry.</summary>
    /// <returns>That, in the order of the log.</returns>
    public List<Entry> Truncate(long lastIndex) =>
        Remove((int)(lastIndex - AppliedIndex), (int)(LastIndex - lastIndex)).ConvertAll(version => version.Entry);

    private static IEnumerable<StateRow> Sort(List<Entry> writes)
    {
        writes.Sort(static (a, b) =>
            a.Key.Span.SequenceCompareTo(b.Key.Span) is not 0 and var order ? order : a.Index.CompareTo(b.Index));
        return writes
            .Where((write, at) => at == writes.Count - 1 || !write.Key.Span.SequenceEqual(writes[at + 1].Key.Span))
            .Select(StateRow.FromWrite);
    }

    // What was found by its key is the newest of its row. And what is in the state by now, something newer there may
    // have replaced.
    private IEnumerable<StateRow> Merge(Version[] blocks, List<StateRow> found, RowRange range, bool includeHidden)
    {
        var applied = AppliedIndex;
        var rows = blocks.Where(block =>
            block.Entry.Index > applied && (includeHidden || block.VisibleSequence != Hidden))
            .Select(block => block.Entry.Block!.Scan(range));
        return StateRow.Merge([.. rows, found], range.IsReverse);
    }

    private Version? Find(long index) =>
        index >= _firstIndex && index <= LastIndex ? _byIndex[(int)(index - _firstIndex)] : null;

    private List<Version> Remove(int start, int count)
    {
        var removed = _byIndex.GetRange(start, count);
        _byIndex.RemoveRange(start, count);
        _blocks = _blocks.Length == 0 ? _blocks : [.. _blocks.Except(removed)];
        foreach (var write in removed.SelectMany(version => version.Writes))
        {
            if (write.Newer is { } newer)
            {
                newer.Older = write.Older;
            }
            else if (write.Older is { } newest)
            {
                _newest[write.Entry.Key] = newest;
            }
            else
            {
                _newest.TryRemove(write.Entry.Key, out _);
                _elements.Change(write.Entry.Key, isHere: false);
            }

            if (write.Older is { } older)
            {
                older.Newer = write.Newer;
            }
        }

        return removed;
    }

    /// <summary>An entry, or one of its parts, among the versions of its key.</summary>
    private sealed class Version
    {
        private readonly Version _whole; // Parts are shown together.
        private long _shownAs = Hidden;
        private volatile Version? _older;

        public Version(Entry entry, Version? whole = null)
        {
            Entry = entry;
            _whole = whole ?? this;
            Writes = entry.IsConfig || entry.Block is not null ? []
                : entry.Mutations.Count == 0 ? [this]
                : [.. entry.Mutations.Select(part => new Version(part, this))];
        }

        public Entry Entry { get; }

        /// <summary>What it writes, if that is no block: itself, its parts, or nothing when it is a CONFIG.</summary>
        public Version[] Writes { get; }

        /// <summary>How many were shown before, and itself; <see cref="Hidden"/> when nobody sees it yet.</summary>
        public long VisibleSequence
        {
            get => Volatile.Read(ref _whole._shownAs);
            set => Volatile.Write(ref _shownAs, value);
        }

        public Version? Older { get => _older; set => _older = value; }

        public Version? Newer { get; set; } // Of the loop alone.
    }
}
