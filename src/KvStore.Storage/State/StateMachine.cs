using System.Diagnostics.CodeAnalysis;

namespace KvStore.Storage;

/// <summary>
/// The keyspace: the latest version of each row up to the applied index on disk, overlaid with the entries that have
/// not been applied yet. Each entry is added, made visible and applied, in this order.
/// </summary>
/// <remarks>
/// <para>
/// Members are for the replication loop unless they are documented as thread-safe. Other threads read through
/// <see cref="Visible"/> and <see cref="LogTail"/>. An entry is written to the engine before the cache lets go of it,
/// so a concurrent apply cannot hide a row from a reader.
/// </para>
/// <para>
/// A node on which nobody reads need not index its unapplied entries in the cache (<see cref="TryStopIndexing"/>). The
/// first reader then does that, on its own thread.
/// </para>
/// </remarks>
[SuppressMessage("Design", "CA1001", Justification = "Only the store may close it, and does so through Close.")]
public sealed class StateMachine
{
    // A batch takes several times its size in memory, and a regular one blocks the loop while it is committed.
    private const int MaxBatchBytes = 4 << 20;
    private const int MaxLargeBatchBytes = 16 << 20; // Of unindexed entries, or in a bulk load of rows.
    private const int BlobBatchBytes = 512 << 10; // In a bulk load of blobs, while the backlog is normal.
    private const int NormalBlobBacklogBytes = 12 << 20;
    private const int MaxInlineRows = 2_000; // A batch with more rows is prepared off the replication loop.

    // A batch with a large write can exceed MaxBatchBytes. From this size on, it is always ingested.
    private const int MinIngestBytes = 2 * MaxBatchBytes;

    private readonly IStorageEngine _engine;
    private readonly PendingBatch _batch;
    private readonly LogStore _log;
    private readonly CacheBudget _cacheBudget;
    private readonly CacheCounters _cacheCounters = new();
    private readonly NetWrites _netWrites = new();
    private readonly long _intendedIndex; // The last index of the latest ingestion before the store was opened.

    // While there are unindexed entries, the cache is empty, and this guards them and the cache against a reader.
    private readonly Lock _indexLock = new();
    private volatile UnindexedEntries? _unindexed;
    private bool _isFillIncomplete;
    private volatile bool _wasKeyRead;
    private volatile StateCache _cache;
    private CacheWriter _writer; // Of _cache, or of an installed snapshot's cache until that is durable.
    private ApplyBatch? _applying;
    private long _lastBulkIndex;
    private SizeMeasurement? _measurement;

    /// <param name="random">The source of collection IDs.</param>
    /// <param name="cacheBytes">The memory for cached rows.</param>
    internal StateMachine(IStorageEngine engine, PendingBatch batch, LogStore log, Random random, long cacheBytes)
    {
        _engine = engine;
        _batch = batch;
        _log = log;
        _cacheBudget = new CacheBudget(cacheBytes);
        Changes = new KeyChangeTracker(cacheBytes);
        Visible = new KeySource(this, includesHidden: false, random);
        LogTail = new KeySource(this, includesHidden: true, random);

        var appliedIndex = MetaRow.ReadIndex(engine, MetaRow.AppliedIndexKey);
        var isFamilyB = engine.Get(ColumnFamily.Meta, MetaRow.ActiveFamilyKey) is [1];
        var family = isFamilyB ? ColumnFamily.StateB : ColumnFamily.StateA;
        _intendedIndex = MetaRow.ReadIndex(engine, MetaRow.ApplyIntentKey);
        _writer = CreateWriter(family, appliedIndex, StoredCounts.Load(engine, appliedIndex, out var hasExactSizes));
        HasExactSizes = hasExactSizes;
        _cache = _writer.Cache;
        Idempotency.Load(engine);
    }

    /// <summary>The keyspace including all visible entries. Thread-safe.</summary>
    /// <remarks>
    /// An entry is visible once it is on this node's disk and any simulated lag has elapsed. It need not be committed,
    /// so a linearizable read delays its reply until it is.
    /// </remarks>
    public KeySource Visible { get; }

    /// <summary>The keyspace including every entry in the log, whether visible or not. Thread-safe.</summary>
    public KeySource LogTail { get; }

    /// <summary>The index of the last entry that has been applied.</summary>
    public long AppliedIndex => _writer.Cache.Entries.AppliedIndex;

    /// <summary>The index up to which entries have been applied or are being applied.</summary>
    public long ApplyingIndex => _applying is { IsObsolete: false } batch ? batch.LastIndex : AppliedIndex;

