namespace KvStore.Storage;

/// <summary>
/// What is in memory of one <see cref="TreeId"/>: the list of its unapplied changes and, once it has been read, a
/// <see cref="RowTree"/>. Thread-safe.
/// </summary>
/// <remarks>
/// <para>
/// The replication loop only adds a link to the list. The next reader or apply writes the changes into the tree, all at
/// once. A node builds no tree for the rows that are never read on it.
/// </para>
/// <para>
/// An incomplete leaf stands for "the rows on disk, overridden by these writes". That is true of a version only while
/// the disk holds no later change, and holds every change that the leaf lacks. <see cref="BeginApply"/> ensures the
/// former by retiring older versions, and <see cref="EndApply"/> the latter by advancing the version up to which
/// leaves may be evicted.
/// </para>
/// </remarks>
/// <param name="createdSequence">The current <see cref="KeyChangeTracker.Sequence"/>.</param>
/// <param name="startsEmpty">Whether the tree is known to have had no rows before its first change.</param>
internal sealed class CachedTree(TreeId id, long createdSequence, bool startsEmpty = false)
    : CacheItem(id.Prefix, id.Hash)
{
    /// <summary>The newest change. The replication loop sets it, under the table's lock for a collection.</summary>
    public volatile Change? Changes;

    // A tree costs the process about twice its size, because the leaves that were replaced or evicted stay on the heap
    // until a full garbage collection, and leave gaps after it.
    private const int HeapOverheadFactor = 2;

    private const int OverheadBytes = 320; // This object, its lock and key, and its share of the table's slots.
    private const int MaxSmallBytes = 32 << 10; // A tree up to this cost is evicted as a whole.
    private const int StepsPerRow = 5; // Of a scattered write, which copies a leaf.
    private const int MaxSpareCapacity = 1 << 10;

    [ThreadStatic]
    private static (Stack<Entry> Entries, List<Row> Writes)? _spareBuffers;

    private readonly Lock _lock = new();
    private TreeSnapshot? _newest = startsEmpty ? new TreeSnapshot(0, RowTree.CreateEmpty(version: 0)) : null;
    private TreeSnapshot? _older; // A version for readers of the visible state, while the newest is hidden.
    private long _applyingVersion; // The disk holds no later change.
    private long _appliedVersion; // The disk holds all changes up to this one.
    private long _chargedBytes;
    private byte[]? _sweepPosition; // Where the clock's hand stands, while it is within this tree.
    private bool _sweepFoundRows = true; // False if the last sweep found no leaf with rows, and none was loaded since.
    private bool _isReferenced; // As in the CLOCK algorithm: whether the tree was used since the last sweep.
    private bool _isRemoved;

    public TreeId Id => id;

    /// <summary>The changes that were applied before this sequence number are unknown to this object.</summary>
    public long CreatedSequence => createdSequence;

    /// <summary>The log index of the latest change that is known to be on disk, or 0.</summary>
    public long AppliedVersion => Volatile.Read(ref _appliedVersion);

    /// <summary>The log index of the latest change that may be on disk, or 0.</summary>
    public long ApplyingVersion
    {
        get
        {
            lock (_lock)
            {
                return _applyingVersion;
            }
        }
    }

    public static CachedTree GetOrAdd(CacheTable table, TreeId id, KeyChangeTracker changes)
    {
        if (table.Find(id.Prefix, id.Hash) is CachedTree found)
        {
            return found;
        }

        lock (table.GetLock(id.Hash))
        {
            if (table.Find(id.Prefix, id.Hash) is not CachedTree tree)
            {
                tree = new CachedTree(id, changes.Sequence);
                table.Set(tree, current: null);
            }

            return tree;
        }
    }

    /// <summary>Loads what a reader of a small tree needs, without the lock. The result means nothing.</summary>
    public int Touch() => Key.Span[0]
        + (_lock.IsHeldByCurrentThread ? 1 : 0)
        + (_newest.GetValueOrDefault().Tree.Leaf is { Data: [var first, .., var last] } leaf
            ? first + last + leaf.Count
            : 0);

    /// <summary>Returns the tree as of a log index.</summary>
    /// <param name="visibleIndex">An index up to which all entries are visible.</param>
    /// <param name="maxSteps">The reader's <see cref="ExecutionBudget.MaxSteps"/>.</param>
    /// <returns>Null if the disk has moved past that index.</returns>
    /// <exception cref="ExecutionInterruptedException">Writing the latest changes into it takes more.</exception>
    public TreeSnapshot? Open(CacheTable table, long index, long visibleIndex, long maxSteps = long.MaxValue)
    {
        TreeSnapshot snapshot;
        lock (_lock)
        {
            if (_applyingVersion > index)
            {
                return null;
            }

            _isReferenced = true;
            var change = FindChange(index);
            var version = change?.Owner.Index ?? _appliedVersion;
            var source = FindSnapshot(version);
            if (source?.Version == version)
            {
                return source;
            }

            if (id.IsCollection && source is not null && CountBulkRows(change, source.Value) * StepsPerRow > maxSteps)
            {
                throw new ExecutionInterruptedException(Interruption.OverBudget);
            }

            snapshot = Advance(source ?? new TreeSnapshot(_appliedVersion, RowTree.NotLoaded), change);
            if (_newest?.Version > version)
            {
                _older = snapshot;
            }
            else
            {
                if (version <= visibleIndex)
                {
                    _older = null;
                }
                else if (_newest?.Version <= visibleIndex)
                {
                    _older = _newest;
                }

                _newest = snapshot;
            }

            UpdateCharge(table);
        }

        table.Trim();
        return snapshot;
    }

    /// <summary>Adds rows that were read from disk to a reader's tree and to the cached ones.</summary>
    /// <param name="version">The version of the reader's tree.</param>
    /// <param name="appliedVersion">The <see cref="AppliedVersion"/> before the rows were read, if known.</param>
    /// <returns>False if the rows may be too new for the reader's tree.</returns>
    public bool TryFill(
        CacheTable table, long version, long? appliedVersion, in KeyRange range, List<Row> rows, ref RowTree tree)
    {
        var original = tree;
        var filled = tree.Fill(range, rows);
        bool isValid;
        lock (_lock)
        {
            // After an apply, a cached tree may have evicted writes that the rows are too old to contain.
            if (appliedVersion == _appliedVersion)
            {
                _newest = Fill(_newest, range);
                _older = Fill(_older, range);
                _isReferenced = true;
                _sweepFoundRows = true;
                UpdateCharge(table);
            }

            isValid = _applyingVersion <= version;
        }

        table.Trim();
        tree = isValid ? filled : original;
        return isValid;

        TreeSnapshot? Fill(TreeSnapshot? snapshot, in KeyRange loaded) => snapshot is { } cached
            ? cached with { Tree = cached.Tree.IsSameAs(original) ? filled : cached.Tree.Fill(loaded, rows) }
            : null;
    }

    /// <summary>Retires the versions before a log index. Call it before that entry reaches the disk.</summary>
    public void BeginApply(CacheTable table, long index)
    {
        lock (_lock)
        {
            if (FindChange(index) is not { } change)
            {
                return;
            }

            _applyingVersion = change.Owner.Index;
            if (_newest is { } newest && newest.Version <= _applyingVersion)
            {
                _newest = Advance(newest, change);
                _older = null;
            }
            else if (_older is { } older && older.Version < _applyingVersion)
            {
                _older = Advance(older, change);
            }

            UpdateCharge(table);
        }
    }

    /// <summary>Forgets the changes that <see cref="BeginApply"/> announced. Call it on the replication loop.</summary>
    public void EndApply(CacheTable table)
    {
        lock (_lock)
        {
            var lastApplied = FindChange(_applyingVersion);
            Volatile.Write(ref _appliedVersion, _applyingVersion);
            lastApplied?.Older = null;
            if (id.IsCollection && lastApplied == Changes)
            {
                Changes = null;
                var isUnreadOrDeleted = _newest is null or { Tree.Count: 0 };
                if (isUnreadOrDeleted && !id.IsReserved)
                {
                    Drop(table);
                }
            }
        }
    }

    /// <summary>Frees the trees, and removes a collection from the table unless it has unapplied changes.</summary>
    public void Drop(CacheTable table)
    {
        lock (_lock)
        {
            _newest = null;
            _older = null;
            _sweepPosition = null;
            lock (table.GetLock(Hash))
            {
                _isRemoved |= id.IsCollection && Changes is null && table.Remove(this);
            }

            UpdateCharge(table);
        }
    }

    /// <summary>Frees what has not been used since the last sweep, and clears the reference bits of the rest.</summary>
    /// <param name="wantedBytes">The tree may stop once it has freed this much.</param>
    /// <returns>False if it has stopped early, so that the next sweep must continue with this tree.</returns>
    public bool Sweep(CacheTable table, long wantedBytes)
    {
        lock (_lock)
        {
            if (_sweepPosition is null)
            {
                var isSmall = _chargedBytes <= Math.Min(MaxSmallBytes, table.BudgetBytes / 2);
                var wasReferenced = _isReferenced;
                _isReferenced = false;
                if (!wasReferenced && (isSmall || !_sweepFoundRows))
                {
                    table.Counters.AddEvictions(_newest is null ? 0 : 1);
                    Drop(table);
                    return true;
                }

                if (isSmall)
                {
                    return true;
                }

                _sweepFoundRows = false;
            }

            var newest = _newest!.Value;
            var edit = new EvictEdit(_sweepPosition ?? [], (wantedBytes / HeapOverheadFactor) + 1, _appliedVersion);
            _newest = newest with { Tree = edit.Run(newest.Tree) };
            _sweepPosition = edit.Position;
            _sweepFoundRows |= edit.HasFoundRows;
            table.Counters.AddEvictions(edit.EvictedLeaves);
            UpdateCharge(table);
            return _sweepPosition is null;
        }
    }

    // A write leaves the tree to its next reader. After a bulk write that is too much work for a shared thread, whereas
    // small writes cannot pile up, because every apply advances the tree.
    private long CountBulkRows(Change? last, in TreeSnapshot snapshot)
    {
        var rows = 0L;
        for (var change = last; change?.Owner.Index > snapshot.Version; change = change.Older)
        {
            if (change.Owner.Entry.Block is { Count: >= RowBlock.MinLargeRows } block)
            {
                rows += block.LowerBound(ElementRow.GetRange(id.CollectionId).End) - block.LowerBound(id.Prefix);
            }
        }

        return rows;
    }

    // Returns the latest cached snapshot at or before a version.
    private TreeSnapshot? FindSnapshot(long version)
    {
        if (_newest?.Version <= version)
        {
            return _newest;
        }

        return _older?.Version <= version ? _older : null;
    }

    // Returns the latest unapplied change at or before an index.
    private Change? FindChange(long index)
    {
        var change = Changes;
        while (change is not null && change.Owner.Index > index)
        {
            change = change.Older;
        }

        return change?.Owner.Index > _appliedVersion ? change : null;
    }

    // Writes the changes after a snapshot, up to and including the given one, into its tree.
    private TreeSnapshot Advance(TreeSnapshot snapshot, Change? last)
    {
        if (last is null || last.Owner.Index == snapshot.Version)
        {
            return snapshot;
        }

        var (entries, writes) = _spareBuffers ?? (new(), []);
        _spareBuffers = null;
        for (var change = last; change is not null && change.Owner.Index > snapshot.Version; change = change.Older)
        {
            if (id.IsCollection || change.Owner.ChangesKeyspace)
            {
                entries.Push(change.Owner.Entry);
            }
        }

        var version = last.Owner.Index;
        var tree = snapshot.Tree;
        while (entries.TryPop(out var entry))
        {
            if (id.CollectWrites(entry, writes))
            {
                tree = RowTree.CreateEmpty(version);
            }
        }

        tree = tree.Write(writes, version);
        if (Math.Max(entries.Capacity, writes.Capacity) <= MaxSpareCapacity)
        {
            writes.Clear();
            _spareBuffers = (entries, writes);
        }

        return new TreeSnapshot(version, tree);
    }

    // The older tree shares all but a few leaves with the newest, and is not counted.
    private void UpdateCharge(CacheTable table)
    {
        var bytes = _isRemoved || _newest is not { } newest
            ? 0
            : HeapOverheadFactor * (OverheadBytes + newest.Tree.Bytes);
        if (bytes != _chargedBytes)
        {
            table.Charge(bytes - _chargedBytes);
            _chargedBytes = bytes;
        }
    }
}
