namespace KvStore.Storage;

/// <summary>
/// A <see cref="KeySource"/> as it was at one moment: a snapshot of the storage engine under an
/// <see cref="EntryOverlay"/>. A transaction that reads it cannot conflict with any write. One thread at a time may use
/// it.
/// </summary>
/// <remarks>
/// The transaction still reads the cache for whatever is unchanged, and turns to this class for the rest. Pinning
/// therefore takes only a copy of the list of entries, and a read of cached data stays as fast as any other. A pass
/// over all data uses a <see cref="StateView"/> instead, which leaves the caches alone.
/// </remarks>
public sealed class PinnedState : IDisposable
{
    /// <summary>What a row counts toward a limit on reading if it takes a lookup of its own: one page.</summary>
    internal const int UnreadRowBytes = 4 << 10;

    // A search of the keys reads this much at a time. An open iterator keeps memtables and deleted files alive.
    private const int SearchBatchBytes = 4 << 20;

    // What a row counts for besides its bytes, because a match takes two arrays and a place in a list.
    private const int SearchRowOverheadBytes = 128;

    private const int MaxLookupDivisor = 8;

    private readonly StateCache _cache;
    private readonly IStorageReader _disk;
    private readonly long _appliedIndex;
    private readonly List<Entry> _unapplied;
    private readonly EntryOverlay _overlay; // Those of _unapplied that the view includes.

    /// <summary>Pins a view. Call it on the replication loop.</summary>
    internal PinnedState(KeySource source, IStorageReader disk)
    {
        _cache = source.Cache;
        _disk = disk;
        _appliedIndex = _cache.Entries.AppliedIndex;
        _unapplied = _cache.Entries.Copy(static _ => true);
        _overlay = new(source.IncludesHidden ? _unapplied : _cache.Entries.Copy(static entry => entry.IsVisible));
        Source = source;
        Sequence = source.Changes.Sequence;
        Catalog = source.Catalog;
        Keyspace = _cache.Entries.OpenKeyspace(source.IncludesHidden);
    }

    /// <summary>The view that was pinned.</summary>
    public KeySource Source { get; }

    /// <summary>The <see cref="KeyChangeTracker.Sequence"/> at that moment.</summary>
    internal long Sequence { get; }

    internal object CacheIdentity => _cache.Identity;

    internal DatabaseCatalog Catalog { get; }

    internal KeyspaceSnapshot Keyspace { get; }

    /// <summary>The number of entries that <see cref="OpenTree"/> goes through.</summary>
    internal int EntryCount => _unapplied.Count;

    /// <inheritdoc cref="CacheTable.BudgetBytes"/>
    internal long CacheBytes => _cache.Table.BudgetBytes;

    /// <inheritdoc cref="StateCache.HasLargeData"/>
    internal bool HasLargeData => _cache.HasLargeData;

    /// <summary>Releases the snapshot of the storage engine.</summary>
    public void Dispose() => _disk.Dispose();

    /// <summary>Reads a <see cref="StoredKey"/>, even if it has expired.</summary>
    internal ReadResult Read(ReadOnlySpan<byte> key)
    {
        var hash = KeyComparer.HashKey(key);
        if (IsUnchanged(hash))
        {
            // A missing key is reported at the applied index, which may have moved on.
            var current = Source.Read(key, hash, cacheOnly: false, fillCache: true);
            if (IsUnchanged(hash) && (current.Value is not null || current.Position.Index <= Keyspace.Position.Index))
            {
                return current;
            }
        }

        return _overlay.Read(key) ?? _cache.Decode(_disk.Get(_cache.Family, key), _appliedIndex);
    }

    /// <summary>
    /// Lazily enumerates the stored keys in a range that match, even if they have expired. It goes through the disk
    /// instead of the cache, and copies nothing of the other keys.
    /// </summary>
    /// <param name="isMatch">Receives a <see cref="StoredKey"/>. It must not read the store.</param>
    internal IEnumerable<(ReadOnlyMemory<byte> Key, KeySummary Summary)> SearchKeys(
        KeyRange range, Func<ReadOnlySpan<byte>, bool> isMatch) =>
        _overlay.ScanKeys(range, isMatch, SearchDisk(range, isMatch)).Select(row => (row.Key, KeySummary.Of(row)));