    /// <summary>The index of the last entry that has been added.</summary>
    public long LastIndex => _unindexed?.LastIndex ?? Entries.LastIndex;

    /// <summary>The total size of the entries that have not been applied yet.</summary>
    public long UnappliedBytes => _unindexed?.Bytes ?? Entries.Bytes;

    /// <summary>The number of writes to keys among them, each of which takes an object; 0 if not indexed.</summary>
    public long UnappliedKeyCount => HasEntriesInCache ? Entries.KeyCount : 0;

    /// <inheritdoc cref="IStorageEngine.BulkLoad"/>
    public BulkLoad BulkLoad => _engine.BulkLoad;

    /// <summary>Whether a bulk write has yet to be applied.</summary>
    public bool HasBulkWrites => _lastBulkIndex > AppliedIndex;

    /// <summary>The index of the last added entry with keyspace events, even if it was truncated; 0 if none.</summary>
    public long LastEventIndex { get; private set; }

    /// <summary>How many large writes have become whole, and so part of <see cref="UnappliedBytes"/>.</summary>
    public long AssembledWriteCount => _log.Fragments.AssembledCount;

    /// <summary>Whether the unapplied entries are indexed in the cache. Any reader makes it so. Thread-safe.</summary>
    public bool HasEntriesInCache => _unindexed is null;

    /// <summary>The number of keys that expiration has deleted since the store was opened. Thread-safe.</summary>
    public long ExpiredKeyCount
    {
        get => Volatile.Read(ref field);
        private set => Volatile.Write(ref field, value);
    }

    /// <summary>The number of evictions that have been added since the store was opened. Thread-safe.</summary>
    public long EvictedKeyCount
    {
        get => Volatile.Read(ref field);
        private set => Volatile.Write(ref field, value);
    }

    /// <summary>False after an upgrade, until <see cref="ContinueSizeMeasurement"/> has measured the keys.</summary>
    public bool HasExactSizes { get; private set; }

    /// <summary>The size and the counters of the cache. Thread-safe.</summary>
    public CacheUsage CacheUsage =>
        _cacheCounters.GetUsage(_cacheBudget.TotalBytes, _cache.Table.UsedBytes, _engine.MeasureMemory());

    /// <summary>The idempotency keys of recent entries.</summary>
    public IdempotencyKeys Idempotency { get; } = new();

    /// <summary>What applies while <see cref="DatabaseCatalog.KeyspaceEvents"/> is null. Set at startup.</summary>
    public KeyspaceEventFlags DefaultKeyspaceEvents { get; set; }

    /// <summary>
    /// The <c>IIndexer</c> of the transactions, a type of the layer above. Without it, a key that a search index covers
    /// cannot be written.
    /// </summary>
    public object? Indexer { get; set; }

    /// <summary>What applies where <see cref="DatabaseCatalog.Eviction"/> says nothing. Set at startup.</summary>
    public EvictionSettings DefaultEviction { get; set; } = EvictionSettings.None;

    /// <summary>
    /// Called on the replication loop with each entry that becomes visible, and with null when any key may have
    /// changed because the log was truncated or a snapshot was installed.
    /// </summary>
    internal Action<Entry?>? OnVisible { get; private set; }

    /// <summary>Returns whether <see cref="OnVisible"/> needs each entry now. It may otherwise miss some.</summary>
    internal Func<bool> IsObserved { get; private set; } = static () => false;

    /// <summary>
    /// The minimum number of rows of bulk writes for a batch to be ingested as SST files. With fewer, creating the
    /// files costs more than it saves. Tests lower the value.
    /// </summary>
    internal int MinIngestRows { get; set; } = 10_000;

    /// <summary>The end of the <see cref="LogTail"/>. Like a read, this starts the indexing. Thread-safe.</summary>
    public LogEnd LogEnd
    {
        get
        {
            var tail = Cache.Entries.Tail;
            return new LogEnd(tail.Position, tail.LastWrite.Index, tail.LastWrite.TimeMs);
        }
    }

    /// <summary>Where transactions record which keys they use; null if every key is to count as in use.</summary>
    public IdleTimes? IdleTimes { get; set; }

    /// <summary>The keys that clients have used lately; null unless <see cref="TrackAccesses"/>. Thread-safe.</summary>
    internal AccessTable? Accesses { get; private set; }

    /// <summary>The cache that readers use, with all entries indexed. It can be replaced. Thread-safe.</summary>
    internal StateCache Cache =>
        _cache is var cache && _unindexed is null && !cache.IsRetired ? cache : StartIndexing();

