namespace KvStore.Storage;

/// <summary>
/// The rows of one <see cref="TreeId"/> in a <see cref="Transaction"/>: a snapshot of its <see cref="RowTree"/>
/// together with the transaction's own writes. The keys of a collection are element names. Expired rows are included,
/// because only the data type knows what their TTLs mean.
/// </summary>
/// <remarks>
/// Lookups, counts and ranks take O(log n) steps once the leaves involved have been loaded. Any read may throw
/// <see cref="ExecutionInterruptedException"/>. Writes read nothing, and only the first read opens the snapshot.
/// </remarks>
public sealed class OrderedRows
{
    // Within one scan or count, each load reads twice as much as the previous one: a lookup should be cheap, and a scan
    // should seek rarely.
    private const int FirstLoadBytes = 2 * RowLeaf.MaxBytes;
    private const int MaxLoadBytes = 128 << 10;

    // After this much, the snapshot lets go of what it has loaded, so that a scan does not hold the whole collection.
    private const int MaxRetainedBytes = 1 << 20;

    // What a pinned tree may keep for the sake of its counts: evicted leaves, and those that have unapplied writes.
    private const int MaxUnevictedBytes = 16 << 20;

    private const int PinnedEntriesPerStep = 32;
    private const int StepsPerEngineLookup = 5;

    private readonly Transaction _txn;
    private WriteSet<Row>? _writes;
    private List<Row>? _unmergedWrites; // The writes that _tree lacks.
    private int _replacedBytes; // An upper bound on how much of them has been overwritten.
    private TreeSnapshot _snapshot;
    private bool _isOpen;
    private bool _isPinned; // Whether _tree comes from the pinned state, because the cache has moved on.
    private RowTree _tree;
    private RowTree _treeBeforeLoads;
    private int _unevictedBytes; // What _tree had beyond _treeBeforeLoads when it last let go.
    private int _loadBytes = FirstLoadBytes;
    private long _tailSequence = -1; // If the rows follow the log's tail: the sequence number before Version was read.

    /// <param name="version">The log index as of which the rows are read; see <see cref="TreeId"/>.</param>
    internal OrderedRows(Transaction txn, TreeId id, long version)
    {
        _txn = txn;
        Id = id;
        Version = version;
    }

    internal TreeId Id { get; }

    /// <summary>A hash that tells these rows from those of other collections, within one process.</summary>
    public int IdHash => Id.Hash;

    internal long Version { get; private set; }

    /// <summary>Whether the writes are only for this object to read, and never reach the transaction's entry.</summary>
    internal bool IsScratch { get; init; }

    /// <summary>Whether the rows on disk do not matter, because the collection is new or was cleared.</summary>
    internal bool IsDetached { get; private set; }

    internal bool HasWrites => _writes is not null;

    /// <summary>The size of the rows that were loaded from disk, and that this object keeps alive.</summary>
    internal long LoadedBytes { get; private set; }

    private ReadStart Start => new(Math.Max(_tailSequence, _txn.StartSequence), _txn.Source.IncludesHidden);

    /// <summary>Adds the last write to each row to a block. Call it only if it <see cref="HasWrites"/>.</summary>
    internal void PackWrites(RowBlockBuilder block)
    {
        var writes = _writes!.Items;
        var order = writes.Length <= WriteSorter.MaxStackCount
            ? stackalloc int[writes.Length]
            : new int[writes.Length];
        foreach (var position in WriteSorter.GetOrder(writes, order))
        {
            block.AddElement(Id.Prefix, writes[position], isCreated: IsDetached || writes[position].IsCreated);
        }
    }

    /// <summary>Gives up the writes, when the transaction closes the collection.</summary>
    internal WriteSet<Row>? TakeWrites()
    {
        (var writes, _writes) = (_writes, null);
        return writes;
    }

    /// <summary>The transaction's last write to each row, deletions included.</summary>
    internal ReadOnlySpan<Row> Writes => _writes is null ? default : _writes.Items;

    /// <summary>
    /// Reads the latest version from now on, and a later one instead of failing once the disk has moved past it. The
    /// caller must know by other means that the rows it reads are the same in all of them.
    /// </summary>
    internal void FollowTail()
    {
        var sequence = _txn.Source.Changes.Sequence;
        var version = _txn.RequireCache().Entries.GetPrefixIndex(_txn.Source.IncludesHidden);
        if (version != Version || _tailSequence < 0)
        {
            _isOpen = false;
        }

        _tailSequence = sequence;
        Version = version;
    }