    /// <summary>
    /// Describes the first keys of a range, even if they have expired, in no order. The limits apply to the rows on
    /// disk, and the unapplied keys among them come on top.
    /// </summary>
    /// <param name="unread">Receives instead the keys whose rows would take a disk read of their own.</param>
    /// <returns>The key at which the rest of the range starts; null if there is no more.</returns>
    internal byte[]? ReadKeyHeaders(
        KeyRange range, int maxRows, long maxBytes, List<KeyHeader> headers, List<ReadOnlyMemory<byte>> unread)
    {
        byte[]? next = null;
        var (start, end) = TreeId.Keys.ToStoredRange(range);
        var isOutdated = _overlay.CreateKeyFilter(start);
        if (HasLargeData)
        {
            _disk.ScanKeys(_cache.Family, start, end, Visit);
        }
        else
        {
            _disk.Scan(_cache.Family, start, end, isReverse: false, cacheOnly: false, Visit);
        }

        var written = _overlay.ScanKeys(range with { End = next ?? range.End }, static _ => true, applied: []);
        headers.AddRange(written.Select(static row => KeyHeader.Of(row)));
        return next;

        bool Visit(ReadOnlySpan<byte> key, ReadOnlySpan<byte> stored)
        {
            if (maxRows <= 0 || maxBytes <= 0)
            {
                next = key.ToArray();
                return false;
            }

            maxBytes -= key.Length + (stored.IsEmpty ? UnreadRowBytes : stored.Length);
            if (isOutdated(key))
            {
                return true;
            }

            maxRows--;
            if (stored.IsEmpty)
            {
                unread.Add(key.ToArray());
            }
            else
            {
                headers.Add(KeyHeader.OfStored(key, stored));
            }

            return true;
        }
    }

    /// <inheritdoc cref="StateCache.GetLatestChange"/>
    internal LogPosition GetLatestChange(TreeId id)
    {
        var writes = new List<Row>();
        return _overlay.FindLast(entry => id.CollectWrites(entry, writes) || writes.Count > 0)
            ?? _cache.Entries.GetPosition(_appliedIndex);
    }

    /// <summary>Returns a tree as of a log index. Its incomplete leaves must be filled by <see cref="Load"/>.</summary>
    internal RowTree OpenTree(TreeId id, long index)
    {
        var tree = RowTree.NotLoaded;
        var writes = new List<Row>();
        foreach (var entry in _unapplied.TakeWhile(entry => entry.Index <= index))
        {
            if (id.CollectWrites(entry, writes))
            {
                tree = RowTree.CreateEmpty(index);
            }
        }

        return tree.Write(writes, index);
    }

    /// <summary>Loads rows from disk into a tree from <see cref="OpenTree"/>, and returns their number.</summary>
    internal int Load(TreeId id, in LoadRequest request, ref RowTree tree)
    {
        var (rows, range) = request.Read(_disk, _cache.Family, id, cacheOnly: false);
        _cache.Table.Counters.AddMiss(rows.Count);
        tree = tree.Fill(range, rows);
        return rows.Count;
    }

    /// <summary>Frees the rows that <see cref="Load"/> can bring back, unless they have just been used.</summary>
    internal RowTree Evict(in RowTree tree) => new EvictEdit(from: [], long.MaxValue, _appliedIndex).Run(tree);

    // Only a hash keeps its value, which its summary needs.
    private IEnumerable<StateRow> SearchDisk(KeyRange range, Func<ReadOnlySpan<byte>, bool> isMatch)
    {
        var (start, end) = TreeId.Keys.ToStoredRange(range);
        var matches = new List<(byte[] Key, byte[]? Stored)>(); // Without the rows that the scan has omitted.
        var bytes = 0L;
        var rowCount = 0;
        while (KeyRange.IsBefore(start, end))
        {
            // Looking up the value of each match is faster than scanning all values only if few keys match.
            var needsValues = matches.Count > rowCount / MaxLookupDivisor;
            var from = start;
            start = end; // Unless the batch fills up.
            (bytes, rowCount) = (0, 0);
            matches.Clear();
            if (needsValues)
            {
                _disk.Scan(_cache.Family, from, end, isReverse: false, cacheOnly: false, Visit);
            }
            else
            {
                _disk.ScanKeys(_cache.Family, from, end, Visit);
            }

            foreach (var (key, stored) in matches)
            {
                yield return StateRow.Decode(key, stored ?? _disk.Get(_cache.Family, key)!);
            }
        }

        bool Visit(ReadOnlySpan<byte> key, ReadOnlySpan<byte> stored)
        {
            if (bytes >= SearchBatchBytes)
            {
                start = key.ToArray();
                return false;
            }

            bytes += SearchRowOverheadBytes + key.Length + stored.Length;
            rowCount++;
            if (isMatch(key))
            {
                var isWhole = stored.IsEmpty || StateRow.DecodeType(stored).HasFieldExpiry;
                var kept = isWhole ? stored : stored[..StateRow.HeaderBytes];
                matches.Add((key.ToArray(), kept.IsEmpty ? null : kept.ToArray()));
            }

            return true;
        }
    }

    private bool IsUnchanged(int hash) =>
        Source.Changes.IsUnchanged(hash, Sequence) && !Source.Changes.HasFlushed(Sequence);
}