    /// <summary>Like <see cref="Cache"/>, but it may lack ordinary entries, and so all keys. Thread-safe.</summary>
    internal StateCache PartialCache => _cache;

    /// <summary>The column family that readers use. Thread-safe.</summary>
    internal ColumnFamily Family => _cache.Family;

    /// <summary>Tracks changes to both <see cref="Visible"/> and <see cref="LogTail"/>. Thread-safe.</summary>
    internal KeyChangeTracker Changes { get; }

    /// <summary>
    /// The unapplied entries. The loop sees an installed snapshot before it is durable; readers do not.
    /// </summary>
    internal UnappliedEntries Entries => Writer.Cache.Entries;

    /// <inheritdoc cref="KeySource.Format"/>
    internal int Format => _log.HardState.Format;

    /// <summary>Whether a snapshot has replaced the state machine, but has not been committed yet.</summary>
    public bool HasPendingSnapshot => HasEntriesInCache && _writer.Cache != _cache;

    /// <summary>The column family that receives the next snapshot.</summary>
    internal ColumnFamily InactiveFamily =>
        Family == ColumnFamily.StateA ? ColumnFamily.StateB : ColumnFamily.StateA;

    // The writer, with all entries indexed.
    private CacheWriter Writer
    {
        get
        {
            _ = Cache;
            return _writer;
        }
    }

    /// <summary>
    /// Adds the next entry to <see cref="LogTail"/>. The caller encodes it first, and then passes that to
    /// <see cref="LogStore.Append"/>. The entry stays hidden from <see cref="Visible"/> until
    /// <see cref="MakeVisible"/>.
    /// </summary>
    /// <param name="fragmentedRows">With the first fragment of a write that this node proposes, all its rows.</param>
    public void Add(Entry entry, Memory<byte> fragmentedRows = default)
    {
        _log.Fragments.Add(entry, fragmentedRows);
        if (entry.Fragment is { Type: Fragment.Types.Kind.Data } fragment)
        {
            fragment.Data = ByteString.Empty; // The assembler has a copy.
        }

        entry.Receipt = ByteString.Empty; // A recovery reads it from the log.
        Writer.Add(entry);
        Idempotency.Add(entry);
        if (IsBulkWrite(entry))
        {
            _lastBulkIndex = entry.Index;
        }

        if (!entry.Events.IsEmpty)
        {
            LastEventIndex = entry.Index;
        }

        EvictedKeyCount += entry.EvictedKeyCount;
    }

    /// <summary>Adds encoded entries, like <see cref="Add(Entry, Memory{byte})"/>.</summary>
    public void Add(LogSlice slice)
    {
        Invariant.Check(
            slice.FirstIndex == LastIndex + 1, $"Log Matching: cannot add entry {slice.FirstIndex} after {LastIndex}.");
        lock (_indexLock)
        {
            if (_unindexed is not null && _unindexed.TryAdd(slice, out var evictedKeyCount))
            {
                EvictedKeyCount += evictedKeyCount;
                LastEventIndex = Math.Max(LastEventIndex, _unindexed.LastEventIndex);
                return;
            }
        }

        foreach (var entry in slice.Decode())
        {
            Add(entry);
        }
    }

    /// <summary>Leaves the storage engine the memory that it needs now, by evicting rows. Thread-safe.</summary>
    public void FitCacheToEngine()
    {
        _cacheBudget.EngineBytes = _engine.MeasureMemory().BorrowedBytes;
        _cache.Table.Trim();
    }

    /// <summary>Adds an observer of the entries that become visible.</summary>
    /// <param name="onVisible">Called on the loop with each entry, or with null if any key may have changed.</param>
    /// <param name="isNeeded">Returns whether the observer needs each entry now. It may otherwise miss some.</param>
    public void Observe(Action<Entry?> onVisible, Func<bool> isNeeded)
    {
        var isNeededByOthers = IsObserved;
        OnVisible += onVisible;
        IsObserved = () => isNeeded() || isNeededByOthers();
    }

    /// <summary>Counts the uses in a follower's <see cref="AccessLog"/> as if they had been on this node.</summary>
    public void RecordAccesses(IReadOnlyList<ulong> uses, long nowMs)
    {
        for (var i = 0; i < uses.Count; i++)
        {
            Accesses?.Record(uses[i], PartialCache.Entries.Tail.Index, nowMs, AccessLog.IsLfu(uses[i]));
        }
    }

