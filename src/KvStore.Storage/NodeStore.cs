namespace KvStore.Storage;

/// <summary>
/// A node's storage: the Raft log, the hard state, the state machine (the latest version of each key up to the applied
/// index), and the <see cref="StateCache"/> over it.
/// </summary>
/// <remarks>
/// The replication loop is the only writer. Members are for that thread unless they are documented as thread-safe.
/// Other threads read through <see cref="Visible"/> and <see cref="LogTail"/>.
/// </remarks>
public sealed partial class NodeStore : IDisposable
{
    /// <summary>The size of the cache unless a caller chooses one.</summary>
    public const long DefaultCacheBytes = 256 << 20;

    private const int BlockCacheShare = 8; // The divisor that gives RocksDB's block cache its part of the cache.

    // A cached row costs the process about twice its size, because the rows that were replaced or evicted stay on the
    // heap until a full garbage collection, and leave gaps after it.
    private const int HeapOverheadFactor = 2;

    // The keys of the Meta column family.
    private static readonly byte[] OwnerKey = "store"u8.ToArray();
    private static readonly byte[] HardStateKey = "raft"u8.ToArray();
    private static readonly byte[] AppliedIndexKey = "applied"u8.ToArray();
    private static readonly byte[] ApplyIntentKey = "applying"u8.ToArray(); // The last index of the latest ingestion.
    private static readonly byte[] ActiveFamilyKey = "active"u8.ToArray(); // 0 for StateA, 1 for StateB.
    private static readonly byte[] RestoringKey = "restoring"u8.ToArray(); // Present until a restore has finished.
    private static readonly byte[] IdempotencyKeyPrefix = "key/"u8.ToArray(); // Followed by the entry's index.

    // An upper bound for range deletions. No stored key starts with 0xFF; see StoredKey.
    private static readonly byte[] MaxKey = [.. Enumerable.Repeat((byte)0xFF, 1100)];

    private readonly IStorageEngine _engine;
    private readonly TruncatedEntryArchive? _archive;
    private readonly long _cacheBytes;
    private readonly bool _areCountsSuspect; // True while recovery finishes an apply, which must not store counts.
    private readonly CacheCounters _cacheCounters = new();
    private IStorageBatch? _pendingBatch; // The changes that the next Commit makes durable.
    private volatile StateCache _cache;
    private StateCache? _incomingCache; // For a complete snapshot, which the next Commit publishes to readers.

    private NodeStore(
        IStorageEngine engine, string storeId, Random random, TruncatedEntryArchive? archive, long cacheBytes)
    {
        _engine = engine;
        _archive = archive;
        _cacheBytes = cacheBytes;
        StoreId = storeId;
        Changes = new KeyChangeTracker(cacheBytes);
        Visible = new KeySource(this, includesHidden: false, random);
        LogTail = new KeySource(this, includesHidden: true, random);

        HardState = LoadHardState();
        AppliedIndex = ReadMetaIndex(AppliedIndexKey);
        Lineage = AppliedIndex == 0
            ? [new Baseline { StoreId = storeId }]
            : HardStateRow.DecodeLineage(engine.Get(ColumnFamily.Meta, HardStateKey));
        DurableAppliedIndex = AppliedIndex;
        var family = engine.Get(ColumnFamily.Meta, ActiveFamilyKey) is [1] ? ColumnFamily.StateB : ColumnFamily.StateA;
        _cache = CreateCache(family, LoadCounts(family));
        LoadIdempotencyKeys();
        InitialComparisonProgress = engine.Get(ColumnFamily.Meta, ComparisonProgressKey);
        Bounds = LoadLog();

        // After a crash during ingestion, the state machine may contain rows past the applied index. Finish that apply.
        var intendedIndex = ReadMetaIndex(ApplyIntentKey);
        if (AppliedIndex < intendedIndex)
        {
            _areCountsSuspect = true; // The entries may have been counted against such rows.
            Apply(intendedIndex, int.MaxValue);
            Bounds = Bounds with { AppliedIndex = AppliedIndex };
            RebuildCache(LastIndex, RecomputeCounts(family));
            _areCountsSuspect = false;
        }

        // The inactive family may hold a partial snapshot, or the state machine that a snapshot replaced.
        Clear(InactiveFamily);
    }

