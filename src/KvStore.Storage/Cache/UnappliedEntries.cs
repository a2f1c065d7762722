using System.Runtime.InteropServices;

namespace KvStore.Storage;

/// <summary>
/// The entries after the applied index, and which of them are visible. The replication loop changes the list, through
/// <see cref="CacheWriter"/>, and only it may look up entries. Any thread may ask for positions, catalogs and flushes.
/// </summary>
/// <remarks>A <i>flush</i> is an entry that deletes all keys (<see cref="Entry.DeletesAll"/>).</remarks>
/// <param name="counts">The counts at the applied index.</param>
/// <param name="catalog">The catalog at the applied index.</param>
/// <param name="getTerms">Returns the terms of the applied entries.</param>
internal sealed class UnappliedEntries(
    long appliedIndex, NamespaceCounts counts, DatabaseCatalog catalog, Func<LogTerms> getTerms)
{
    private readonly List<UnappliedEntry> _entries = []; // In log order, from the one after the applied index.
    private DatabaseCatalog _appliedCatalog = catalog;
    private volatile UnappliedEntry _tail = CreatePlaceholder(appliedIndex, counts, catalog);
    private volatile UnappliedEntry _visiblePrefix = CreatePlaceholder(appliedIndex, counts, catalog);
    private volatile UnappliedEntry? _lastFlush; // The latest flush in the log.
    private volatile UnappliedEntry? _lastVisibleFlush;
    private volatile UnappliedEntry? _nextVisibleFlush; // Replaces _lastVisibleFlush once it is visible.
    private volatile DatabaseCatalog _lastVisibleCatalog = catalog;
    private volatile UnappliedEntry? _nextVisibleCatalog; // Replaces _lastVisibleCatalog once it is visible.
    private long _lastVisibleIndex;
    private long _appliedIndex = appliedIndex;

    /// <summary>The last index that the state machine contains.</summary>
    public long AppliedIndex => Volatile.Read(ref _appliedIndex);

    public LogPosition AppliedPosition => GetPosition(AppliedIndex);

    /// <summary>The last entry that was added, even if it has been applied since.</summary>
    public UnappliedEntry Tail => _tail;

    /// <summary>The index up to which every entry is visible, or deleted by a visible flush.</summary>
    public long VisibleIndex => _visiblePrefix.Index;

    /// <summary>The index of the latest flush that the disk may hold.</summary>
    public long ApplyingFlushIndex
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>The total size of the entries.</summary>
    public long Bytes { get; private set; }

    /// <summary>The number of top-level keys that the entries write, each time that they do.</summary>
    public long KeyCount { get; private set; }

    public NamespaceCounts AppliedCounts { get; private set; } = counts;

    public long LastIndex => AppliedIndex + _entries.Count;

    /// <summary>The unapplied entries, in log order.</summary>
    public ReadOnlySpan<UnappliedEntry> Items => CollectionsMarshal.AsSpan(_entries);

    /// <summary>Returns the entry at an index, or null if it is already applied or does not exist.</summary>
    public UnappliedEntry? Find(long index) =>
        index > AppliedIndex && index <= LastIndex ? _entries[(int)(index - AppliedIndex - 1)] : null;

    /// <summary>Returns the log entries that match a filter, in log order.</summary>
    public List<Entry> Copy(Func<UnappliedEntry, bool> filter) =>
        [.. _entries.Where(filter).Select(item => item.Entry)];

    /// <summary>Returns the catalog as of the applied index or of a later entry.</summary>
    public DatabaseCatalog GetCatalogAt(long index) => Find(index)?.Catalog ?? _appliedCatalog;

    /// <summary>Returns the latest catalog that a view includes.</summary>
    public DatabaseCatalog GetCatalog(bool includeHidden)
    {
        if (includeHidden)
        {
            return _tail.Catalog;
        }

        return _nextVisibleCatalog is { IsVisible: true } next ? next.Catalog : _lastVisibleCatalog;
    }

    /// <summary>Returns the latest flush that a view includes, if any.</summary>
    public UnappliedEntry? GetFlush(bool includeHidden)
    {
        if (includeHidden)
        {
            return _lastFlush;
        }

        return _nextVisibleFlush is { IsVisible: true } next ? next : _lastVisibleFlush;
    }

    /// <summary>
    /// Returns the position of an entry whose term has been saved, as that of every applied entry has.
    /// </summary>
    public LogPosition GetPosition(long index) => getTerms().PositionAt(index);

    /// <summary>Returns the position of the entry that wrote a catalog, or of an earlier one.</summary>
    public LogPosition GetPosition(DatabaseCatalog catalog, long index) =>
        catalog.Term == 0 || index < catalog.Index ? GetPosition(index) : new(catalog.Term, index);

    /// <summary>Returns the index up to which a view includes every entry.</summary>
    public long GetPrefixIndex(bool includeHidden) => includeHidden ? _tail.Index : VisibleIndex;

    /// <summary>Captures the keyspace that a view includes.</summary>
    public KeyspaceSnapshot OpenKeyspace(bool includeHidden)
    {
        while (true)
        {
            var prefix = includeHidden ? _tail : _visiblePrefix;
            var later = new List<Entry>();
            var hasLater = !includeHidden && Volatile.Read(ref _lastVisibleIndex) > prefix.Index;
            for (Change? change = _tail; hasLater && change?.Owner.Index > prefix.Index; change = change.Older)
            {
                if (change.Owner.IsVisible)
                {
                    later.Add(change.Owner.Entry);
                }
            }

            // An apply may have cut the list, and a flush may have become visible. Either moves the prefix.
            if (!hasLater || (prefix == _visiblePrefix && !later.Exists(entry => entry.DeletesAll)))
            {
                later.Reverse();

                // The placeholder for the applied index has no term.
                var position = prefix.Entry.Term == 0 ? GetPosition(prefix.Index) : prefix.Position;
                return new KeyspaceSnapshot(position, prefix.Counts, later);
            }

            Thread.Yield();
        }
    }

    /// <summary>Appends an entry, which readers of the log tail can then find.</summary>
    public void Add(UnappliedEntry added)
    {
        Bytes += added.Entry.DataBytes;
        KeyCount += added.Entry.KeyCount;
        if (added.Entry.DeletesAll)
        {
            _lastFlush = added;
        }

        _entries.Add(added);
        _tail = added;
    }

    /// <summary>Marks an entry as visible, and advances <see cref="VisibleIndex"/> as far as that allows.</summary>
    public void MakeVisible(UnappliedEntry entry)
    {
        Volatile.Write(ref _lastVisibleIndex, Math.Max(_lastVisibleIndex, entry.Index));

        var prefix = _visiblePrefix;
        if (entry.Entry.DeletesAll && entry.Index > prefix.Index)
        {
            _lastVisibleFlush = _nextVisibleFlush;
            _nextVisibleFlush = entry;
            prefix = entry;
        }

        if (entry.Catalog.Index == entry.Index && !entry.IsVisible)
        {
            _lastVisibleCatalog = GetCatalog(includeHidden: false);
            _nextVisibleCatalog = entry;
        }

        entry.IsVisible = true;
        while (Find(prefix.Index + 1) is { IsVisible: true } next)
        {
            prefix = next;
        }

        _visiblePrefix = prefix;
    }

    /// <summary>Replaces the counts at the applied index, and after each entry before the next flush.</summary>
    public void CorrectCounts(Func<NamespaceCounts, NamespaceCounts> correct)
    {
        AppliedCounts = correct(AppliedCounts);
        if (_entries is [])
        {
            _tail.Counts = AppliedCounts;
        }

        foreach (var entry in _entries.TakeWhile(static entry => !entry.Entry.DeletesAll))
        {
            entry.Counts = correct(entry.Counts);
        }
    }

    /// <summary>Advances the applied index past the first entries. <see cref="RemoveApplied"/> must follow.</summary>
    public void MarkApplied(int count)
    {
        var last = _entries[count - 1];
        Volatile.Write(ref _appliedIndex, last.Index);
        AppliedCounts = last.Counts;
        _appliedCatalog = last.Catalog;
    }

    /// <summary>Removes the entries that were passed to <see cref="MarkApplied"/>.</summary>
    public void RemoveApplied(int count)
    {
        // Some applied entries stay reachable, and must not keep all earlier ones alive.
        foreach (var entry in Items[..count])
        {
            entry.Older = null;
            Bytes -= entry.Entry.DataBytes;
            KeyCount -= entry.Entry.KeyCount;
        }

        _entries.RemoveRange(0, count);
        Invariant.Check(
            _entries is [] ? Bytes == 0 && KeyCount == 0 : Bytes >= 0 && KeyCount >= 0,
            $"Bounded Resources: {_entries.Count} unapplied entries count as {Bytes} bytes and {KeyCount} keys.");
    }

    private static UnappliedEntry CreatePlaceholder(long index, NamespaceCounts counts, DatabaseCatalog catalog) =>
        new(new Entry { Index = index, IsConfig = true }, previous: null, counts, catalog) { IsVisible = true };
}