    /// <summary>Starts or stops recording which keys clients use. The record takes its memory from the cache.</summary>
    public void TrackAccesses(bool isEnabled)
    {
        if (isEnabled != (Accesses is not null))
        {
            Accesses = isEnabled ? new AccessTable(_cacheBudget.TotalBytes) : null;
            _cacheBudget.AccessTableBytes = Accesses?.Bytes ?? 0;
        }
    }

    /// <summary>Returns whether a key has been read since the last call.</summary>
    public bool TakeWasKeyRead() => _wasKeyRead && Interlocked.Exchange(ref _wasKeyRead, false);

    /// <summary>
    /// Empties the cache, and keeps entries only in their encoded form until a reader or an entry that is not ordinary
    /// (<see cref="EncodedEntry"/>) comes.
    /// </summary>
    /// <returns>False if the unapplied entries, or something in progress, need the cache.</returns>
    public bool TryStopIndexing()
    {
        if (!HasEntriesInCache || _applying is not null || HasPendingSnapshot || IsObserved()
            || Entries.VisibleIndex != LastIndex)
        {
            return false;
        }

        var unindexed = new UnindexedEntries(AppliedIndex) { VisibleIndex = LastIndex };
        foreach (var row in _log.RecentRows)
        {
            var slice = row.Slice(AppliedIndex + 1, long.MaxValue);
            if (slice.FirstIndex != unindexed.LastIndex + 1 || !unindexed.TryAdd(slice, out _))
            {
                return false;
            }
        }

        if (unindexed.LastIndex != LastIndex)
        {
            return false;
        }

        lock (_indexLock)
        {
            var counts = Entries.AppliedCounts;
            _unindexed = unindexed;
            _engine.SetUnread(true);
            EmptyCache(AppliedIndex, counts);
        }

        return true;
    }

    /// <summary>Exposes an entry's writes through <see cref="Visible"/>. Does nothing if they are exposed.</summary>
    public void MakeVisible(long index)
    {
        if ((_unindexed is not null && TryMakeUnindexedVisible(index))
            || Entries.Find(index) is not { IsVisible: false } target)
        {
            return;
        }

        // A change of the catalog is a barrier. A later write that overtook it would appear in the wrong database, and
        // if it overtook an earlier write, a swap would bring in keys in a state that their new database never had.
        if (target.Catalog.Index > Entries.GetCatalog(includeHidden: false).Index)
        {
            for (var earlier = AppliedIndex + 1; earlier <= target.Catalog.Index; earlier++)
            {
                Expose(Entries.Find(earlier)!);
            }
        }

        // So is a write to a search index. A query reads the index as of one entry, and its documents must agree.
        while (Entries.VisibleIndex < target.LastSearchWrite)
        {
            Expose(Entries.Find(Entries.VisibleIndex + 1)!);
        }

        Expose(target);

        void Expose(UnappliedEntry entry)
        {
            if (!entry.IsVisible)
            {
                _writer.MakeVisible(entry);
                OnVisible?.Invoke(entry.Entry);
            }
        }
    }

    /// <summary>
    /// Returns how far the log can be applied if all entries up to an index are committed and visible. The fragments of
    /// a large write, and the entries among them, wait for its end.
    /// </summary>
    public long GetApplyTarget(long applicableIndex) => _log.Fragments.RoundDown(applicableIndex);

    /// <summary>
    /// Starts applying the next batch of entries. The caller runs the returned action on any thread and then calls
    /// <see cref="EndApply"/> on the replication loop.
    /// </summary>
    /// <param name="target">The highest index to apply, from <see cref="GetApplyTarget"/>.</param>
    /// <param name="maxEntries">The maximum number of entries in the batch, which is also limited in bytes.</param>
    /// <param name="isBulk">True if the returned action is too slow to run on the replication loop.</param>
    /// <returns>An action that writes the rows into the batch.</returns>
    public Action BeginApply(long target, int maxEntries, out bool isBulk)
    {
        lock (_indexLock)
        {
            var visibleIndex = _unindexed?.VisibleIndex ?? Entries.VisibleIndex;
            Invariant.Check(
                target <= _log.LastIndex && target <= visibleIndex,
                $"Durability: entry {target} is beyond the log ({_log.LastIndex}) or hidden ({visibleIndex}).");
            return CreateApplyBatch(target, maxEntries, out isBulk).WriteRows;
        }
    }