    /// <summary>A random ID generated with the store, by which the cluster detects a replaced or wiped disk.</summary>
    public string StoreId { get; private set; }

    /// <summary>What applies while <see cref="DatabaseCatalog.KeyspaceEvents"/> is null. Set at startup.</summary>
    public KeyspaceEventFlags DefaultKeyspaceEvents { get; set; }

    /// <summary>The most recently saved Raft hard state.</summary>
    public HardState HardState
    {
        get;
        private set
        {
            var terms = LogTerms.From(value.Terms);
            field = value;
            Terms = terms;
        }
    }

    /// <summary>The first index of each term in the saved hard state. Thread-safe.</summary>
    public LogTerms Terms { get; private set; } = LogTerms.Empty;

    /// <summary>The extent of the log when the store was opened.</summary>
    public LogBounds Bounds { get; }

    /// <summary>The index of the last entry applied to the state machine.</summary>
    public long AppliedIndex { get; private set; }

    /// <summary>The applied index as of the last fsync. The log must not be compacted beyond it.</summary>
    public long DurableAppliedIndex { get; private set; }

    /// <summary>The index of the last entry in the log.</summary>
    public long LastIndex => LatestCache.LastIndex;

    /// <summary>The idempotency keys of recent entries.</summary>
    public IdempotencyKeys Idempotency { get; } = new();

    /// <summary>Tracks changes to both <see cref="Visible"/> and <see cref="LogTail"/>. Thread-safe.</summary>
    internal KeyChangeTracker Changes { get; }

    /// <summary>
    /// Called on the replication loop with each entry that becomes visible, and with null when any key may have
    /// changed because the log was truncated or a snapshot was installed.
    /// </summary>
    public Action<Entry?>? OnVisible { get; set; }

    /// <inheritdoc cref="IStorageEngine.OnCorruption"/>
    public Action<CorruptionException>? OnCorruption { set => _engine.OnCorruption = value; }

    /// <inheritdoc cref="IStorageEngine.Closed"/>
    public Task Closed => _engine.Closed;

    // The replication loop sees an installed snapshot before it is durable. Readers do not.
    private StateCache LatestCache => _incomingCache ?? _cache;

    private IStorageBatch PendingBatch => _pendingBatch ??= _engine.CreateBatch();

    private ColumnFamily InactiveFamily =>
        _cache.Family == ColumnFamily.StateA ? ColumnFamily.StateB : ColumnFamily.StateA;

    /// <summary>Opens or creates the RocksDB-backed store in a data directory.</summary>
    /// <param name="nodeId">The node that must own the store, or null to open it regardless of its owner.</param>
    /// <param name="cacheBytes">The memory for cached rows and for RocksDB's block cache together.</param>
    /// <param name="isDamaged">Whether the store is known to be damaged, and must stay writable regardless.</param>
    /// <param name="quotaBytes">The node's quota, to which a small store scales its files; null for none.</param>
    /// <exception cref="StorageException">
    /// The store is corrupt, locked, too old, too new, or another node's. The message tells the operator what to do.
    /// </exception>
    public static NodeStore Open(
        string directory,
        string? nodeId,
        long cacheBytes = DefaultCacheBytes,
        bool isDamaged = false,
        long? quotaBytes = null)
    {
        var blockCacheBytes = cacheBytes / BlockCacheShare;
        var databasePath = Path.Combine(directory, DataDirectory.DatabaseName);
        var engine = new RocksDbEngine(databasePath, blockCacheBytes, isDamaged, quotaBytes);
        try
        {
            var archive = new TruncatedEntryArchive(Path.Combine(directory, "cut"));
            return Open(engine, nodeId, Random.Shared, archive, cacheBytes - blockCacheBytes);
        }
        catch
        {
            engine.Dispose();
            throw;
        }
    }

