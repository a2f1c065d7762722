namespace KvStore.Storage;

/// <summary>
/// A node's storage: the <see cref="Log"/>, the <see cref="State"/> machine and the <see cref="Snapshots"/> that
/// replace both, in one engine. The store opens them, keeps them in step, and commits their changes with one fsync.
/// </summary>
/// <remarks>
/// The replication loop is the only writer. Members are for that thread unless they are documented as thread-safe.
/// </remarks>
public sealed class NodeStore : IDisposable
{
    /// <summary>
    /// How many fsyncs in a row one write to the disk may need, with some margin. Most need one. On RocksDB, up to
    /// five were measured for a write that starts a new WAL file, and twelve for an ingestion of SST files.
    /// </summary>
    public const int MaxSyncsPerWrite = 20;

    /// <summary>The size of the cache unless a caller chooses one.</summary>
    public const long DefaultCacheBytes = 256 << 20;

    private readonly IStorageEngine _engine;
    private readonly PendingBatch _batch;
    private readonly TruncatedEntryArchive? _archive;

    private NodeStore(
        IStorageEngine engine, string storeId, Random random, TruncatedEntryArchive? archive, long cacheBytes)
    {
        _engine = engine;
        _archive = archive;
        _batch = new PendingBatch(engine);
        StoreId = storeId;
        Log = new LogStore(engine, _batch, storeId);
        State = new StateMachine(engine, _batch, Log, random, cacheBytes);
        Snapshots = new SnapshotInstaller(engine, Log, State);
        InitialComparisonProgress = engine.Get(ColumnFamily.Meta, MetaRow.ComparisonProgressKey);
        Bounds = State.Recover();
    }

    /// <summary>The Raft log and the hard state.</summary>
    public LogStore Log { get; }

    /// <summary>The keyspace, with the entries that have not been applied yet.</summary>
    public StateMachine State { get; }

    /// <summary>Receives the snapshots that replace the log and the state machine.</summary>
    public SnapshotInstaller Snapshots { get; }

    /// <summary>A random ID generated with the store, by which the cluster detects a replaced or wiped disk.</summary>
    public string StoreId { get; private set; }

    /// <summary>The extent of the log when the store was opened.</summary>
    public LogBounds Bounds { get; }

    /// <summary>What <see cref="SaveComparisonProgress"/> had stored when the store was opened, if anything.</summary>
    public byte[]? InitialComparisonProgress { get; }

    /// <inheritdoc cref="IStorageEngine.OnCorruption"/>
    public Action<CorruptionException>? OnCorruption { set => _engine.OnCorruption = value; }

    /// <summary>Identifies the write to the disk that is in progress; 0 if there is none. Thread-safe.</summary>
    public long PendingWriteNumber => _engine.PendingCommitNumber;

    /// <inheritdoc cref="IStorageEngine.Closed"/>
    internal Task Closed => _engine.Closed;

    /// <summary>Whether the store is restored, or the source of a recovery, and has not led since.</summary>
    internal bool BeginsNewHistory => Log.HardState switch
    {
        { ClusterId: "" } => State.AppliedIndex > 0,
        { Configs: [.., var old, { Config.FormerClusterIds: not null } last] } => last.Index == State.LastIndex
            && last.Config.ClusterId != old.Config.ClusterId
            && last.Config.Members[0].StoreId == StoreId,
        _ => false,
    };

    /// <summary>Opens or creates the RocksDB-backed store in a data directory.</summary>
    /// <param name="nodeId">The node that must own the store, or null to open it regardless of its owner.</param>
    /// <param name="cacheBytes">The memory for cached rows and for RocksDB together.</param>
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
        var databasePath = Path.Combine(directory, DataDirectory.DatabaseName);
        var archivePath = Path.Combine(directory, "cut");

        // A copy can have made these readable. The directory itself can be a mount point, or shared with other data.
        PrivateFiles.RestrictTree(databasePath);
        PrivateFiles.RestrictTree(archivePath);
        PrivateFiles.RestrictTree(Path.Combine(directory, DataDirectory.SetAsideName));