    /// <summary>Commits the batch that <see cref="BeginApply"/> started and advances the applied index.</summary>
    /// <returns>The least number of fsyncs that this took: none, unless the rows were ingested as a file.</returns>
    public int EndApply()
    {
        var batch = _applying!;
        if (!batch.IsObsolete)
        {
            lock (_indexLock)
            {
                CommitApply(batch);
            }
        }

        batch.Dispose();
        _applying = null;
        return batch is { IsIngested: true, IsObsolete: false } ? _engine.SyncsPerIngestion : 0;
    }

    /// <summary>
    /// Counts the keys of all databases, including expired ones that are still stored. Entries count once they are
    /// indexed or applied. Thread-safe.
    /// </summary>
    public long CountKeys()
    {
        var tail = _writer.Cache.Entries.Tail;
        return tail.Counts.Namespaces
            .Where(ns => tail.Catalog.FindDatabase(ns) is not null)
            .Sum(ns => tail.Counts[ns].Keys);
    }

    /// <summary>Takes the next step toward exact sizes, if a build before format 6 has left them inexact.</summary>
    /// <returns>Slow work for any thread, after which to call this again; null if there is none now.</returns>
    public Action? ContinueSizeMeasurement()
    {
        // While an earlier build can still lead, the sizes would go wrong again.
        if (HasExactSizes || _applying is not null || Format < FormatVersions.Eviction)
        {
            return null;
        }

        if (_measurement is null)
        {
            _measurement = new SizeMeasurement(_engine.OpenReader(), Family, _writer.Cache.Entries.AppliedCounts);
            return _measurement.Run;
        }

        if (_measurement.IsComplete)
        {
            lock (_indexLock)
            {
                _writer.Cache.Entries.CorrectCounts(_measurement.Correct);
            }

            (HasExactSizes, _measurement) = (true, null);
            using var batch = _engine.CreateBatch();
            StoredCounts.Put(batch, AppliedIndex, _writer.Cache.Entries.AppliedCounts);
            _engine.Commit(batch, sync: false);
        }

        return null;
    }

    /// <summary>Sums the counts of some databases, which lag like those of <see cref="CountKeys"/>.</summary>
    /// <param name="catalog">Where the databases are; null for the catalog of the log tail.</param>
    /// <remarks>Thread-safe.</remarks>
    public KeyCounts GetTotals(ReadOnlySpan<int> databases, DatabaseCatalog? catalog = null)
    {
        var tail = _writer.Cache.Entries.Tail;
        var totals = default(KeyCounts);
        foreach (var database in databases)
        {
            var counts = tail.Counts[(catalog ?? tail.Catalog).GetNamespace(database)];
            if (counts.Keys != 0)
            {
                totals = totals.Add(counts);
            }
        }

        return totals;
    }

    /// <summary>Returns the catalog as of the applied index or of a later entry.</summary>
    public DatabaseCatalog GetCatalogAt(long index) =>
        HasEntriesInCache ? Entries.GetCatalogAt(index) : _cache.Entries.Tail.Catalog;

    /// <summary>Opens a point-in-time view of the visible keyspace. Call it on the replication loop.</summary>
    /// <param name="visibleIndex">The index up to which every entry is visible.</param>
    /// <param name="prefixOnly">Whether to exclude visible entries after <paramref name="visibleIndex"/>.</param>
    /// <param name="nowMs">The cluster time against which the view evaluates TTLs.</param>
    public StateView OpenView(long visibleIndex, bool prefixOnly, long nowMs)
    {
        OnKeyRead();
        var entries = Cache.Entries.Copy(entry => entry.IsVisible && (!prefixOnly || entry.Index <= visibleIndex));
        return new StateView(_engine.OpenView(_cache.Family), entries)
        {
            Index = visibleIndex,
            Terms = _log.Terms,
            Counts = _writer.Cache.Entries.Tail.Counts,
            NowMs = nowMs
        };
    }

    /// <summary>Opens a point-in-time view of the state machine alone, including expired rows.</summary>
    public StateView OpenAppliedView() => new(OpenRows(), []) { Index = AppliedIndex };

    /// <summary>Prepares to hash a range of the state machine as it is now, at the applied index.</summary>
    /// <returns>A function that reads the range on any thread. Call it exactly once: it closes a view.</returns>
    /// <inheritdoc cref="StateHash.Compute"/>
    public Func<StateHash> PrepareHash(ReadOnlyMemory<byte> startKey, long rangeBytes)
    {
        var state = OpenRows();
        var index = AppliedIndex;
        return () =>
        {
            using (state)
            {
                return StateHash.Compute(state, index, startKey, rangeBytes);
            }
        };
    }

