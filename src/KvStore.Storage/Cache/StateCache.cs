using KvStore.Storage.Trees;

namespace KvStore.Storage;

/// <summary>
/// The one layer in memory over the state machine on disk. It holds the writes of the unapplied entries, and as much of
/// what this node reads as fits its budget. A read that it cannot answer goes to the storage engine.
/// </summary>
/// <remarks>
/// Any thread may read. Truncating the log or installing a snapshot replaces the whole object; see
/// <see cref="IsRetired"/>. A <i>flush</i> is an entry that deletes all keys (<see cref="Entry.DeletesAll"/>).
/// </remarks>
internal sealed partial class StateCache
{
    // A full cache takes only one in this many missed keys. A popular key is soon among them, whereas keys that are
    // read once do not each evict another.
    private const int AdmissionInterval = 8;

    // A key whose size exceeds the budget divided by this number is not cached.
    private const int MaxKeyShare = 16;

    private readonly IStorageEngine _engine;
    private readonly KeyChangeTracker _changes;
    private readonly Func<LogTerms> _getTerms;
    private readonly CacheTable _table;
    private readonly CachedTree _keys;
    private readonly CachedTree _expiryIndex;

    private volatile UnappliedEntry _tail;
    private volatile UnappliedEntry _visiblePrefix; // Every entry up to this one is visible, or deleted by a flush.
    private volatile UnappliedEntry? _lastFlush; // The latest flush in the log.
    private volatile UnappliedEntry? _lastVisibleFlush;
    private volatile UnappliedEntry? _nextVisibleFlush; // Replaces _lastVisibleFlush once it is visible.
    private volatile DatabaseCatalog _lastVisibleCatalog;
    private volatile UnappliedEntry? _nextVisibleCatalog; // Replaces _lastVisibleCatalog once it is visible.
    private long _applyingFlushIndex; // The latest flush that the disk may hold.
    private long _lastVisibleIndex;
    private long _appliedIndex;
    private volatile bool _isRetired;

    /// <param name="family">The column family that holds the state machine.</param>
    /// <param name="counts">The counts at the applied index.</param>
    /// <param name="getTerms">Returns the terms of the applied entries.</param>
    public StateCache(
        IStorageEngine engine,
        ColumnFamily family,
        long appliedIndex,
        NamespaceCounts counts,
        CacheTable table,
        KeyChangeTracker changes,
        Func<LogTerms> getTerms)
    {
        _engine = engine;
        Family = family;
        _appliedIndex = appliedIndex;
        AppliedCounts = counts;
        _table = table;
        _changes = changes;
        _getTerms = getTerms;
        _lastVisibleCatalog = engine.Get(family, DatabaseCatalog.RowKey) is { } row
            ? DatabaseCatalog.Decode(StateRow.Decode(key: default, row))
            : DatabaseCatalog.Initial;
        _appliedCatalog = _lastVisibleCatalog;
        _tail = new UnappliedEntry(
            new Entry { Index = appliedIndex, IsConfig = true }, previous: null, counts, _lastVisibleCatalog)
        {
            IsVisible = true
        };
        _visiblePrefix = _tail;
        _keys = GetOrAddTree(TreeId.Keys);
        _expiryIndex = GetOrAddTree(TreeId.ExpiryIndex);
    }

    public ColumnFamily Family { get; }

    /// <summary>A token that identifies this cache without keeping its memory alive.</summary>
    public object Identity { get; } = new();

    /// <summary>The last index that the state machine contains.</summary>
    public long AppliedIndex => Volatile.Read(ref _appliedIndex);

    public long UsedBytes => _table.UsedBytes;

    /// <summary>Whether another object has taken over, so that what this one reads from disk may be wrong.</summary>
    public bool IsRetired
    {
        get => _isRetired;
        set => _isRetired = value;
    }

    private UnappliedEntry? VisibleFlush => _nextVisibleFlush is { IsVisible: true } next ? next : _lastVisibleFlush;

    private LogPosition AppliedPosition => _getTerms().PositionAt(AppliedIndex);

