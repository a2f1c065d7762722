namespace KvStore.Storage;

/// <summary>
/// Takes each entry through its life in a <see cref="StateCache"/>: it is added, made visible, and applied. Members are
/// for the replication loop unless they are documented as thread-safe.
/// </summary>
internal sealed class CacheWriter(StateCache cache)
{
    private readonly UnappliedEntries _entries = cache.Entries;
    private readonly CacheTable _table = cache.Table;
    private readonly List<CacheItem> _addedItems = []; // A buffer for the items of the entry that is being added.
    private KeyChangeTracker _changes = cache.Changes;

    public StateCache Cache { get; } = cache;

    /// <summary>Appends an entry, which stays hidden until <see cref="MakeVisible"/> is called for it.</summary>
    /// <exception cref="DataTooOldException">The entry <see cref="Entry.HasOldLayout"/>.</exception>
    public void Add(Entry entry)
    {
        if (entry.HasOldLayout)
        {
            throw new DataTooOldException($"Log entry {entry.Index}");
        }

        Invariant.Check(!Cache.IsRetired, $"Isolation: entry {entry.Index} goes to a cache that no reader uses.");
        var tail = _entries.Tail;
        var catalog = entry.FindCatalog() ?? tail.Catalog;
        var added = new UnappliedEntry(entry, tail, entry.DeletesAll ? default : tail.Counts, catalog)
        {
            ChangesKeyspace = entry.DeletesAll,
        };

        if (entry.RowCount > 0 || entry.DeletesAll)
        {
            _changes.BeginAppend();
        }

        // A reader of the log tail that finds a collection's new metadata must also find its new elements.
        AddCollections(added);
        AddKeys(added);
        added.Items = [.. _addedItems];
        _addedItems.Clear();
        MarkCreations(added);
        MarkKeyspaceChange(added);
        Cache.KeyTree.Changes = added;
        Cache.ExpiryTree.Changes = added;
        _entries.Add(added);
        _changes.EndChange();
    }

    /// <summary>
    /// Appends entries to a cache of which nobody has read a key yet. That is no change for a transaction, even if it
    /// has begun. Any thread may call it while the loop does not use this object.
    /// </summary>
    public void Fill(IEnumerable<Entry> entries, long visibleIndex)
    {
        _changes = new KeyChangeTracker(cacheBytes: 0);
        foreach (var entry in entries)
        {
            Add(entry);
            if (entry.Index <= visibleIndex)
            {
                MakeVisible(_entries.Tail);
            }
        }

        _changes = Cache.Changes;
    }

    /// <summary>Makes all writes of an entry visible atomically.</summary>
    /// <param name="entry">An entry that overtakes no change of the catalog and, if it is one, no other entry.</param>
    public void MakeVisible(UnappliedEntry entry)
    {
        Invariant.Check(!entry.IsVisible, $"Convergence: entry {entry.Index} becomes visible twice.");
        foreach (var item in entry.Items)
        {
            _changes.BeginChange(item.Hash);
        }

        // Out of order, even an overwrite can be the first that a reader sees of a key.
        MarkKeyspaceChange(entry, isOutOfOrder: entry.Index != _entries.VisibleIndex + 1);
        _entries.MakeVisible(entry);
        _changes.EndChange();
    }

    /// <summary>Prepares readers for entries to reach the disk. Thread-safe.</summary>
    /// <param name="entries">The first unapplied entries, which must be visible.</param>
    /// <returns>The trees to pass to <see cref="EndApply"/>.</returns>
    public HashSet<CachedTree> BeginApply(ReadOnlySpan<UnappliedEntry> entries)
    {
        HashSet<CachedTree> trees = [Cache.KeyTree, Cache.ExpiryTree];
        foreach (var entry in entries)
        {
            if (entry.Entry.DeletesAll)
            {
                _entries.ApplyingFlushIndex = entry.Index;
            }

            // The trees precede the keys.
            for (var i = 0; i < entry.Items.Length - entry.Entry.KeyCount; i++)
            {
                trees.Add((CachedTree)entry.Items[i]);
            }
        }

        foreach (var tree in trees)
        {
            tree.BeginApply(_table, entries[^1].Index);
        }

        return trees;
    }

    /// <summary>Removes the first entries, which the state machine now contains.</summary>
    public void EndApply(int count, HashSet<CachedTree> trees)
    {
        // Advance the applied index first. Once a deletion has left the table, readers report the applied index as the
        // position of the missing key, and that position must not precede the deletion.
        var applied = _entries.Items[..count];
        var isFlushed = _entries.ApplyingFlushIndex > _entries.AppliedIndex;
        _entries.MarkApplied(count);
        if (isFlushed)
        {
            _table.Keys.Clear();
        }

        foreach (var entry in applied)
        {
            foreach (var item in entry.Items.AsSpan(^entry.Entry.KeyCount..))
            {
                OnApplied((KeyVersion)item, entry.Entry.IsLocal);
            }

            entry.Items = [];
        }

        foreach (var tree in trees)
        {
            tree.EndApply(_table);
        }

        _entries.RemoveApplied(count);
        if (isFlushed)
        {
            foreach (var tree in _table.Trees.Where(cached => cached.Id is { IsCollection: true, IsReserved: false }))
            {
                tree.Drop(_table);
            }
        }

        _table.Trim();
    }