    /// <summary>Notes that a client reads on this node. Thread-safe.</summary>
    internal void OnKeyRead()
    {
        if (!_wasKeyRead)
        {
            _wasKeyRead = true;
        }
    }

    /// <inheritdoc cref="IStorageEngine.OpenReader"/>
    internal IStorageReader OpenReader() => _engine.OpenReader();

    /// <summary>Opens a point-in-time view of the stored rows at the applied index.</summary>
    internal IStorageView OpenRows() => _engine.OpenView(_writer.Cache.Family);

    /// <summary>
    /// Loads the unapplied entries from the log at startup, and finishes what a crash has interrupted.
    /// </summary>
    internal LogBounds Recover()
    {
        var bounds = _log.Load(AppliedIndex, entry =>
        {
            Add(entry);
            MakeVisible(entry.Index); // Simulated lag does not survive a restart.
        });

        // After a crash during ingestion, the state machine may contain rows past the applied index. Finish that apply.
        Apply(_intendedIndex, int.MaxValue);
        EvictedKeyCount = 0;

        // The inactive family may hold a partial snapshot, or the state machine that a snapshot replaced.
        ClearInactiveFamily();
        return bounds with { AppliedIndex = AppliedIndex };
    }

    /// <summary>Applies the entries up to a target synchronously, whether or not they are in the log.</summary>
    internal void Apply(long target, int maxEntries)
    {
        target = GetApplyTarget(Math.Min(target, AppliedIndex + maxEntries));
        while (AppliedIndex < target)
        {
            CreateApplyBatch(target, maxEntries, out _).WriteRows();
            EndApply();
        }
    }

    /// <summary>Applies all entries, and has the next commit store a later index as the applied one.</summary>
    internal void SkipTo(long index)
    {
        Apply(LastIndex, int.MaxValue);
        Invariant.Check(
            AppliedIndex == LastIndex && index > LastIndex,
            $"Recoverability: cannot skip to {index}; {AppliedIndex} is applied and the log ends at {LastIndex}.");
        _batch.Changes.Put(ColumnFamily.Meta, MetaRow.AppliedIndexKey, BigEndian.Encode(index));
        _batch.Changes.Delete(ColumnFamily.Meta, MetaRow.ApplyIntentKey);
        StoredCounts.Put(_batch.Changes, index, Entries.AppliedCounts, HasExactSizes);
    }

    /// <summary>Removes the entries after an index, and returns them. The others move to a new cache.</summary>
    internal List<Entry> Truncate(long lastIndex)
    {
        var truncated = Entries.Copy(entry => entry.Index > lastIndex);
        var writer = CreateWriter(_writer.Cache.Family, AppliedIndex, Entries.AppliedCounts);
        foreach (var entry in Entries.Items[..(int)(lastIndex - AppliedIndex)])
        {
            writer.Add(entry.Entry);
            if (entry.IsVisible)
            {
                writer.MakeVisible(writer.Cache.Entries.Tail);
            }
        }

        var isPublished = !HasPendingSnapshot;
        _writer = writer;
        if (isPublished)
        {
            PublishCache();
        }

        _lastBulkIndex = Math.Min(_lastBulkIndex, lastIndex);
        foreach (var row in truncated.SelectMany(IdempotencyKeys.CreateRows))
        {
            Idempotency.Remove(row.Key, row.Index);
        }

        return truncated;
    }

    /// <summary>
    /// Switches to the snapshot in the <see cref="InactiveFamily"/>. Readers follow once it is durable.
    /// </summary>
    internal void SwitchToSnapshot(long index, NamespaceCounts counts, List<IdempotencyRow> idempotencyRows)
    {
        _ = Cache; // Until then, they need the entries.
        var batch = _batch.Changes;
        Idempotency.Replace(batch, idempotencyRows);
        batch.Put(ColumnFamily.Meta, MetaRow.ActiveFamilyKey, [(byte)(InactiveFamily - ColumnFamily.StateA)]);
        batch.Put(ColumnFamily.Meta, MetaRow.AppliedIndexKey, BigEndian.Encode(index));
        batch.Delete(ColumnFamily.Meta, MetaRow.ApplyIntentKey);
        StoredCounts.Put(batch, index, counts);
        _writer = CreateWriter(InactiveFamily, index, counts);
        _applying?.IsObsolete = true;
        (HasExactSizes, _measurement) = (true, null);
    }

    /// <summary>Shows readers the snapshot that a commit has made durable, if there is one.</summary>
    internal void OnCommitted()
    {
        if (HasPendingSnapshot)
        {
            PublishCache();
            ClearInactiveFamily();
        }
    }