    /// <summary>Returns the latest catalog that a view includes.</summary>
    public DatabaseCatalog GetCatalog(bool includeHidden)
    {
        if (includeHidden)
        {
            return _tail.Catalog;
        }

        return _nextVisibleCatalog is { IsVisible: true } next ? next.Catalog : _lastVisibleCatalog;
    }

    /// <summary>Returns the position of the entry that wrote a catalog, or of an earlier one.</summary>
    public LogPosition GetPosition(DatabaseCatalog catalog, long index) =>
        catalog.Term == 0 || index < catalog.Index ? _getTerms().PositionAt(index) : new(catalog.Term, index);

    /// <summary>Reads a key, even if it has expired.</summary>
    /// <param name="includeHidden">Whether to consider entries that are not visible yet.</param>
    /// <param name="cacheOnly">True to return <see cref="ReadResult.NotCached"/> instead of blocking on disk.</param>
    /// <param name="fillCache">Whether a key that is read from disk may be cached.</param>
    public ReadResult Read(ReadOnlySpan<byte> key, int hash, bool includeHidden, bool cacheOnly, bool fillCache)
    {
        var sequence = _changes.Sequence;
        if (TryReadFromMemory(key, hash, includeHidden, out var result))
        {
            _table.Counters.AddHit();
            return result;
        }

        byte[]? stored;
        if (!cacheOnly)
        {
            stored = _engine.Get(Family, key);
        }
        else if (!_engine.TryGet(Family, key, out stored))
        {
            return ReadResult.NotCached;
        }

        // An empty row belongs to the expiry index. A lookup of a key that starts with U+0000 can hit one.
        if (stored is not { Length: > 0 })
        {
            // The applied index is read after the row, so that it covers the entry that deleted the key.
            result = new ReadResult(null, AppliedPosition);
        }
        else
        {
            var row = StateRow.Decode(default, stored);
            result = ReadResult.FromRow(row, _getTerms().PositionAt(row.Index));
        }

        var isChosen = _table.Counters.AddMiss(rowsLoaded: 1) % AdmissionInterval == 0;
        if (fillCache && (isChosen || !_table.IsFull))
        {
            Admit(key, hash, result, sequence);
        }

        return result;
    }

    /// <inheritdoc cref="CacheTable.Prefetch"/>
    public void Prefetch(ReadOnlySpan<int> hashes) => _table.Prefetch(hashes);

    /// <summary>Reads a key if that takes no call to the storage engine.</summary>
    public bool TryReadFromMemory(ReadOnlySpan<byte> key, int hash, bool includeHidden, out ReadResult result)
    {
        // The flush is read first, so that the version cannot be older than a write in the flush's own entry.
        var flush = includeHidden ? _lastFlush : VisibleFlush;
        var version = _table.Find(key, hash) as KeyVersion;
        if (version is { IsReferenced: false })
        {
            version.IsReferenced = true;
            version.WasRead = true;
        }

        while (!includeHidden && version is { IsHidden: true })
        {
            version = version.Older;
        }

        // A flush hides the older versions, and the disk until it has been applied there.
        if (flush is not null && flush.Index > (version?.Position.Index ?? AppliedIndex))
        {
            result = new ReadResult(null, flush.Position);
            return true;
        }

        result = version?.Row ?? default;
        return version is not null;
    }

    /// <summary>Returns a collection's tree as of the entry that wrote its key.</summary>
    /// <param name="sequence">The <see cref="KeyChangeTracker.Sequence"/> from before the key was read.</param>
    /// <returns>Null if the disk may have moved past that entry.</returns>
    public TreeSnapshot? OpenCollection(TreeId id, long index, long sequence)
    {
        var tree = GetTrustedTree(id, sequence);
        return tree?.Open(_table, index, _visiblePrefix.Index) is { } snapshot
            ? snapshot with { Version = index }
            : null;
    }

    /// <summary>Returns a position as of which a collection has all changes that a view includes.</summary>
    public LogPosition GetLatestChange(TreeId id, bool includeHidden)
    {
        var change = (_table.Find(id.Prefix, id.Hash) as CachedTree)?.Changes;
        while (!includeHidden && change is { Owner.IsVisible: false })
        {
            change = change.Older;
        }

        return change?.Owner.Position ?? AppliedPosition;
    }

