namespace KvStore.Storage;

/// <summary>
/// The keys of the namespace that a <see cref="Transaction"/> has selected: in order, with their types and TTLs but
/// without their values, and including the transaction's own writes. A key that has expired is left out whether or not
/// active expiration has deleted it.
/// </summary>
/// <remarks>
/// Using the keyspace makes the transaction conflict with every write that creates or deletes a key, or changes a key's
/// type or TTL.
/// </remarks>
public sealed class Keyspace
{
    // About what a key takes in the cached tree of all keys.
    private const int CachedBytesPerKey = 64;

    // A search loads that tree if it fits into the cache or, with large data, into this fraction of it.
    private const int MaxTreeDivisor = 4;

    // Otherwise it uses at most this fraction, which is enough for a narrow range.
    private const int SearchCacheDivisor = 64;
    private const int MaxCachedSearchKeys = 10_000; // Caching a key reads its value, which can take a disk read.

    private readonly Transaction _txn;
    private readonly OrderedRows _expiryIndex;
    private NamespaceCounts _counts;

    internal Keyspace(Transaction txn, KeyspaceSnapshot snapshot)
    {
        _txn = txn;
        _counts = snapshot.Counts;
        Rows = new OrderedRows(txn, TreeId.Keys, snapshot.Position.Index);
        _expiryIndex = new OrderedRows(txn, TreeId.ExpiryIndex, snapshot.Position.Index);
        foreach (var entry in snapshot.LaterEntries)
        {
            for (var i = 0; i < entry.KeyCount; i++)
            {
                var row = entry.GetRow(i);
                OnWrite(row.Key, KeySummary.Of(row));
            }
        }
    }

    /// <summary>
    /// One row per <see cref="StoredKey"/> of all namespaces, expired or not, for access by rank. Restrict it with
    /// <see cref="GetRange"/>, and pass a row to <see cref="Resolve"/> before using it.
    /// </summary>
    public OrderedRows Rows
    {
        get
        {
            _txn.Source.OnKeyRead(); // Unlike the counts, which monitoring reads.
            return field;
        }
    }

    /// <summary>The number of <see cref="Rows"/> in the selected namespace, in O(1).</summary>
    public long RowCount => _counts[_txn.Namespace].Keys;

    /// <summary>All namespaces that have keys, expired or not, including the abandoned ones.</summary>
    internal IEnumerable<int> Namespaces => _counts.Namespaces;

    private bool MayHaveOwnKeys => _txn.Catalog.Slots is not { HasForeignKeys: true } map || map.HasSlots(map.Self);

    /// <summary>
    /// Returns the range of the <see cref="Rows"/> in the selected namespace whose keys have a prefix.
    /// </summary>
    public KeyRange GetRange(ReadOnlyMemory<byte> prefix = default) => StoredKey.GetRange(_txn.Namespace, prefix);

    /// <summary>Lazily enumerates the live keys in a range, as clients name them.</summary>
    /// <param name="range">All or a part of <see cref="GetRange"/>.</param>
    public IEnumerable<(ReadOnlyMemory<byte> Key, KeySummary Summary)> Scan(KeyRange range, bool isReverse = false)
    {
        foreach (var row in Rows.Scan(range, isReverse, limit: MayHaveOwnKeys ? long.MaxValue : 0))
        {
            if (Resolve(row) is { } summary)
            {
                yield return (StoredKey.Decode(row.Key), summary);
            }
        }
    }

    /// <summary>Lazily enumerates the live keys in a range that match, in order and as clients name them.</summary>
    /// <param name="range">All or a part of <see cref="GetRange"/>.</param>
    /// <param name="isMatch">Receives a key as clients name it. It must not read the store.</param>
    public IEnumerable<ReadOnlyMemory<byte>> Search(KeyRange range, Func<ReadOnlySpan<byte>, bool> isMatch)
    {
        var cacheableKeys = _txn.Pinned?.CacheBytes / CachedBytesPerKey;
        var maxKeys = _txn.Pinned is { HasLargeData: true } ? cacheableKeys / MaxTreeDivisor : cacheableKeys;
        var mayBypassCache = RowCount > maxKeys && _txn.Budget.WriteCount == 0;
        var remaining = mayBypassCache
            ? Math.Min(cacheableKeys!.Value / SearchCacheDivisor, MaxCachedSearchKeys)
            : long.MaxValue;
        foreach (var row in Rows.Scan(range))
        {
            if (remaining-- == 0)
            {
                foreach (var found in SearchPastCache(range with { Start = row.Key }, isMatch))
                {
                    yield return found;
                }

                break;
            }

            var key = StoredKey.Decode(row.Key);
            if (isMatch(key.Span) && Resolve(row) is not null)
            {
                yield return key;
            }
        }
    }

    /// <summary>Returns whether any namespace has a key, even one that has expired.</summary>
    internal bool HasAnyRow() => _counts.Namespaces.Any(ns => _counts[ns].Keys > 0);

    /// <summary>Decodes one of the <see cref="Rows"/>, or returns null if its key has expired.</summary>
    public KeySummary? Resolve(in Row row)
    {
        var summary = KeySummary.Decode(row.Value.Span);
        return IsLive(StoredKey.Decode(row.Key).Span, summary) ? summary : null;
    }