    internal void ClearInactiveFamily()
    {
        Invariant.Check(
            InactiveFamily != _writer.Cache.Family,
            $"Durability: clearing {InactiveFamily} would delete the snapshot at {AppliedIndex}.");
        using var view = _engine.OpenView(InactiveFamily);
        if (!view.Rows().Any())
        {
            // A needless range tombstone would overlap the files ingested next and make the engine rewrite them.
            return;
        }

        using var batch = _engine.CreateBatch();
        batch.DeleteRange(InactiveFamily, [], StoredKey.UpperBound);
        _engine.Commit(batch, sync: false);
    }

    /// <summary>Discards an apply that is in progress, because the store is closing.</summary>
    internal void Close() => _applying?.Dispose();

    private ApplyBatch CreateApplyBatch(long target, int maxEntries, out bool isBulk)
    {
        Invariant.Check(
            _batch.IsEmpty && _applying is null,
            $"Durability: cannot apply up to {target} before earlier changes have been committed.");
        Invariant.Check(
            target > AppliedIndex && target <= LastIndex,
            $"Log Matching: cannot apply up to {target}; the applied index is {AppliedIndex}, the last {LastIndex}.");

        var batch = _engine.CreateBatch();
        var bulkLoad = BulkLoad;
        var maxBytes = bulkLoad == BulkLoad.Blobs
                ? Math.Clamp(UnappliedBytes - NormalBlobBacklogBytes, BlobBatchBytes, MaxLargeBatchBytes)
            : bulkLoad == BulkLoad.Rows || _unindexed is not null ? MaxLargeBatchBytes
            : MaxBatchBytes;
        if (_unindexed is { } unindexed)
        {
            var slices = unindexed.Take(Math.Min(target, AppliedIndex + maxEntries), maxBytes);
            isBulk = slices.Sum(static slice => slice.Batch.Length) > MaxInlineRows * RowBlock.HeaderBytes;
            _applying = new ApplyBatch(_engine, _writer, batch, _netWrites)
            {
                Slices = slices,
                HadExactSizes = HasExactSizes,
                MinIngested = (MinIngestRows, MaxBatchBytes),
            };
            return _applying;
        }

        // A run of fragments is a batch of its own, whatever its size.
        var isRun = Entries.Items[0].Entry.Fragment is not null;
        var lastIndex = isRun
            ? _log.Fragments.GetLastIndex(AppliedIndex + 1)
            : Math.Min(target, AppliedIndex + maxEntries);
        Invariant.Check(
            lastIndex <= LastIndex,
            $"Isolation: the large write from {AppliedIndex + 1} would be applied before its last entry.");
        var candidates = Entries.Items[..(int)(lastIndex - AppliedIndex)];
        var deletesAll = false;
        var count = 0;
        var bytes = 0L;
        var rowCount = 0;
        var bulkRowCount = 0;
        while (count < candidates.Length && (isRun || bytes < (deletesAll ? MaxBatchBytes : maxBytes)))
        {
            // The deletion of all keys must precede every row of its batch. In a run, the leader ensures that.
            var entry = candidates[count].Entry;
            if (!isRun && count > 0 && (entry.DeletesAll || entry.Fragment is not null))
            {
                break;
            }

            count++;
            deletesAll |= entry.DeletesAll;
            bytes += entry.DataBytes;
            rowCount += entry.RowCount;
            bulkRowCount += IsBulkWrite(entry) ? entry.RowCount : 0;
            foreach (var row in IdempotencyKeys.CreateRows(entry))
            {
                Idempotency.Apply(batch, row);
            }
        }

        var minIngestBytes = bulkLoad == BulkLoad.Rows ? MaxBatchBytes / 2 : MinIngestBytes;
        var isIngested = (bulkRowCount >= MinIngestRows || bytes >= minIngestBytes) && !deletesAll;
        isBulk = isIngested || rowCount > MaxInlineRows || bytes >= MinIngestBytes;
        _applying = new ApplyBatch(_engine, _writer, batch, _netWrites)
        {
            Entries = candidates[..count].ToArray(),
            HadExactSizes = HasExactSizes,
            MinIngested = (isIngested ? 1 : int.MaxValue, long.MaxValue),
        };
        return _applying;
    }