    /// <summary>Returns a position that no entry of a view exceeds.</summary>
    public LogPosition GetLatestPosition(bool includeHidden)
    {
        var index = includeHidden ? _tail.Index : Math.Max(_visiblePrefix.Index, Volatile.Read(ref _lastVisibleIndex));
        return _getTerms().PositionAt(index);
    }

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

                // The placeholder for the applied index, which the constructor creates, has no term.
                var position = prefix.Entry.Term == 0 ? _getTerms().PositionAt(prefix.Index) : prefix.Position;
                return new KeyspaceSnapshot(position, prefix.Counts, later);
            }

            Thread.Yield();
        }
    }

    /// <summary>
    /// Returns the tree of the keys or of the expiry index as of a log index or, if the disk has moved past it, as the
    /// view has it now.
    /// </summary>
    public TreeSnapshot OpenKeyspaceTree(TreeId id, long index, bool includeHidden)
    {
        var tree = id.IsKeys ? _keys : _expiryIndex;
        while (true)
        {
            if (tree.Open(_table, index, _visiblePrefix.Index) is { } snapshot)
            {
                return snapshot;
            }

            index = (includeHidden ? _tail : _visiblePrefix).Index;
        }
    }

    /// <summary>Loads rows from disk into a reader's tree and into the cache.</summary>
    /// <param name="sequence">The sequence number with which the snapshot was opened.</param>
    /// <returns>The number of rows, or null if the disk may have moved past the snapshot.</returns>
    /// <exception cref="OffloadRequiredException">A cache-only read needs the disk.</exception>
    public int? Load(
        TreeId id, in TreeSnapshot snapshot, long sequence, in LoadRequest request, bool cacheOnly, ref RowTree tree)
    {
        var before = GetOrAddTree(id);
        var appliedVersion = before.AppliedVersion;
        var (rows, range) = request.Read(_engine, Family, id, cacheOnly);
        _table.Counters.AddMiss(rows.Count);

        var isFlushed = id.IsCollection && !id.IsReserved && Volatile.Read(ref _applyingFlushIndex) > snapshot.Version;
        if (IsRetired || isFlushed || GetTrustedTree(id, sequence) is not { } cached)
        {
            return null;
        }

        long? knownVersion = cached == before ? appliedVersion : null;
        return cached.TryFill(_table, snapshot.Version, knownVersion, range, rows, ref tree) ? rows.Count : null;
    }

    private void Admit(ReadOnlySpan<byte> key, int hash, in ReadResult row, long sequence)
    {
        // Keys and trees share the table, so a key that could be the prefix of a tree is never cached.
        var isInvalidKey = key is [] or [ExpiryIndexRow.Marker or >= ElementRow.Marker, ..];
        if (isInvalidKey || !FitsBudget(key.Length, row))
        {
            return;
        }

        var version = KeyVersion.CreateCached(key, hash, row);
        lock (_table.GetLock(hash))
        {
            // A write to the key may have come and gone since the row was read.
            if (_table.Find(key, hash) is not null || !_changes.IsUnchanged(hash, sequence))
            {
                return;
            }

            _table.Set(version, current: null);
            _table.Charge(version.Bytes);
        }

        _table.Trim();
    }

    private bool FitsBudget(int keyBytes, in ReadResult row) =>
        keyBytes + (row.Value?.Length ?? 0) <= _table.BudgetBytes / MaxKeyShare;

    // Returns null if changes since the sequence number may have been applied before the CachedTree was created.
    private CachedTree? GetTrustedTree(TreeId id, long sequence)
    {
        var tree = GetOrAddTree(id);
        var knowsAllChanges = !id.IsCollection || tree.CreatedSequence <= sequence;
        return knowsAllChanges || _changes.IsUnchanged(id.Hash, sequence) ? tree : null;
    }

    private CachedTree GetOrAddTree(TreeId id)
    {
        if (_table.Find(id.Prefix, id.Hash) is CachedTree found)
        {
            return found;
        }

        lock (_table.GetLock(id.Hash))
        {
            if (_table.Find(id.Prefix, id.Hash) is not CachedTree tree)
            {
                tree = new CachedTree(id, _changes.Sequence);
                _table.Set(tree, current: null);
            }

            return tree;
        }
    }
}