    /// <summary>Keeps what is read from now on out of the cache, if the transaction is pinned.</summary>
    public void BypassCache()
    {
        if (_txn.IsPinned)
        {
            Reopen();
        }
    }

    /// <summary>Returns the row that the transaction itself has written under a key, if any.</summary>
    public Row? FindWritten(ReadOnlySpan<byte> key) =>
        _writes is not null && _writes.TryFind(key, out var write) && !write.IsDeleted ? write : null;

    /// <summary>Returns the row with a key, or null if there is none.</summary>
    public Row? Find(ReadOnlySpan<byte> key)
    {
        var row = Peek(key);
        _txn.Budget.ChargeRead(row?.Value.Length ?? 0);
        return row;
    }

    /// <summary>Looks up a row like <see cref="Find"/>, without counting its value toward the read limit.</summary>
    internal Row? Peek(ReadOnlySpan<byte> key)
    {
        _txn.Budget.ChargeLookup();
        if (_writes is not null && _writes.TryFind(key, out var write))
        {
            return write.IsDeleted ? null : write;
        }

        if (IsDetached || _txn.Budget.IsTooLarge)
        {
            return null;
        }

        // The transaction's own writes are ruled out above, so they need not be merged into the tree.
        Open();
        while (true)
        {
            var leaf = _tree.FindLeaf(key, out _).Leaf!;
            var position = leaf.Search(key);
            if (position >= 0 || leaf.IsComplete)
            {
                leaf.IsReferenced = true;
                return position >= 0 && leaf[position] is { IsDeleted: false } row ? row : null;
            }

            if (_isPinned || !Id.IsCollection || _txn.Cache is not { AdmitsNextMiss: false } cache)
            {
                _loadBytes = FirstLoadBytes;
                Load(new KeyRange(key.ToArray(), KeyRange.Successor(key)), isReverse: false);
            }
            else if (TryReadUncached(cache, key, out var element))
            {
                return element;
            }
        }
    }

    /// <summary>Returns the length of a row's value, or 0, without counting it toward the read limit.</summary>
    internal int GetValueLength(ReadOnlySpan<byte> key)
    {
        var length = Peek(key)?.Value.Length ?? 0;
        _txn.Budget.ChargeCopy(length);
        return length;
    }

    /// <summary>Lazily enumerates a range.</summary>
    /// <param name="skip">The number of rows to leave out at the beginning of the scan, which costs O(log n).</param>
    /// <param name="limit">The maximum number of rows to return.</param>
    public RowCursor Scan(KeyRange range, bool isReverse = false, long skip = 0, long limit = long.MaxValue)
    {
        if (skip > 0 && limit > 0)
        {
            var walk = Walk(range, isReverse, skip);
            range = walk.Rest;
            if (!walk.HasRest)
            {
                limit = 0;
            }
        }

        _loadBytes = FirstLoadBytes; // This may be one of many short scans in different places.
        return new RowCursor(this, _txn, range, isReverse, limit);
    }

    /// <summary>
    /// Enumerates rows like <see cref="Scan"/>. They do not count toward the read limit, but what the caller reads
    /// between them does.
    /// </summary>
    public IEnumerable<Row> ScanUncharged(KeyRange range, long skip = 0, long limit = long.MaxValue)
    {
        var remainingReadBytes = _txn.Budget.RemainingReadBytes;
        foreach (var row in Scan(range, isReverse: false, skip, limit))
        {
            _txn.Budget.RemainingReadBytes = remainingReadBytes;
            yield return row;
            remainingReadBytes = _txn.Budget.RemainingReadBytes;
        }
    }

    /// <summary>Counts the rows in a range, in O(log n).</summary>
    /// <param name="limit">The count at which to stop, which also bounds the number of rows to be loaded.</param>
    public long Count(KeyRange range, long limit = long.MaxValue) => Walk(range, isReverse: false, limit).Skipped;

    /// <summary>Counts the rows in a range like <see cref="Count"/>, or returns null if that needs the disk.</summary>
    public long? CountWithoutLoading(KeyRange range)
    {
        _txn.Budget.ChargeLookup();
        MergeWrites();
        var walk = new RankWalk(range, isReverse: false, long.MaxValue);
        return walk.TryRun(_tree) ? walk.Skipped : null;
    }

