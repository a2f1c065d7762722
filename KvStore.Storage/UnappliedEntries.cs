namespace KvStore.Storage;

/// <summary>
/// The log entries after the applied index, indexed by log position and by key. Reads consult this overlay before the
/// state machine. Each key has a chain of versions, as in MVCC, and a version is hidden until its entry is made
/// visible. The replication loop is the only writer; point lookups from other threads take no lock.
/// </summary>
/// <param name="appliedIndex">The index after which the initially empty overlay begins.</param>
internal sealed class UnappliedEntries(long appliedIndex)
{
    private const long Hidden = long.MaxValue;

    private readonly ConcurrentDictionary<ByteString, Version> _latestByKey = new(KeyComparer.Instance);
    private readonly List<Version> _byIndex = [];
    private readonly UnappliedElementIndex _elements = new();
    private long _firstIndex = appliedIndex + 1; // The log index of _byIndex[0].
    private long _visibleCount; // How many entries have ever been made visible.

    // The entries whose writes are packed into a RowBlock ("blocks" below), in log order. Their keys are in neither
    // _latestByKey nor _elements.
    private volatile Version[] _blocks = [];

    /// <summary>The last index that the state machine contains. Thread-safe.</summary>
    public long AppliedIndex => Volatile.Read(ref _firstIndex) - 1;

    /// <summary>The total size of the packed rows in the overlay.</summary>
    public long BlockBytes => _blocks.Sum(static block => (long)block.Entry.PackedRows.Length);

    public long LastIndex => _firstIndex + _byIndex.Count - 1;

    /// <summary>Returns the last write to each row, including deletions, in key order.</summary>
    /// <param name="entries">The entries, in log order.</param>
    public static IEnumerable<StateRow> Merge(IEnumerable<Entry> entries)
    {
        // A block is already a sorted run. The individual writes between two blocks are sorted into another run.
        var runs = new List<IEnumerable<StateRow>>();
        var writes = new List<Entry>();
        foreach (var entry in entries)
        {
            if (entry.Block is { } block)
            {
                runs.Add(ToSortedRun(writes));
                runs.Add(block.Rows);
                writes = [];
                continue;
            }

            writes.AddRange(entry.Mutations);
            if (entry is { IsConfig: false, Mutations.Count: 0 })
            {
                writes.Add(entry);
            }
        }

        return StateRow.Merge([.. runs, ToSortedRun(writes)]);
    }

    /// <summary>Appends an entry, which stays hidden until <see cref="MakeVisible"/> is called for it.</summary>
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
            if (_latestByKey.TryAdd(write.Entry.Key, write))
            {
                _elements.Add(write.Entry.Key);
                continue;
            }