    /// <summary>Opens or creates the store in a storage engine.</summary>
    /// <param name="random">The source of store and collection IDs. Any thread that runs a transaction uses it.</param>
    /// <param name="archive">Receives truncated entries, or null to discard them.</param>
    /// <param name="cacheBytes">The memory for cached rows.</param>
    /// <inheritdoc cref="Open(string, string?, long, bool, long?)"/>
    internal static NodeStore Open(
        IStorageEngine engine,
        string? nodeId,
        Random random,
        TruncatedEntryArchive? archive = null,
        long cacheBytes = DefaultCacheBytes)
    {
        var storedOwner = engine.Get(ColumnFamily.Meta, OwnerKey);
        var owner = storedOwner is null
            ? new StoreOwner { StoreId = random.GetHexString(32, lowercase: true) }
            : StoreOwner.Parser.ParseFrom(storedOwner);
        if (nodeId is not null && owner.NodeId.Length > 0 && owner.NodeId != nodeId)
        {
            throw new StorageException(
                $"The store belongs to node '{owner.NodeId}', but NODE_ID is '{nodeId}'. "
                + $"Set NODE_ID={owner.NodeId}, or give this node its own DATA_DIR.");
        }

        if (engine.Get(ColumnFamily.Meta, RestoringKey) is not null)
        {
            throw new StorageException(
                "The store is the result of a restore that did not finish. Empty DATA_DIR, and restore again.");
        }

        // Load first, so that a store that this release cannot read is left untouched.
        var store = new NodeStore(engine, owner.StoreId, random, archive, cacheBytes);
        if (owner.NodeId.Length == 0)
        {
            // A new or restored store belongs to the first node that starts with it.
            owner.NodeId = nodeId ?? "";
            using var batch = engine.CreateBatch();
            batch.Put(ColumnFamily.Meta, OwnerKey, owner.ToByteArray());
            engine.Commit(batch);
        }

        return store;
    }

    /// <summary>Enforces Rule 16: a node must not touch data in a format that it cannot read.</summary>
    public static void ThrowIfFormatUnsupported(int format, string subject)
    {
        if (format > FormatVersions.Latest)
        {
            throw new StorageException(
                $"{subject} was written by a newer release: it has format {format}, and this release reads formats "
                + $"up to {FormatVersions.Latest}. Use the newer release.");
        }
    }

    /// <summary>
    /// Replaces the store ID, so that the cluster treats this node as a learner. The change becomes durable with the
    /// next <see cref="Commit"/>.
    /// </summary>
    public void SetStoreId(string storeId)
    {
        var owner = StoreOwner.Parser.ParseFrom(_engine.Get(ColumnFamily.Meta, OwnerKey));
        owner.StoreId = storeId;
        StoreId = storeId;
        PendingBatch.Put(ColumnFamily.Meta, OwnerKey, owner.ToByteArray());
    }

    /// <summary>Makes all appends, truncations and snapshots since the last call durable, with one fsync.</summary>
    /// <param name="hardState">The new hard state, or null if it is unchanged.</param>
    /// <returns>False if there was nothing to write.</returns>
    /// <exception cref="StorageException">The state of the disk is unknown. No write may follow.</exception>
    public bool Commit(HardState? hardState)
    {
        if (hardState is not null)
        {
            SaveHardState(hardState);
        }

        if (_pendingBatch is null)
        {
            return false;
        }

        _engine.Commit(_pendingBatch, sync: true);
        DurableAppliedIndex = AppliedIndex;
        _pendingBatch.Dispose();
        _pendingBatch = null;
        if (_incomingCache is not null)
        {
            Publish(_incomingCache); // Readers switch to the snapshot here.
            _incomingCache = null;
            Clear(InactiveFamily);
        }

        return true;
    }

    /// <inheritdoc cref="IStorageEngine.MeasureDisk"/>
    public DiskUsage? MeasureDisk() => _engine.MeasureDisk(_cache.Family);

    /// <inheritdoc cref="IStorageEngine.SetShortOfSpace"/>
    public void SetShortOfSpace(bool isShort) => _engine.SetShortOfSpace(isShort);