    /// <summary>
    /// Counts the keys that <see cref="Scan"/> would list. Keys are not counted by slot, so this reads all of them
    /// while the shard also stores another shard's keys. Otherwise it is as fast as <see cref="Count"/>.
    /// </summary>
    public long CountOwnKeys() => _txn.Catalog.Slots is not { HasForeignKeys: true } ? Count().Keys
        : MayHaveOwnKeys ? Search(GetRange(), static _ => true).LongCount()
        : 0;

    /// <summary>
    /// Counts the live keys, also those of another shard. This takes constant time, plus O(log n) to discount the keys
    /// that await active expiration. Only while some hash has field TTLs does it look at each of those keys.
    /// </summary>
    /// <returns>
    /// The counts. <see cref="KeyCounts.ExpirySumMs"/> is an estimate while expired keys await deletion.
    /// </returns>
    public KeyCounts Count()
    {
        var counts = _counts[_txn.Namespace];
        if (counts is { KeysWithExpiry: 0, HashesWithFieldExpiry: 0 })
        {
            return counts;
        }

        var end = ExpiryIndexRow.GetDueRange(_txn.Namespace, long.MaxValue - 1).End;
        var expired = _txn.CountExpired(_expiryIndex, GetDueRange(), end, ExpiryIndexRow.GetExpiry);
        if (counts.HashesWithFieldExpiry == 0)
        {
            var expirySumMs = counts.ExpirySumMs - ((Int128)expired * _txn.StartTimeMs);
            return new KeyCounts(counts.Keys - expired, counts.KeysWithExpiry - expired, 0, expirySumMs);
        }

        foreach (var key in ScanDue())
        {
            if (Rows.Find(key.Span) is { } row && Resolve(row) is null)
            {
                counts = counts.Replace(KeySummary.Decode(row.Value.Span), KeySummary.Missing);
            }
        }

        return counts;
    }

    /// <summary>Lazily enumerates the stored keys that have expired or may have expired fields, oldest first.</summary>
    internal IEnumerable<ReadOnlyMemory<byte>> ScanDue() =>
        _counts[_txn.Namespace] is { KeysWithExpiry: 0, HashesWithFieldExpiry: 0 }
            ? []
            : _expiryIndex.Scan(GetDueRange()).Select(row => ExpiryIndexRow.GetKey(row.Key));

    /// <summary>Lazily enumerates the namespace's rows in the expiry index, from a name or from the first.</summary>
    internal RowCursor ScanExpiryIndex(byte[]? start)
    {
        var range = ExpiryIndexRow.GetDueRange(_txn.Namespace, long.MaxValue - 1);
        return _expiryIndex.Scan(new KeyRange(start is null ? range.Start : start, KeyRange.WithPrefix(range.End).End));
    }

    /// <summary>Reflects a write of the transaction to a stored key in any namespace.</summary>
    internal void OnWrite(ReadOnlyMemory<byte> key, KeySummary summary)
    {
        var previous = Rows.Find(key.Span) is { } row ? KeySummary.Decode(row.Value.Span) : KeySummary.Missing;
        if (previous == summary)
        {
            return;
        }

        _counts = _counts.Replace(key.Span, previous, summary);
        if (previous.NextExpiryMs > 0)
        {
            _expiryIndex.Delete(ExpiryIndexRow.CreateName(previous.NextExpiryMs, key.Span));
        }

        if (summary.NextExpiryMs > 0)
        {
            _expiryIndex.Put(ExpiryIndexRow.CreateName(summary.NextExpiryMs, key.Span), default);
        }

        if (summary.Exists)
        {
            Rows.Put(key, summary.Encode().Memory);
        }
        else
        {
            Rows.Delete(key);
        }
    }

    /// <summary>Reflects that the transaction has deleted all keys.</summary>
    internal void OnDeleteAll()
    {
        _counts = default;
        Rows.Detach();
        _expiryIndex.Detach();
    }

    private IEnumerable<ReadOnlyMemory<byte>> SearchPastCache(KeyRange range, Func<ReadOnlySpan<byte>, bool> isMatch)
    {
        foreach (var (stored, summary) in _txn.Pinned!.SearchKeys(range, IsStoredMatch))
        {
            var key = StoredKey.Decode(stored);
            if (IsLive(key.Span, summary))
            {
                yield return key;
            }

            if (_txn.Budget.IsTooLarge)
            {
                break;
            }
        }

        bool IsStoredMatch(ReadOnlySpan<byte> stored)
        {
            _txn.Budget.ChargeScannedRow(bytes: 0);
            return isMatch(stored[StoredKey.GetPrefixBytes(stored)..]);
        }
    }

    private KeyRange GetDueRange() => ExpiryIndexRow.GetDueRange(_txn.Namespace, _txn.StartTimeMs);

    // If only fields have expired, the hash lives on unless they were all of its fields.
    private bool IsLive(ReadOnlySpan<byte> key, KeySummary summary) => !_txn.Catalog.IsForeign(key)
        && !_txn.Clock.HasExpired(summary.ExpiresAtMs)
        && (!_txn.Clock.HasExpired(summary.FieldExpiryMs) || _txn.Read(key).Value is not null);
}
