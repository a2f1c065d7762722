namespace KvStore.Storage;

/// <summary>
/// A live, thread-safe view of the keyspace that transactions read from: either <see cref="StateMachine.Visible"/> or
/// <see cref="StateMachine.LogTail"/>.
/// </summary>
/// <param name="random">The source of collection IDs.</param>
public sealed class KeySource(StateMachine state, bool includesHidden, Random random)
{
    /// <summary>The number of hashes beyond which <see cref="Prefetch"/> gains nothing.</summary>
    public const int MaxPrefetchCount = 16;

    /// <summary>Whether the view includes the entries that are not visible yet.</summary>
    internal bool IncludesHidden => includesHidden;

    /// <summary>Detects whether a key has changed since it was read.</summary>
    internal KeyChangeTracker Changes { get; } = state.Changes;

    /// <summary>The cluster's format version, which every node can read. See <see cref="FormatVersions"/>.</summary>
    public int Format => state.Format;

    /// <inheritdoc cref="StateMachine.HasEntriesInCache"/>
    public bool HasEntriesInCache => state.HasEntriesInCache;

    /// <summary>Roughly the size of the further entries that the quota and its overdraft have space for.</summary>
    public long WritableBytes
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    } = long.MaxValue;

    /// <summary>Whether there is a <see cref="BulkLoad"/> of any kind.</summary>
    internal bool IsBulkLoading => state.BulkLoad != BulkLoad.None;

    /// <inheritdoc cref="StateMachine.Cache"/>
    internal StateCache Cache => state.Cache;

    /// <inheritdoc cref="StateMachine.PartialCache"/>
    internal StateCache PartialCache => state.PartialCache;

    /// <summary>The latest catalog in the view.</summary>
    public DatabaseCatalog Catalog => PartialCache.Entries.GetCatalog(includesHidden);

    /// <inheritdoc cref="StateMachine.DefaultKeyspaceEvents"/>
    internal KeyspaceEventFlags DefaultKeyspaceEvents => state.DefaultKeyspaceEvents;

    /// <inheritdoc cref="StateMachine.Indexer"/>
    public object? Indexer => state.Indexer;

    /// <summary>The limits and the eviction policies that apply to the view.</summary>
    public EvictionSettings Eviction => GetEviction(Catalog);

    /// <inheritdoc cref="StateMachine.DefaultEviction"/>
    public EvictionSettings DefaultEviction => state.DefaultEviction;

    /// <summary>Whether all nodes can read the sizes of collections, and the eviction settings.</summary>
    public bool SupportsEviction => Format >= FormatVersions.Eviction;

    /// <inheritdoc cref="StateMachine.Accesses"/>
    internal AccessTable? Accesses => state.Accesses;

    /// <inheritdoc cref="StateMachine.IdleTimes"/>
    internal IdleTimes? IdleTimes => state.IdleTimes;

    /// <summary>An object that is replaced with the cache, as when the log is truncated.</summary>
    public object Generation => Cache.Identity;

    /// <summary>Pins the view as it is now. Call it on the replication loop, and dispose the result.</summary>
    public PinnedState Pin() => new(this, state.OpenReader());

    /// <summary>Computes the hash by which <see cref="MayHaveChanged"/> identifies a collection.</summary>
    public static int HashCollection(ByteString id) => TreeId.OfCollection(id).Hash;

    /// <summary>Brings keys that are about to be read into the processor's cache.</summary>
    /// <param name="hashes">The <see cref="StoredKey.Hash"/> of each key.</param>
    public void Prefetch(ReadOnlySpan<int> hashes) => PartialCache.Table.Prefetch(hashes);

    /// <summary>Like <see cref="Prefetch"/>, and also brings in the elements of small collections.</summary>
    /// <param name="keys">At most <see cref="MaxPrefetchCount"/>, as clients name them.</param>
    public void PrefetchCollections(int ns, ReadOnlySpan<ReadOnlyMemory<byte>> keys)
    {
        var table = PartialCache.Table;
        Span<int> hashes = stackalloc int[keys.Length];
        for (var i = 0; i < keys.Length; i++)
        {
            hashes[i] = StoredKey.Hash(ns, keys[i].Span);
        }

        table.Prefetch(hashes);
        Span<byte> prefix = stackalloc byte[1 + ElementRow.IdBytes];
        prefix[0] = ElementRow.Marker;
        for (var i = 0; i < keys.Length; i++)
        {
            if (table.Keys.TryRead(StoredKey.Encode(ns, keys[i]).Span, hashes[i], out var row) && !row.Type.IsInline)
            {
                CollectionMetadata.ReadId(row.Value.GetValueOrDefault().Span).CopyTo(prefix[1..]);
                hashes[i] = KeyComparer.HashKey(prefix);
            }
        }

        table.PrefetchTrees(hashes);
    }

    /// <summary>Borrows memory from the cache, which evicts rows to free it, or gives memory back.</summary>
    /// <param name="currentBytes">The result of the previous call for this loan; 0 for a new one.</param>
    /// <param name="wantedBytes">The new size of the loan; 0 to end it.</param>
    /// <returns>The size of the loan, which is less than was wanted if the cache cannot spare more.</returns>
    public long ResizeCacheLoan(long currentBytes, long wantedBytes) =>
        currentBytes == wantedBytes ? currentBytes : PartialCache.Table.ResizeLoan(currentBytes, wantedBytes);

    /// <summary>Reads one <see cref="StoredKey"/>, even if it has expired.</summary>
    /// <param name="cacheOnly">
    /// True to return <see cref="ReadResult.NotCached"/> instead of blocking on a disk read.
    /// </param>
    public ReadResult Read(ReadOnlySpan<byte> key, bool cacheOnly = false) =>
        Read(key, KeyComparer.HashKey(key), cacheOnly, fillCache: true);

    /// <inheritdoc cref="Read(ReadOnlySpan{byte}, bool)"/>
    /// <param name="fillCache">Whether a key that is read from disk may be cached.</param>
    /// <param name="values">Where the copy of a cached string goes; null for the heap.</param>
    public ReadResult Read(ReadOnlySpan<byte> key, int hash, bool cacheOnly, bool fillCache, ValueBuffer? values = null)
    {
        state.OnKeyRead();
        while (true)
        {
            var cache = Cache;
            var result = cache.Read(key, hash, includesHidden, cacheOnly, fillCache, values);
            if (!cache.IsRetired)
            {
                return result;
            }
        }
    }

    /// <summary>
    /// Returns whether a key may have been created in a namespace after a transaction began, even if it was then
    /// deleted again. False positives are possible.
    /// </summary>
    /// <param name="afterIndex">That transaction's <see cref="Transaction.StartIndex"/>.</param>
    /// <param name="since">Its <see cref="Transaction.StartSequence"/>.</param>
    public bool WasCreated(int ns, ReadOnlySpan<byte> key, long afterIndex, long since) =>
        Changes.WasCreated(StoredKey.Hash(ns, key), afterIndex, since);

    /// <summary>Returns whether the cache has been replaced after a change sequence number.</summary>
    public bool WasCacheReplaced(long since) => Changes.HasChangedAll(since);

    /// <summary>
    /// Returns whether a key may have been written or flushed in a namespace after a change sequence number. False
    /// positives are possible.
    /// </summary>
    public bool WasWritten(int ns, ReadOnlySpan<byte> key, long since) =>
        !Changes.IsUnchanged(StoredKey.Hash(ns, key), since) || Changes.HasFlushed(since);

    /// <summary>Returns whether a reserved collection may have changed after a change sequence number.</summary>
    /// <param name="hash">The collection's <see cref="HashCollection"/>.</param>
    /// <param name="since">The start sequence of the transaction that has read the collection.</param>
    public bool MayHaveChanged(int hash, long since) => !Changes.IsReservedUnchanged(hash, since);

    /// <summary>Returns the eviction settings that apply under a catalog.</summary>
    internal EvictionSettings GetEviction(DatabaseCatalog catalog) =>
        SupportsEviction ? catalog.Eviction.Over(DefaultEviction) : EvictionSettings.None;

    /// <summary>Reads a <see cref="StoredKey"/> if that takes no call to the storage engine.</summary>
    internal bool TryReadFromMemory(ReadOnlySpan<byte> key, int hash, ValueBuffer? values, out ReadResult result)
    {
        state.OnKeyRead();
        var cache = Cache;
        if (!cache.TryReadFromMemory(key, hash, includesHidden, out result, values: values) || cache.IsRetired)
        {
            return false;
        }

        cache.Table.Counters.AddHit();
        return true;
    }

    /// <inheritdoc cref="StateCache.ReadMany" path="/summary"/>
    /// <param name="results">Empty. It stays so if the cache is replaced meanwhile.</param>
    /// <param name="maxCached">How many of the keys that are read from disk may be cached.</param>
    internal void ReadMany(
        List<ReadOnlyMemory<byte>> keys, int maxCached, Dictionary<ReadOnlyMemory<byte>, ReadResult> results)
    {
        var cache = Cache;
        cache.ReadMany(keys, includesHidden, maxCached, results);
        if (cache.IsRetired)
        {
            results.Clear();
        }
    }

    /// <inheritdoc cref="StateMachine.OnKeyRead"/>
    internal void OnKeyRead() => state.OnKeyRead();

    /// <summary>Fills a buffer with the random bytes that make a new collection's ID unique.</summary>
    internal void GenerateId(Span<byte> id) => random.NextBytes(id);
}