    /// <summary>Exposes an entry's writes through <see cref="Visible"/>. Does nothing if they are exposed.</summary>
    public void MakeVisible(long index)
    {
        if (LatestCache.GetEntry(index) is not { IsVisible: false } target)
        {
            return;
        }

        // A change of the catalog is a barrier. A later write that overtook it would appear in the wrong database, and
        // if it overtook an earlier write, a swap would bring in keys in a state that their new database never had.
        if (target.Catalog.Index > LatestCache.GetCatalog(includeHidden: false).Index)
        {
            for (var earlier = LatestCache.AppliedIndex + 1; earlier <= target.Catalog.Index; earlier++)
            {
                Expose(LatestCache.GetEntry(earlier)!);
            }
        }

        Expose(target);

        void Expose(UnappliedEntry entry)
        {
            if (!entry.IsVisible)
            {
                LatestCache.MakeVisible(entry);
                OnVisible?.Invoke(entry.Entry);
            }
        }
    }

    public void Dispose()
    {
        _pendingBatch?.Dispose();
        _applyInProgress?.Batch.Dispose();
        _applyInProgress?.SortedBatch?.Dispose();
        ResetIncomingRows();
        _engine.Dispose();
    }

    private static byte[] CreateIdempotencyRowKey(IdempotencyRow row) =>
        [.. IdempotencyKeyPrefix, .. ToBigEndian(row.Index)];

    private static byte[] ToBigEndian(long number)
    {
        var bytes = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(bytes, number);
        return bytes;
    }

    private StateCache CreateCache(ColumnFamily family, NamespaceCounts counts) =>
        new(
            _engine,
            family,
            AppliedIndex,
            counts,
            new CacheTable(_cacheBytes / HeapOverheadFactor, _cacheCounters),
            Changes,
            () => Terms);

    // Replaces the cache with one that holds only the unapplied entries up to an index.
    private void RebuildCache(long lastIndex, NamespaceCounts appliedCounts)
    {
        var cache = CreateCache(LatestCache.Family, appliedCounts);
        UnappliedBytes = 0;
        BlockBytes = 0;
        foreach (var entry in LatestCache.Entries[..(int)(lastIndex - AppliedIndex)])
        {
            cache.Add(entry.Entry);
            CountUnapplied(entry.Entry, sign: 1);
            if (entry.IsVisible)
            {
                cache.MakeVisible(cache.Entries[^1]);
            }
        }

        if (_incomingCache is null)
        {
            Publish(cache);
        }
        else
        {
            _incomingCache = cache;
        }
    }

    private void Publish(StateCache cache)
    {
        var previous = _cache;
        Changes.BeginChangeAll();
        _cache = cache;
        previous.IsRetired = true;
        Changes.EndChange();
        OnVisible?.Invoke(null);
    }

    private long ReadMetaIndex(byte[] key) =>
        _engine.Get(ColumnFamily.Meta, key) is { } value ? BinaryPrimitives.ReadInt64BigEndian(value) : 0;

    private void LoadIdempotencyKeys()
    {
        using var meta = _engine.OpenView(ColumnFamily.Meta);
        var rows = meta.Rows(IdempotencyKeyPrefix).TakeWhile(row => row.Key.AsSpan().StartsWith(IdempotencyKeyPrefix));
        foreach (var (_, value) in rows)
        {
            Idempotency.Apply(IdempotencyRow.Parser.ParseFrom(value));
        }
    }

    private void ApplyIdempotency(IStorageBatch batch, IdempotencyRow row)
    {
        batch.Put(ColumnFamily.Meta, CreateIdempotencyRowKey(row), row.ToByteArray());
        if (Idempotency.Apply(row) is { } evicted)
        {
            batch.Delete(ColumnFamily.Meta, CreateIdempotencyRowKey(evicted));
        }
    }

    private void Clear(ColumnFamily family)
    {
        using var view = _engine.OpenView(family);
        if (!view.Rows().Any())
        {
            // A needless range tombstone would overlap the files ingested next and make the engine rewrite them.
            return;
        }

        using var batch = _engine.CreateBatch();
        batch.DeleteRange(family, [], MaxKey);
        _engine.Commit(batch, sync: false);
    }
}