            var older = _latestByKey[write.Entry.Key];
            write.Older = older;
            older.Newer = write;
            _latestByKey[write.Entry.Key] = write;
        }
    }

    /// <summary>Makes all writes of an entry visible atomically.</summary>
    public void MakeVisible(long index)
    {
        if (GetVersion(index) is { VisibleSequence: Hidden } version)
        {
            _visibleCount++;
            version.VisibleSequence = _visibleCount;
        }
    }

    /// <summary>Returns the entry at an index, or null if it is already applied or does not exist.</summary>
    public Entry? GetEntry(long index) => GetVersion(index)?.Entry;

    /// <summary>Returns the latest unapplied write to a key, or null if there is none. Thread-safe.</summary>
    /// <param name="includeHidden">Whether to consider entries that are not visible yet.</param>
    public Entry? Find(ReadOnlySpan<byte> key, bool includeHidden)
    {
        var blocks = _blocks;
        _latestByKey.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(key, out var version);
        while (!includeHidden && version is { VisibleSequence: Hidden })
        {
            version = version.Older;
        }

        var hash = blocks.Length == 0 ? 0 : KeyChangeTracker.HashKey(key);
        for (var i = blocks.Length - 1; i >= 0; i--)
        {
            var block = blocks[i];
            if (version is not null && block.Entry.Index < version.Entry.Index)
            {
                break;
            }

            if ((includeHidden || block.VisibleSequence != Hidden)
                && Array.BinarySearch(block.Entry.Block!.Hashes, hash) >= 0
                && block.Entry.FindWrite(key) is { } write)
            {
                // If the block was applied in the meantime, a later write to the key may have been applied and removed
                // with it. Returning null sends the caller to the state machine.
                return write.Index > AppliedIndex ? write : null;
            }
        }

        return version?.Entry;
    }

    /// <summary>
    /// Returns the unapplied element rows in a range, including deletions. Thread-safe. Callers must open their view
    /// of the state machine after this call, so that the view contains any row that is applied concurrently.
    /// </summary>
    /// <param name="includeHidden">Whether to consider entries that are not visible yet.</param>
    public IEnumerable<StateRow> Scan(in RowRange range, bool includeHidden)
    {
        var blocks = _blocks;
        var rows = new List<StateRow>();
        var remaining = range.Limit; // Deletions do not count toward the limit.
        foreach (var key in _elements.GetKeys(range))
        {
            if (remaining <= 0)
            {
                break;
            }

            if (Find(key.Span, includeHidden) is { } write)
            {
                rows.Add(StateRow.FromWrite(write));
                remaining -= write.IsDelete ? 0 : 1;
            }
        }

        return MergeWithBlocks(blocks, rows, range, includeHidden);
    }

    /// <summary>
    /// Returns the unapplied top-level rows at or after a key, including deletions, in key order. Thread-safe.
    /// </summary>
    /// <param name="includeHidden">Whether to consider entries that are not visible yet.</param>
    public IEnumerable<StateRow> ScanKeys(ReadOnlyMemory<byte> from, bool includeHidden)
    {
        var blocks = _blocks;
        var rows = _latestByKey
            .Select(pair => pair.Key)
            .Where(key => !ElementRow.IsElementKey(key.Span) && key.Span.SequenceCompareTo(from.Span) >= 0)
            .Select(key => Find(key.Span, includeHidden))
            .OfType<Entry>()
            .Select(StateRow.FromWrite)
            .ToList();
        rows.Sort(StateRow.Compare);
        return MergeWithBlocks(blocks, rows, new RowRange(from, new[] { ElementRow.Marker }), includeHidden);
    }

    /// <summary>
    /// Captures the current entries in log order. The replication loop only copies an array of references; filtering
    /// is deferred to the thread that enumerates the result.
    /// </summary>
    /// <param name="includeHidden">Whether to include entries that are not visible at the time of this call.</param>
    public IEnumerable<Entry> Copy(bool includeHidden)
    {
        var versions = _byIndex.ToArray();
        var visibleCount = _visibleCount;
        return versions
            .Where(version => includeHidden || version.VisibleSequence <= visibleCount)
            .Select(version => version.Entry);
    }

    /// <summary>Removes the entries up to and including an index, which the state machine now contains.</summary>
    public void RemoveApplied(long upTo)
    {
        var count = (int)(upTo - AppliedIndex);

        // Advance the applied index first. Once a deletion has left the overlay, readers report the applied index as
        // the position of the missing key, and that position must not precede the deletion.
        Volatile.Write(ref _firstIndex, upTo + 1);
        RemoveRange(0, count);
    }

    /// <summary>Removes the entries after <paramref name="lastIndex"/>.</summary>
    /// <returns>The removed entries, in log order.</returns>
    public List<Entry> Truncate(long lastIndex)
    {
        var removed = RemoveRange((int)(lastIndex - AppliedIndex), (int)(LastIndex - lastIndex));
        return removed.ConvertAll(version => version.Entry);
    }

    // Sorts the writes by key and keeps only the last write to each key.
    private static IEnumerable<StateRow> ToSortedRun(List<Entry> writes)
    {
        writes.Sort(static (a, b) => CompareByKeyThenIndex(a, b));
        return writes
            .Where((write, i) => i == writes.Count - 1 || !write.Key.Span.SequenceEqual(writes[i + 1].Key.Span))
            .Select(StateRow.FromWrite);
    }

    private static int CompareByKeyThenIndex(Entry a, Entry b)
    {
        var order = a.Key.Span.SequenceCompareTo(b.Key.Span);
        return order != 0 ? order : a.Index.CompareTo(b.Index);
    }

    // The given rows came from Find, so they already are the latest versions and override the blocks. Blocks that were
    // applied in the meantime are skipped, because the state machine may hold later versions of their rows.
    private IEnumerable<StateRow> MergeWithBlocks(
        Version[] blocks, List<StateRow> rows, RowRange range, bool includeHidden)
    {
        var applied = AppliedIndex;
        var runs = blocks
            .Where(block => block.Entry.Index > applied && (includeHidden || block.VisibleSequence != Hidden))
            .Select(block => block.Entry.Block!.Scan(range));
        return StateRow.Merge([.. runs, rows], range.IsReverse);
    }

    private Version? GetVersion(long index) =>
        index >= _firstIndex && index <= LastIndex ? _byIndex[(int)(index - _firstIndex)] : null;

    private List<Version> RemoveRange(int start, int count)
    {
        var removed = _byIndex.GetRange(start, count);
        _byIndex.RemoveRange(start, count);
        if (_blocks.Length > 0)
        {
            _blocks = [.. _blocks.Except(removed)];
        }

        foreach (var write in removed.SelectMany(version => version.Writes))
        {
            Unlink(write);
        }

        return removed;
    }

    private void Unlink(Version write)
    {
        if (write.Newer is { } newer)
        {
            newer.Older = write.Older;
        }
        else if (write.Older is { } latest)
        {
            _latestByKey[write.Entry.Key] = latest;
        }
        else
        {
            _latestByKey.TryRemove(write.Entry.Key, out _);
            _elements.Remove(write.Entry.Key);
        }

        if (write.Older is { } older)
        {
            older.Newer = write.Newer;
        }
    }

    /// <summary>A log entry or one of its mutations, as a node in the doubly linked version chain of its key.</summary>
    private sealed class Version
    {
        private readonly Version _root; // The whole entry, whose visibility all its mutations share.
        private long _visibleSequence = Hidden;
        private volatile Version? _older;

        public Version(Entry entry, Version? root = null)
        {
            Entry = entry;
            _root = root ?? this;
            if (entry.IsConfig || entry.Block is not null)
            {
                Writes = [];
            }
            else if (entry.Mutations.Count == 0)
            {
                Writes = [this];
            }
            else
            {
                Writes = [.. entry.Mutations.Select(mutation => new Version(mutation, this))];
            }
        }

        public Entry Entry { get; }

        /// <summary>The entry's nodes in version chains. Empty for configuration entries and packed rows.</summary>
        public Version[] Writes { get; }

        /// <summary>The order in which the entry became visible, counting from 1, or <see cref="Hidden"/>.</summary>
        public long VisibleSequence
        {
            get => Volatile.Read(ref _root._visibleSequence);
            set => Volatile.Write(ref _visibleSequence, value);
        }

        public Version? Older
        {
            get => _older;
            set => _older = value;
        }

        /// <summary>The next version of the key. Only the replication loop follows this link.</summary>
        public Version? Newer { get; set; }
    }
}
