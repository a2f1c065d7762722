namespace KvStore.Storage;

/// <summary>
/// The one layer in memory over the state machine on disk. It holds the writes of the unapplied entries, and as much of
/// what this node reads as fits its budget. A read that it cannot answer goes to the storage engine.
/// </summary>
/// <remarks>
/// Any thread may read. Truncating the log, installing a snapshot or emptying the cache replaces the whole object; see
/// <see cref="IsRetired"/>. Entries reach it through a <see cref="CacheWriter"/>.
/// </remarks>
/// <param name="family">The column family that holds the state machine.</param>
internal sealed class StateCache(
    IStorageEngine engine, ColumnFamily family, UnappliedEntries entries, CacheTable table, KeyChangeTracker changes)
{
    /// <summary>Whether another object has taken over, so that what this one reads from disk may be wrong.</summary>
    public volatile bool IsRetired;

    // 2^64 divided by the golden ratio. Its multiples spread evenly, also if only every second or eighth is taken.
    private const ulong GoldenRatio = 0x9E3779B97F4A7C15;
    private const ulong AdmissionInterval = 8;

    public ColumnFamily Family { get; } = family;

    public UnappliedEntries Entries { get; } = entries;

    public CacheTable Table { get; } = table;

    public KeyChangeTracker Changes { get; } = changes;

    public CachedTree KeyTree { get; } = CachedTree.GetOrAdd(table, TreeId.Keys, changes);

    public CachedTree ExpiryTree { get; } = CachedTree.GetOrAdd(table, TreeId.ExpiryIndex, changes);

    /// <summary>The collections whose writes are being followed, by their prefix.</summary>
    public ConcurrentDictionary<ReadOnlyMemory<byte>, RowJournal> Journals { get; } = new(KeyComparer.Instance);

    /// <summary>Whether the data is so large that values can be in blob files.</summary>
    public bool HasLargeData => engine.MinBlobBytes < int.MaxValue;

    /// <summary>A token that identifies this cache without keeping its memory alive.</summary>
    public object Identity { get; } = new();

    /// <summary>Whether what the next lookup reads from disk is to be cached.</summary>
    /// <remarks>
    /// A full cache takes only one in eight missed keys and elements. A popular one is soon among them, whatever the
    /// rhythm of its reads, whereas those that are read once do not each evict another.
    /// </remarks>
    public bool AdmitsNextMiss =>
        !Table.IsFull || unchecked((ulong)Table.Counters.Misses * GoldenRatio) < ulong.MaxValue / AdmissionInterval;

    /// <summary>Reads a key, even if it has expired.</summary>
    /// <param name="includeHidden">Whether to consider entries that are not visible yet.</param>
    /// <param name="cacheOnly">True to return <see cref="ReadResult.NotCached"/> instead of blocking on disk.</param>
    /// <param name="fillCache">Whether a key that is read from disk may be cached.</param>
    /// <param name="values">Where the copy of a cached string goes; null for the heap.</param>
    public ReadResult Read(
        ReadOnlySpan<byte> key,
        int hash,
        bool includeHidden,
        bool cacheOnly,
        bool fillCache,
        ValueBuffer? values = null)
    {
        var sequence = Changes.Sequence;
        if (TryReadFromMemory(key, hash, includeHidden, out var result, values: values))
        {
            Table.Counters.AddHit();
            return result;
        }

        return TryReadFromEngine(key, cacheOnly, out var stored)
            ? OnLoaded(key, hash, stored, sequence, fillCache)
            : ReadResult.NotCached;
    }

    /// <summary>Reads many keys, and those that are not in memory together.</summary>
    /// <param name="results">Receives the keys.</param>
    /// <param name="maxCached">How many of those that are read from disk may be cached.</param>
    public void ReadMany(
        List<ReadOnlyMemory<byte>> keys,
        bool includeHidden,
        int maxCached,
        Dictionary<ReadOnlyMemory<byte>, ReadResult> results)
    {
        var sequence = Changes.Sequence;
        var uncached = new List<ReadOnlyMemory<byte>>(keys.Count);
        foreach (var key in keys)
        {
            if (TryReadFromMemory(key.Span, KeyComparer.HashKey(key.Span), includeHidden, out var result))
            {
                Table.Counters.AddHit();
                results[key] = result;
            }
            else
            {
                uncached.Add(key);
            }
        }

        var rows = engine.GetMany(Family, uncached);
        for (var i = 0; i < rows.Length; i++)
        {
            var key = uncached[i].Span;
            results[uncached[i]] = OnLoaded(key, KeyComparer.HashKey(key), rows[i], sequence, i < maxCached);
        }
    }

    /// <summary>Decodes what the state machine holds under a key at an applied index.</summary>
    public ReadResult Decode(byte[]? stored, long appliedIndex)
    {
        // An empty row belongs to the expiry index. A lookup of a key that starts with U+0000 can hit one.
        if (stored is not { Length: > 0 })
        {
            return new ReadResult(null, Entries.GetPosition(appliedIndex));
        }

        var row = StateRow.Decode(default, stored);
        return ReadResult.FromRow(row, Entries.GetPosition(row.Index));
    }

    /// <summary>Reads a key if that takes no call to the storage engine.</summary>
    /// <param name="omitsValue">Whether an empty value will do in place of the real one.</param>
    public bool TryReadFromMemory(
        ReadOnlySpan<byte> key,
        int hash,
        bool includeHidden,
        out ReadResult result,
        bool omitsValue = false,
        ValueBuffer? values = null)
    {
        // The flush is read first, so that the version cannot be older than a write in the flush's own entry.
        var flush = Entries.GetFlush(includeHidden);
        var version = Table.Find(key, hash) as KeyVersion;
        if (version is { WasRead: false })
        {
            version.WasRead = true;
        }

        if (!includeHidden)
        {
            version = version?.FindVisible();
        }

        result = version?.Row ?? default;
        var isFound = version is not null || Table.Keys.TryRead(key, hash, out result, omitsValue, values);

        // A flush hides the older versions, and the disk until it has been applied there.
        if (flush is not null && flush.Index > (isFound ? result.Position.Index : Entries.AppliedIndex))
        {
            result = new ReadResult(null, flush.Position);
            return true;
        }

        return isFound;
    }

    /// <summary>Returns a tree as of a log index, which for a collection is that of its key.</summary>
    /// <returns>Null if the disk may have moved past the index.</returns>
    public TreeSnapshot? OpenTree(TreeId id, long index, ReadStart start, long maxSteps)
    {
        var snapshot = GetTrustedTree(id, start)?.Open(Table, index, Entries.VisibleIndex, maxSteps);
        return snapshot is { } opened && id.IsCollection ? opened with { Version = index } : snapshot;
    }

    /// <summary>Returns a position as of which a collection has all changes that a view includes.</summary>
    public LogPosition GetLatestChange(TreeId id, bool includeHidden)
    {
        var change = (Table.Find(id.Prefix, id.Hash) as CachedTree)?.Changes;
        while (!includeHidden && change is { Owner.IsVisible: false })
        {
            change = change.Older;
        }

        return change?.Owner.Position ?? Entries.AppliedPosition;
    }

    /// <summary>Returns the journal of a search index's tree. A new one starts with the unapplied entries.</summary>
    public RowJournal GetJournal(TreeId id)
    {
        if (Journals.TryGetValue(id.Prefix, out var journal))
        {
            return journal;
        }

        lock (Table.GetLock(id.Hash))
        {
            var entries = new Stack<Entry>();
            var change = (Table.Find(id.Prefix, id.Hash) as CachedTree)?.Changes;
            for (; change is not null; change = change.Older)
            {
                entries.Push(change.Owner.Entry);
            }

            journal = new RowJournal();
            journal.StartAfter(Entries.AppliedIndex); // Read last, because an apply may have cut the list meanwhile.
            foreach (var entry in entries)
            {
                journal.Add(id, entry);
            }

            return Journals.GetOrAdd(id.Prefix, journal);
        }
    }

    /// <summary>Loads rows from disk into a reader's tree and into the cache.</summary>
    /// <returns>The number of rows, or null if the disk may have moved past the snapshot.</returns>
    /// <exception cref="ExecutionInterruptedException">A cache-only read needs the disk.</exception>
    public int? Load(
        TreeId id, in TreeSnapshot snapshot, ReadStart start, in LoadRequest request, bool cacheOnly, ref RowTree tree)
    {
        var before = CachedTree.GetOrAdd(Table, id, Changes);
        var appliedVersion = before.AppliedVersion;
        var (rows, range) = request.Read(engine, Family, id, cacheOnly);
        Table.Counters.AddMiss(rows.Count);
        if (GetTreeAfterRead(id, snapshot, start) is not { } cached)
        {
            return null;
        }

        long? knownVersion = cached == before ? appliedVersion : null;
        return cached.TryFill(Table, snapshot.Version, knownVersion, range, rows, ref tree) ? rows.Count : null;
    }

    /// <summary>Reads an element that a reader's tree lacks from disk, and caches nothing.</summary>
    /// <param name="row">The element, or null if it does not exist.</param>
    /// <returns>
    /// Null on success. Otherwise <see cref="Interruption.NeedsDisk"/>, or <see cref="Interruption.Conflict"/> if the
    /// disk may have moved past the snapshot.
    /// </returns>
    public Interruption? ReadElement(
        TreeId id, in TreeSnapshot snapshot, ReadStart start, ReadOnlySpan<byte> name, bool cacheOnly, out Row? row)
    {
        row = null;
        var key = ElementRow.CreateKey(id.CollectionId, name);
        if (!TryReadFromEngine(key, cacheOnly, out var stored))
        {
            return Interruption.NeedsDisk;
        }

        Table.Counters.AddMiss(rowsLoaded: 1);
        row = stored is null ? null : id.FromStored(key, stored);
        return GetTreeAfterRead(id, snapshot, start)?.ApplyingVersion <= snapshot.Version
            ? null
            : Interruption.Conflict;
    }

    private bool TryReadFromEngine(ReadOnlySpan<byte> key, bool cacheOnly, out byte[]? stored)
    {
        if (cacheOnly)
        {
            return engine.TryGet(Family, key, out stored);
        }

        stored = engine.Get(Family, key);
        return true;
    }

    // Returns null if rows that have just been read may be too new for a snapshot, whatever the cached tree knows.
    private CachedTree? GetTreeAfterRead(TreeId id, in TreeSnapshot snapshot, ReadStart start)
    {
        var isFlushed = id.IsCollection && !id.IsReserved && Entries.ApplyingFlushIndex > snapshot.Version;
        return IsRetired || isFlushed ? null : GetTrustedTree(id, start);
    }

    // The sequence number is from before the key was looked for in memory.
    private ReadResult OnLoaded(ReadOnlySpan<byte> key, int hash, byte[]? stored, long sequence, bool fillCache)
    {
        var result = Decode(stored, Entries.AppliedIndex); // Read after the row, the index covers the key's deletion.
        if (fillCache && AdmitsNextMiss)
        {
            Admit(key, hash, result, sequence);
        }

        Table.Counters.AddMiss(rowsLoaded: 1);
        return result;
    }

    private void Admit(ReadOnlySpan<byte> key, int hash, in ReadResult row, long sequence)
    {
        lock (Table.GetLock(hash))
        {
            // A write to the key may have come and gone since the row was read.
            if (Table.Find(key, hash) is null && Changes.IsUnchanged(hash, sequence))
            {
                Table.Keys.Put(key, hash, row);
            }
        }

        Table.Trim();
    }

    // Returns null if changes since the start may have been applied before the CachedTree was created.
    private CachedTree? GetTrustedTree(TreeId id, ReadStart start)
    {
        var tree = CachedTree.GetOrAdd(Table, id, Changes);
        var knowsAllChanges = !id.IsCollection || tree.CreatedSequence <= start.Sequence;

        // An entry also marks its stripes when it becomes visible, which must not interrupt an exclusive run.
        var isTrusted = knowsAllChanges
            || Changes.IsUnchanged(id.Hash, start.Sequence)
            || (start.IncludesHidden && !Changes.HasAppendedWrite(start.Sequence));
        return isTrusted ? tree : null;
    }
}