    /// <summary>Adds or replaces a row. The key and the value are not copied and must not change.</summary>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL.</param>
    /// <param name="isNew">Whether the row is certain not to exist. See <see cref="Entry.CreatedElements"/>.</param>
    public void Put(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, long expiresAtMs = 0, bool isNew = false) =>
        Write(new Row(key, value, expiresAtMs) { IsCreated = isNew });

    /// <summary>Deletes a row, whether or not it exists. The key is not copied and must not change.</summary>
    public void Delete(ReadOnlyMemory<byte> key) => Write(Row.Deletion(key));

    /// <summary>Forgets all rows and all writes. The caller is responsible for the rows on disk.</summary>
    internal void Detach()
    {
        foreach (ref readonly var write in Writes)
        {
            Release(write);
        }

        _writes = null;
        _snapshot = default;
        SetTree(RowTree.CreateEmpty(version: 0));
        IsDetached = true;
    }

    /// <summary>
    /// Returns the complete leaf at which a scan of a non-empty range starts, loading it if necessary.
    /// </summary>
    /// <param name="end">The upper bound of the leaf's range, or null for the last leaf.</param>
    internal RowTree GetLeaf(in KeyRange range, bool isReverse, out byte[]? end)
    {
        while (true)
        {
            MergeWrites();
            var found = _tree.FindLeaf(range, isReverse, out end);
            if (found.Leaf!.IsComplete)
            {
                found.Leaf.IsReferenced = true;
                return found;
            }

            Load(range, isReverse);
        }
    }

    /// <summary>Returns the complete leaf whose range contains a key, loading it if necessary.</summary>
    /// <param name="end">The upper bound of the leaf's range, or null for the last leaf.</param>
    internal RowTree GetLeaf(ReadOnlySpan<byte> key, out byte[]? end)
    {
        MergeWrites();
        if (_tree.FindLeaf(key, out end) is { Leaf.IsComplete: true } found)
        {
            found.Leaf.IsReferenced = true;
            return found;
        }

        _loadBytes = FirstLoadBytes;
        return GetLeaf(new KeyRange(key.ToArray()), isReverse: false, out end);
    }

    private static int GetStoredBytes(in Row row) => ElementRow.PrefixBytes + row.Key.Length + row.Value.Length;

    private void Write(Row row)
    {
        if (_txn.CopiesSlices)
        {
            row = row with { Key = _txn.Keep(row.Key), Value = _txn.Keep(row.Value) };
        }

        if (Id.IsCollection && !IsScratch)
        {
            var bytes = GetStoredBytes(row);
            _txn.Growth.CountWrite();
            if (!_txn.Budget.TryChargeWrite(bytes, isKey: false))
            {
                return;
            }

            // Even above the quota, the first EVAL of a script stores its source, and a deletion lists its IDs.
            if (Id.HoldsClientData)
            {
                _txn.Growth.CountElementWrite(bytes, row.IsDeleted, Id.IsIndex);
            }
        }

        _writes ??= _txn.CreateWriteSet();
        _unmergedWrites?.Add(row);
        if (_writes.Set(row) is { } replaced)
        {
            Release(replaced);
            if (replaced.IsCreated != row.IsCreated)
            {
                _writes.Set(row with { IsCreated = replaced.IsCreated }); // The first write decides.
            }

            // The list must not keep many replaced values alive.
            _replacedBytes = int.CreateSaturating((long)_replacedBytes + GetStoredBytes(replaced));
            if (_replacedBytes > MaxRetainedBytes && _unmergedWrites is not null)
            {
                MergeWrites();
            }
        }
    }

    private void Release(in Row write)
    {
        if (Id.IsCollection && !IsScratch)
        {
            _txn.Budget.ReleaseWrite(GetStoredBytes(write), isKey: false);
        }
    }

    private void SetLoadedBytes(long bytes)
    {
        _txn.LoadedBytes += IsScratch ? 0 : bytes - LoadedBytes;
        LoadedBytes = bytes;
    }

    private RankWalk Walk(KeyRange range, bool isReverse, long limit)
    {
        _txn.Budget.ChargeLookup();
        _loadBytes = FirstLoadBytes;
        var walk = new RankWalk(range, isReverse, limit);
        MergeWrites();
        while (!walk.TryRun(_tree))
        {
            Load(walk.Rest, isReverse);
            MergeWrites();
        }

        return walk;
    }