    private void AddKeys(UnappliedEntry added)
    {
        var entry = added.Entry;
        var replaced = new ReplacedKeys(entry);
        var (ns, change) = (0, default(KeyCounts)); // Each change of added.Counts allocates.
        for (var i = 0; i < entry.KeyCount; i++)
        {
            var row = entry.GetRow(i);
            var (before, replacedBytes) = replaced.Read(row.Key.Span);
            var after = KeySummary.Of(row);
            var addedBytes = KeySize.Of(row) - replacedBytes;
            if (before != after || addedBytes != 0)
            {
                if (StoredKey.GetNamespace(row.Key.Span) is var next && next != ns)
                {
                    added.Counts = added.Counts.Add(ns, change);
                    (ns, change) = (next, default);
                }

                change = change.Replace(before, after, addedBytes);
                added.ChangesKeyspace |= before != after;
            }

            var hash = KeyComparer.HashKey(row.Key.Span);
            var version = new KeyVersion(row, hash, added);
            _addedItems.Add(version);
            _changes.BeginChange(hash);
            lock (_table.GetLock(hash))
            {
                var older = (KeyVersion?)_table.Find(row.Key.Span, hash);
                if (older is not null)
                {
                    older.IsSuperseded = true;
                    version.Older = older;
                    version.WasRead = older.WasRead;
                }

                _table.Set(version, older);
            }
        }

        added.Counts = added.Counts.Add(ns, change);
    }

    private void AddCollections(UnappliedEntry added)
    {
        var entry = added.Entry;
        var created = entry.NewCollections.AsSpan();
        ReadOnlySpan<byte> previous = default;
        for (var i = entry.KeyCount; i < entry.RowCount; i++)
        {
            var prefix = ElementRow.GetCollectionPrefix(entry.Block!.GetKey(i));
            if (!prefix.SequenceEqual(previous))
            {
                var isCreated = created is [var next, ..] && prefix.SequenceEqual(next);
                AddChange(added, prefix, isCreated ? created[0] : null);
                if (isCreated)
                {
                    created = created[1..];
                }

                previous = prefix;
            }

            if (ElementRow.IsReservedKey(prefix) && entry.Block[i].IsDeleted)
            {
                _changes.BeginChange(KeyChangeTracker.HashRemoval(KeyComparer.HashKey(prefix)));
            }
        }

        for (var i = 0; i < entry.DroppedCollectionIds.Count; i++)
        {
            var prefix = ElementRow.CreateKey(entry.DroppedCollectionIds[i].Span, default);
            AddChange(added, prefix, created: null);
            Cache.Journals.TryRemove(prefix, out _);
        }

        if (entry.DeletesAll)
        {
            Cache.Journals.Clear();
        }
    }

    private void AddChange(UnappliedEntry added, ReadOnlySpan<byte> prefix, byte[]? created)
    {
        var hash = KeyComparer.HashKey(prefix);
        _changes.BeginChange(hash);
        lock (_table.GetLock(hash))
        {
            if (_table.Find(prefix, hash) is not CachedTree tree)
            {
                var id = new TreeId(created ?? prefix.ToArray());
                tree = new CachedTree(id, Cache.Changes.Sequence, startsEmpty: created is not null && !_table.IsFull);
                _table.Set(tree, current: null);
            }

            if (tree.Changes?.Owner != added)
            {
                tree.Changes = new CollectionChange(added, tree.Changes);
                _addedItems.Add(tree);
                if (tree.Id.IsIndex && Cache.Journals.TryGetValue(tree.Id.Prefix, out var journal))
                {
                    journal.Add(tree.Id, added.Entry);
                }
            }
        }
    }

    // WATCH needs these even from Fill, whose hidden entries a client has yet to see.
    private void MarkCreations(UnappliedEntry entry)
    {
        for (var i = 0; entry.ChangesKeyspace && i < entry.Items.Length; i++)
        {
            if (entry.Items[i] is KeyVersion { Exists: true } version)
            {
                Cache.Changes.OnCreated(version.Hash, entry.Index);
            }
        }
    }

    private void MarkKeyspaceChange(UnappliedEntry entry, bool isOutOfOrder = false)
    {
        if (entry.ChangesKeyspace || isOutOfOrder)
        {
            _changes.BeginChange(KeyChangeTracker.KeyspaceHash);
        }

        if (entry.Entry.DeletesAll)
        {
            _changes.BeginFlush();
        }
    }

    // A node keeps the keys that are read on it, and while there is room those that its own clients have written. A
    // follower without clients holds none.
    private void OnApplied(KeyVersion version, bool isLocal)
    {
        version.OnApplied();
        if (version.IsSuperseded)
        {
            return;
        }

        if (version.Exists)
        {
            var isWanted = version.WasRead || (isLocal && _table.HasSpareRoom);
            _table.Keys.Put(version.Key.Span, version.Hash, version.Row, onlyIfCached: !isWanted);
        }
        else
        {
            _table.Keys.Remove(version.Key.Span, version.Hash);
        }

        _table.Remove(version);
    }
}