        // RocksDB fsyncs its own directory, but not that directory's entry in the parent.
        DurableFile.CreateDirectory(databasePath);
        var engine = new RocksDbEngine(databasePath, cacheBytes, isDamaged, quotaBytes);
        try
        {
            var archive = new TruncatedEntryArchive(archivePath);
            return Open(engine, nodeId, Random.Shared, archive, cacheBytes - engine.MeasureMemory().ReservedBytes);
        }
        catch
        {
            engine.Dispose();
            throw;
        }
    }

    /// <summary>Opens a store that is always empty, on which a node can report why its own cannot be opened.</summary>
    /// <param name="nodeId">The node's ID.</param>
    /// <param name="random">The source of the store's ID.</param>
    public static NodeStore OpenPlaceholder(string nodeId, Random random) =>
        Open(new PlaceholderEngine(), nodeId, random);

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
        var storedOwner = engine.Get(ColumnFamily.Meta, MetaRow.OwnerKey);
        var owner = storedOwner is null
            ? new StoreOwner { StoreId = random.GetHexString(32, lowercase: true) }
            : StoreOwner.Parser.ParseFrom(storedOwner);
        if (nodeId is not null && owner.NodeId.Length > 0 && owner.NodeId != nodeId)
        {
            throw new StorageException(
                $"The store belongs to node '{owner.NodeId}', but NODE_ID is '{nodeId}'. "
                + $"Set NODE_ID={owner.NodeId}, or give this node its own DATA_DIR.");
        }

        if (engine.Get(ColumnFamily.Meta, MetaRow.RestoringKey) is not null)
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
            batch.Put(ColumnFamily.Meta, MetaRow.OwnerKey, owner.ToByteArray());
            engine.Commit(batch);
        }

        return store;
    }

    /// <summary>
    /// Replaces the store ID, so that the cluster treats this node as a learner. The change becomes durable with the
    /// next <see cref="Commit"/>.
    /// </summary>
    public void SetStoreId(string storeId)
    {
        var owner = StoreOwner.Parser.ParseFrom(_engine.Get(ColumnFamily.Meta, MetaRow.OwnerKey));
        owner.StoreId = storeId;
        StoreId = storeId;
        _batch.Changes.Put(ColumnFamily.Meta, MetaRow.OwnerKey, owner.ToByteArray());
    }

    /// <summary>
    /// Appends a placeholder for a configuration entry. The configuration itself is stored in the hard state.
    /// </summary>
    public void AppendConfig(long index, long term, long timeMs)
    {
        var entry = new Entry { Index = index, Term = term, IsConfig = true, TimeMs = timeMs };
        State.Add(entry);
        Log.Append(new LogSlice(index, 1, new EntryBatch { Entries = { entry } }.ToByteString()));
    }

    /// <summary>Moves the store to a new cluster, with one fsync. It must be opened again afterwards.</summary>
    /// <param name="recovery">The new cluster, whose predecessor the store must belong to.</param>
    /// <param name="nodeId">The node that owns the store.</param>
    /// <param name="wallClockMs">The time in Unix milliseconds.</param>
    /// <param name="random">The source of a new store ID.</param>
    public void Recover(ClusterRecovery recovery, string nodeId, long wallClockMs, Random random)
    {
        if (nodeId != recovery.SourceId)
        {
            SetStoreId(random.GetHexString(32, lowercase: true));
            Commit(recovery.ApplyToOther(Log.HardState));
            return;
        }

        var state = recovery.ApplyToSource(Log.HardState, Bounds.LastIndex, StoreId, wallClockMs);
        AppendConfig(state.CommitIndex, state.Term, Math.Max(Bounds.TimeMs, state.ClusterTimeMs));
        Commit(state);
    }

    /// <summary>Archives the entries after <paramref name="lastIndex"/> and removes them from the log.</summary>
    public void Truncate(long lastIndex)
    {
        Invariant.Check(
            lastIndex >= State.ApplyingIndex,
            $"Leader Completeness: cannot truncate after {lastIndex}, below the applied {State.ApplyingIndex}.");
        Invariant.Check(
            lastIndex >= Log.HardState.CommitIndex,
            $"Leader Completeness: cannot truncate after {lastIndex}; {Log.HardState.CommitIndex} is committed.");
        Log.Truncate(lastIndex);
        var truncated = State.Truncate(lastIndex);
        _archive?.Save(truncated, State.GetCatalogAt(lastIndex));
    }

    /// <summary>Makes the next <see cref="Commit"/> sync the applies so far, even if nothing else changes.</summary>
    public void RequestDurableApplies()
    {
        if (Log.DurableAppliedIndex < State.AppliedIndex)
        {
            RequestSync();
        }
    }

    /// <summary>Makes the next <see cref="Commit"/> write and sync, even if nothing changes.</summary>
    public void RequestSync() => Log.SaveHardState(Log.HardState);

    /// <summary>Makes all appends, truncations and snapshots since the last call durable, with one fsync.</summary>
    /// <param name="hardState">The new hard state, or null if it is unchanged.</param>
    /// <returns>False if there was nothing to write.</returns>
    /// <exception cref="StorageException">The state of the disk is unknown. No write may follow.</exception>
    public bool Commit(HardState? hardState)
    {
        Snapshots.DiscardIfObsolete();
        if (hardState is not null)
        {
            Log.SaveHardState(hardState);
        }

        if (_batch.IsEmpty)
        {
            return false;
        }

        Invariant.Check(
            Log.LastIndex == State.LastIndex,
            $"Log Matching: the log ends at index {Log.LastIndex} on disk, but at {State.LastIndex} in memory.");
        Invariant.Check(
            State.AppliedIndex >= Log.DurableAppliedIndex,
            $"Durability: the applied index fell from {Log.DurableAppliedIndex} to {State.AppliedIndex}.");
        _batch.Commit();
        Log.DurableAppliedIndex = State.AppliedIndex;
        State.OnCommitted();
        return true;
    }

    /// <summary>Returns the entry at an index, or null if the index is past the end of the log.</summary>
    /// <exception cref="StorageException">The entry is missing from the log.</exception>
    public Entry? ReadEntry(long index) =>
        index > State.LastIndex
            ? null
            : (State.HasEntriesInCache ? State.Entries.Find(index)?.Entry : null) ?? Log.ReadEntry(index);

    /// <summary>Opens a snapshot of the state machine at the applied index, for transfer to another node.</summary>
    /// <param name="chunkBytes">The approximate size of each chunk.</param>
    /// <param name="maxBlockBytes">The size above which a row is spread over chunks.</param>
    public SnapshotReader OpenSnapshot(int chunkBytes, int maxBlockBytes = int.MaxValue)
    {
        Invariant.Check(
            !State.HasPendingSnapshot,
            $"Durability: the snapshot at {State.AppliedIndex} would be passed on before it is durable.");
        return OpenApplied(new SnapshotChunk { Lineage = { Log.Lineage } }, chunkBytes, maxBlockBytes);
    }

    /// <summary>
    /// Opens a backup of everything in the log. Uncommitted entries are included: a backup is restored when the
    /// cluster is gone, and no node is left that knows which of them were committed.
    /// </summary>
    /// <param name="timeMs">The current cluster time.</param>
    /// <param name="chunkBytes">The approximate size of each chunk.</param>
    public SnapshotReader OpenBackup(long timeMs, int chunkBytes)
    {
        var unapplied = State.Entries.Copy(_ => true);
        var firstChunk = CreateFirstBackupChunk(Log.Terms, timeMs);
        var idempotencyRows = State.Idempotency.CopyApplied(State.AppliedIndex)
            .Concat(unapplied.SelectMany(IdempotencyKeys.CreateRows));
        var view = new StateView(State.OpenRows(), unapplied) { Index = State.LastIndex };
        return new SnapshotReader(view, firstChunk, idempotencyRows, chunkBytes) { MaxRawBlockBytes = 2 * chunkBytes };
    }

    /// <summary>Opens a backup of the state machine at the applied index, which has only committed data.</summary>
    /// <param name="nowMs">The current cluster time.</param>
    /// <param name="chunkBytes">The approximate size of each chunk.</param>
    public SnapshotReader OpenAppliedBackup(long nowMs, int chunkBytes)
    {
        // The state lasted until the next entry, so a restore to a later time must replay the log.
        var timeMs = State.Entries.Find(State.AppliedIndex + 1)?.Entry.TimeMs ?? nowMs;
        var firstChunk = CreateFirstBackupChunk(Log.Terms.Truncate(State.AppliedIndex), timeMs);
        return OpenApplied(firstChunk, chunkBytes, maxBlockBytes: 2 * chunkBytes);
    }

    /// <inheritdoc cref="IStorageEngine.MeasureDisk"/>
    public DiskUsage? MeasureDisk() => _engine.MeasureDisk(State.Family);

    /// <inheritdoc cref="IStorageEngine.SetShortOfSpace"/>
    public void SetShortOfSpace(bool isNearQuota, bool isDiskLow) => _engine.SetShortOfSpace(isNearQuota, isDiskLow);

    /// <inheritdoc cref="IStorageEngine.ObserveLoad"/>
    public void ObserveLoad(Func<bool> isBusy) => _engine.ObserveLoad(isBusy);

    /// <inheritdoc cref="IStorageEngine.ListFiles"/>
    public IReadOnlyList<LiveFile> ListFiles(bool persistMemtables) => _engine.ListFiles(persistMemtables);

    /// <summary>Stores how far the comparison has come.</summary>
    public void SaveComparisonProgress(ReadOnlySpan<byte> progress, bool sync)
    {
        using var batch = _engine.CreateBatch();
        batch.Put(ColumnFamily.Meta, MetaRow.ComparisonProgressKey, progress);
        _engine.Commit(batch, sync);
    }

    /// <summary>Closes the store, and discards the changes that have not been committed.</summary>
    public void Dispose()
    {
        _batch.Dispose();
        State.Close();
        Snapshots.DiscardRows();
        _engine.Dispose();
    }

    /// <summary>
    /// Marks the store as an unfinished restore, which cannot be opened, or removes the mark. The change becomes
    /// durable with the next <see cref="Commit"/>.
    /// </summary>
    internal void SetRestoring(bool isRestoring)
    {
        if (isRestoring)
        {
            _batch.Changes.Put(ColumnFamily.Meta, MetaRow.RestoringKey, [1]);
        }
        else
        {
            _batch.Changes.Delete(ColumnFamily.Meta, MetaRow.RestoringKey);
        }
    }

    /// <summary>
    /// Applies and discards the log of a store that <see cref="BeginsNewHistory"/>, and lets the next entry follow an
    /// <see cref="IndexGap"/>. The store must be opened again afterwards.
    /// </summary>
    /// <param name="wallClockMs">The time in Unix milliseconds.</param>
    internal void SkipUsedIndexes(long wallClockMs)
    {
        var state = Log.HardState;
        var isRestored = state.ClusterId.Length == 0;
        var keptIndex = isRestored ? State.LastIndex : State.LastIndex - 1; // Without the recovery's configuration.
        var end = IndexGap.GetEnd(state.Term, State.LastIndex, wallClockMs);
        var format = Math.Max(state.Format, FormatVersions.IndexGaps);
        var configs = state.Configs.Select(entry => entry with { Config = entry.Config with { Format = format } });
        State.SkipTo(end.Index);
        Log.Reset(end.Index);
        Log.SaveHardState(state with
        {
            Term = end.Term,
            VotedFor = "",
            CommitIndex = isRestored ? state.CommitIndex : end.Index,
            ClusterTimeMs = Math.Max(state.ClusterTimeMs, Bounds.TimeMs),
            Terms = Log.Terms.Truncate(keptIndex).Append(new TermStart(end.Term, keptIndex + 1)).Starts,
            Format = format,
            Configs = [.. configs.TakeLast(1)],
        });
        _batch.Commit();
    }

    private SnapshotReader OpenApplied(SnapshotChunk firstChunk, int chunkBytes, int maxBlockBytes)
    {
        var state = State.OpenRows();
        var view = new StateView(state, []) { Index = State.AppliedIndex };
        return new SnapshotReader(view, firstChunk, State.Idempotency.CopyApplied(State.AppliedIndex), chunkBytes)
        {
            RawRows = state,
            MaxRawBlockBytes = maxBlockBytes,
        };
    }

    private SnapshotChunk CreateFirstBackupChunk(LogTerms terms, long timeMs) => new()
    {
        Terms = { terms.Starts.SelectMany(start => new[] { start.Term, start.FirstIndex }) },
        TimeMs = timeMs,
        Format = Log.HardState.Format,
    };
}