    private void Open()
    {
        if (!_isOpen && !TryOpenCached(Version))
        {
            Reopen();
        }
    }

    private bool TryOpenCached(long version)
    {
        var maxSteps = _txn.IsBlocking ? long.MaxValue : _txn.Budget.MaxSteps;
        if (_txn.Cache?.OpenTree(Id, version, Start, maxSteps) is not { } snapshot)
        {
            return false;
        }

        _snapshot = snapshot;
        SetTree(snapshot.Tree);
        return true;
    }

    // The cache no longer has the version that is being read, because the disk has moved past it.
    private void Reopen()
    {
        if (_txn.Pinned is { } pinned)
        {
            _txn.Budget.Steps += pinned.EntryCount / PinnedEntriesPerStep;
            _isPinned = true;
            SetTree(pinned.OpenTree(Id, Version));
            return;
        }

        if (_tailSequence >= 0)
        {
            do
            {
                FollowTail();
            }
            while (!TryOpenCached(Version));
            return;
        }

        if (Id.IsCollection)
        {
            throw new ExecutionInterruptedException(Interruption.Conflict);
        }

        // Every entry is a new version of the keyspace, but most change no key's summary. Validation will tell.
        while (!TryOpenCached(_txn.AdvanceKeyspace()))
        {
        }
    }

    private void SetTree(in RowTree tree)
    {
        SetLoadedBytes(0);
        _tree = tree;
        _treeBeforeLoads = tree;
        _unevictedBytes = 0;
        _unmergedWrites = null;
        _isOpen = true;
    }

    // Until the first ordered read, the write set alone records the writes.
    private void MergeWrites()
    {
        Open();
        if (_writes is null)
        {
            return;
        }

        _unmergedWrites ??= [.. _writes.Items];
        if (_unmergedWrites.Count > 0)
        {
            _txn.Budget.Steps += _unmergedWrites.Count;
            _tree = _tree.Write(_unmergedWrites, version: long.MaxValue); // They are never on disk.
            _treeBeforeLoads = _tree;
            _unevictedBytes = 0;
            _unmergedWrites.Clear();
            _replacedBytes = 0;
        }
    }

    // Returns false if the tree has been opened again, because the disk has moved past it.
    private bool TryReadUncached(StateCache cache, ReadOnlySpan<byte> key, out Row? row)
    {
        _txn.Budget.Steps += StepsPerEngineLookup;
        switch (cache.ReadElement(Id, _snapshot, Start, key, _txn.Budget.IsCacheOnly, out row))
        {
            case Interruption.NeedsDisk:
                _txn.OnCacheMiss(isRepeated: _txn.HasCacheMiss);
                return true;
            case Interruption.Conflict:
                Reopen();
                return false;
            default:
                return true;
        }
    }

    private void Load(in KeyRange range, bool isReverse)
    {
        // Only a load that follows many others lets go, so the leaf that the caller is waiting for cannot be lost.
        var loadedBytes = _tree.Bytes - _treeBeforeLoads.Bytes - _unevictedBytes;
        var retained = loadedBytes > MaxRetainedBytes ? ReleaseLoadedRows() : _tree;
        var request = LoadRequest.Create(_tree, range, isReverse, _loadBytes);
        _loadBytes = Math.Min(2 * _loadBytes, MaxLoadBytes);
        var rowCount = _isPinned
            ? _txn.Pinned!.Load(Id, request, ref retained)
            : _txn.Cache?.Load(Id, _snapshot, Start, request, _txn.Budget.IsCacheOnly, ref retained);
        if (rowCount is null)
        {
            Reopen();
            return;
        }

        _txn.Budget.Steps += rowCount.Value;
        SetLoadedBytes(LoadedBytes + retained.Bytes - _tree.Bytes);
        _tree = retained;
    }

    private RowTree ReleaseLoadedRows()
    {
        // Without the cache, only the counts of evicted leaves keep the next rank from loading all rows again.
        var tree = _isPinned ? _txn.Pinned!.Evict(_tree) : _treeBeforeLoads;
        if (tree.Bytes - _treeBeforeLoads.Bytes > MaxUnevictedBytes)
        {
            tree = _treeBeforeLoads;
        }

        _unevictedBytes = int.CreateSaturating(tree.Bytes - _treeBeforeLoads.Bytes);
        return tree;
    }
}