    private void CommitApply(ApplyBatch batch)
    {
        var count = (int)(batch.LastIndex - AppliedIndex);
        Invariant.Check(
            batch.Entries is not [.., var last]
                || (count == batch.Entries.Length && Entries.Find(batch.LastIndex)?.Entry == last.Entry),
            $"Log Matching: the entries up to {batch.LastIndex} do not follow the applied {AppliedIndex}.");
        Invariant.Check(
            batch.Slices is [] || batch.Slices[0].FirstIndex == AppliedIndex + 1,
            $"Log Matching: entry {batch.Slices[0].FirstIndex} does not follow the applied {AppliedIndex}.");
        Invariant.Check(
            batch.Writer.Cache.Family == _writer.Cache.Family,
            $"Convergence: the entries up to {batch.LastIndex} would go to a state that a snapshot has replaced.");

        // A truncation of later entries may have replaced the cache, or a reader may have filled it.
        var trees = !HasEntriesInCache ? null
            : batch.Writer == _writer && batch.Trees is { } prepared ? prepared
            : _writer.BeginApply(Entries.Items[..count]);
        batch.Commit(_intendedIndex);
        _log.OnApplied(batch.LastIndex);
        ExpiredKeyCount += batch.ExpiredKeyCount;
        if (batch.HasInexactSizes || Array.Exists(batch.Entries, static entry => entry.Entry.DeletesAll))
        {
            HasExactSizes &= !batch.HasInexactSizes;
            _measurement = null; // Its correction no longer applies.
        }

        _engine.OnApplied(Family, batch.Bytes);

        // This must follow the commit, because readers check the cache first and the engine second.
        if (trees is not null)
        {
            _writer.EndApply(count, trees);
        }
        else
        {
            _unindexed!.RemoveApplied(batch.LastIndex);
            EmptyCache(batch.LastIndex, batch.Counts);
        }
    }

    private bool TryMakeUnindexedVisible(long index)
    {
        lock (_indexLock)
        {
            if (_unindexed is not { } unindexed || index > unindexed.VisibleIndex + 1 || IsObserved())
            {
                return false;
            }

            unindexed.VisibleIndex = Math.Clamp(index, unindexed.VisibleIndex, unindexed.LastIndex);
            return true;
        }
    }

    private StateCache StartIndexing()
    {
        lock (_indexLock)
        {
            if (_unindexed is { } unindexed)
            {
                if (_isFillIncomplete)
                {
                    EmptyCache(AppliedIndex, _cache.Entries.AppliedCounts); // An earlier reader ran out of memory.
                }

                _isFillIncomplete = true;
                _writer.Fill(unindexed.Decode(), unindexed.VisibleIndex);
                _isFillIncomplete = false;
                _unindexed = null;
                _engine.SetUnread(false);
            }

            return _cache;
        }
    }

    // Ordinary entries leave the reserved collections alone, so nobody has to read the users or the catalog again.
    private void EmptyCache(long appliedIndex, NamespaceCounts counts)
    {
        Invariant.Check(
            !HasEntriesInCache, $"Durability: emptying the cache would lose the entries after {appliedIndex}.");
        _writer = CreateWriter(Family, appliedIndex, counts, _cache.Entries.Tail.Catalog);
        PublishCache(changesData: false);
    }

    // Bulk writes are applied late, and writers can be waiting for the space that an eviction frees.
    private bool IsBulkWrite(Entry entry) => entry is { PackedRows.IsEmpty: false, EvictedKeyCount: 0 }
        && entry.RowCount >= Math.Min(RowBlock.MinLargeRows, MinIngestRows);

    private CacheWriter CreateWriter(
        ColumnFamily family, long appliedIndex, NamespaceCounts counts, DatabaseCatalog? catalog = null)
    {
        catalog ??= _engine.Get(family, DatabaseCatalog.RowKey) is { } row
            ? DatabaseCatalog.Decode(StateRow.Decode(key: default, row))
            : DatabaseCatalog.Initial;
        var entries = new UnappliedEntries(appliedIndex, counts, catalog, () => _log.Terms);
        var table = new CacheTable(_cacheBudget, _cacheCounters);
        return new CacheWriter(new StateCache(_engine, family, entries, table, Changes));
    }

    private void PublishCache(bool changesData = true)
    {
        var previous = _cache;
        Invariant.Check(
            AppliedIndex >= previous.Entries.AppliedIndex,
            $"Linearizability: readers would go back from index {previous.Entries.AppliedIndex} to {AppliedIndex}.");
        Changes.BeginChangeAll(includesReserved: changesData);
        Changes.ForgetCreationsAfter(LastIndex);
        _cache = _writer.Cache;
        previous.IsRetired = true;
        Changes.EndChange();
        if (changesData)
        {
            OnVisible?.Invoke(null);
        }
    }
}
