using System.Runtime.InteropServices;

namespace KvStore.Storage;

/// <summary>
/// The reads and buffered writes of one command, script or <c>MULTI</c> block. Only the resulting writes are logged, so
/// conditions, counters and clocks cannot be evaluated differently on another node. Not thread-safe.
/// </summary>
/// <remarks>
/// <para>
/// A write normally runs on the replication loop, where nothing interleaves. One that needs the disk or takes long runs
/// on another thread, with optimistic concurrency control (H. T. Kung and J. T. Robinson, 1981): the loop then calls
/// <see cref="Validate"/>, and if that fails, the command runs again.
/// </para>
/// <para>
/// The lifecycle is <see cref="Begin"/>, the command handler, <see cref="CreateEntry"/> and <see cref="Validate"/>. Any
/// read or write may throw <see cref="ExecutionInterruptedException"/>; see <see cref="Budget"/>. Keys belong to the
/// selected database. <see cref="KeyOperations"/> and <see cref="DatabaseOperations"/> build on the rows that this
/// class reads and writes.
/// </para>
/// </remarks>
public sealed class Transaction(KeySource source)
{
    private const int MaxSpareWriteSets = 16;
    private const int MaxReusedKeyBytes = 1 << 10;
    private const int MinReadAheadKeys = 16;

    // In a bulk load a lookup asks the filters of dozens of files, so a shared thread makes few even without the disk.
    private const int MaxInlineEngineKeys = 64;

    private readonly ReadSet _reads = new(source);
    private List<IModifiedCollection>? _modifiedCollections;
    private TransactionClock _clock;
    private ExecutionBudget _budget = new();
    private DataGrowth _growth;
    private LazyFreeing? _lazyFreeing;
    private EntryBuilder _writes;
    private Dictionary<IModifiedCollection, List<ReadOnlyMemory<byte>>>? _changedFields;
    private OpenCollections _collections;
    private MetadataCache _metadata;
    private UnindexedKeys _unindexedKeys;
    private Stack<WriteSet<Row>>? _spareWriteSets; // Null until the transaction is reused.
    private Keyspace? _keyspace;
    private DatabaseCatalog _startCatalog = DatabaseCatalog.Initial;
    private byte[] _storedKeyBuffer = [];

    /// <summary>The view of the keyspace from which the transaction reads.</summary>
    public KeySource Source => source;

    /// <summary>The limits on the transaction's work, and how much it has done.</summary>
    public ref ExecutionBudget Budget => ref _budget;

    /// <summary>The accounting from which <see cref="GrowsData"/> follows.</summary>
    public ref DataGrowth Growth => ref _growth;

    /// <summary>The transaction's time, and the expiries on which its result depends.</summary>
    public ref TransactionClock Clock => ref _clock;

    /// <summary>
    /// Holds the strings that are read, which are then valid only until the owner resets it; null to keep them valid.
    /// </summary>
    public ValueBuffer? Values { get; set; }

    /// <summary>The <see cref="KeyChangeTracker.Sequence"/> at which the transaction began.</summary>
    public long StartSequence => _reads.StartSequence;

    /// <summary>The log index up to which every read of the transaction sees all entries.</summary>
    public long StartIndex => Pinned?.Keyspace.Position.Index ?? _reads.StartIndex;

    /// <summary>
    /// The cluster time in milliseconds, fixed for the transaction. Reading it makes the transaction
    /// time-dependent: <see cref="Validate"/> then fails once the time is stale.
    /// </summary>
    public long NowMs
    {
        get
        {
            _clock.IsInResult = true;
            return StartTimeMs;
        }
    }

    /// <summary>
    /// The transaction's start time. It equals <see cref="NowMs"/>, but reading it never forces re-execution.
    /// </summary>
    public long StartTimeMs => _clock.StartMs;

    /// <summary>The start time in Unix milliseconds, which is how clients see it.</summary>
    public long UnixStartTimeMs => Catalog.Clock.ToUnixMs(StartTimeMs);

    /// <summary>The latest log position that any read has observed.</summary>
    public LogPosition ReadPosition { get; private set; }

    /// <summary>Whether the transaction has looked at any stored data, unlike that of a <c>PING</c>.</summary>
    public bool HasRead => _budget.RowsRead > 0 || ReadPosition.Index > 0;

    /// <summary>
    /// Whether a cache miss on the transaction's first key, or on one of its elements, may set
    /// <see cref="HasCacheMiss"/> instead of throwing. The row then reads as missing. Letting a simple command finish
    /// is cheaper than an exception.
    /// </summary>
    public bool ContinuesAfterCacheMiss { get; set; }

    /// <summary>
    /// Whether the command waits in line with other blocked clients. It would lose its place on another thread, and so
    /// stays where it is while a cached tree catches up with a bulk write.
    /// </summary>
    public bool IsBlocking { get; set; }

    /// <summary>
    /// Whether the transaction has continued after a cache miss. The result is then wrong, and <see cref="Validate"/>
    /// fails.
    /// </summary>
    public bool HasCacheMiss { get; private set; }

    /// <summary>
    /// Whether all reads reflect one point in time, which is all that a read-only command needs. They always do if the
    /// transaction is pinned, or has read just one key with its elements, or just the keyspace.
    /// </summary>
    public bool IsConsistent =>
        Pinned is not null || (!HasCacheMiss && (_reads.IsOneRead || _reads.Validate()) && IsCatalogCurrent);

    /// <summary>Whether the transaction reads a <see cref="PinnedState"/>, and so sees no later write.</summary>
    public bool IsPinned => Pinned is not null;

    /// <summary>Where to note the keys that are used, if this node does not track them itself; or null.</summary>
    public AccessLog? AccessLog { get; set; }

    /// <summary>Whether the transaction has read so many keys that it conflicts with every write.</summary>
    public bool ConflictsWithAllWrites => _reads.IsIncomplete;

    /// <summary>
    /// Whether writes copy each key and value that is only a part of an array. A long script needs that, because its
    /// writes would keep all of its requests alive.
    /// </summary>
    public bool CopiesSlices { get; set; }

    /// <summary>Whether a collection has changes that <see cref="SaveCollections"/> has yet to write.</summary>
    public bool HasUnsavedCollections => _modifiedCollections is { Count: > 0 };

    /// <summary>
    /// What the handler wants done outside the transaction, such as logging a denial. The caller applies it once, and
    /// only for the last run of the handler.
    /// </summary>
    public ISideEffects? SideEffects { get; set; }

    /// <summary>
    /// The client on whose behalf the command runs, for ACL checks in scripts and for <c>INFO</c>. Null if the
    /// transaction does not come from a Redis client.
    /// </summary>
    public ICommandCaller? Caller { get; set; }

    /// <summary>Whether reading a key does not count as using it. <see cref="Begin"/> resets it.</summary>
    public bool IsNoTouch { get; set; }

    /// <summary>The keyspace hits and misses of top-level reads, for <c>INFO stats</c>.</summary>
    public (int Hits, int Misses) Lookups { get; private set; }

    /// <summary>The result of <see cref="CreateEntry"/>: null before it is called, or if nothing was written.</summary>
    public Entry? Entry { get; private set; }

    /// <summary>
    /// Whether the quota applies to the transaction (Rule 19): it has added data, and has not deleted more than that.
    /// </summary>
    public bool GrowsData => _growth.IsPositive(_writes);

    /// <summary>How the writes can grow the store. A step of a move between shards counts only its data.</summary>
    public GrowthKind GrowthKind =>
        SlotChange == SlotChange.None || GrowsData ? _growth.Classify(_writes) : GrowthKind.None;

    /// <summary>Whether the writes work off a queue, and so may exceed the quota by its overdraft.</summary>
    public bool ConsumesData => _growth.IsConsuming(_writes);

    /// <summary>The catalog at the start of the transaction, with the transaction's own changes.</summary>
    public DatabaseCatalog Catalog { get; private set; } = DatabaseCatalog.Initial;

    /// <summary>The selected database. <see cref="Begin"/> selects database 0.</summary>
    public int Database { get; private set; }

    /// <summary>The namespace that holds the selected keys.</summary>
    public int Namespace { get; private set; }

    /// <summary>
    /// The position of the entry that last gave the selected database another namespace; <c>default</c> if none has.
    /// Valid only while the transaction has not changed the catalog.
    /// </summary>
    public LogPosition AssignedPosition =>
        Catalog.GetAssignedIndex(Database) is > 0 and var index
            ? source.PartialCache.Entries.GetPosition(Catalog, index)
            : default;

    /// <summary>The selected database's keys and their counts. The first use adds all keys to the read set.</summary>
    public Keyspace Keyspace => _keyspace ??= OpenKeyspace();

    /// <summary>The sum of the <see cref="OrderedRows.LoadedBytes"/> of the open collections.</summary>
    internal long LoadedBytes { get; set; }

    /// <inheritdoc cref="EntryBuilder.Keys"/>
    internal ReadOnlySpan<EntryBuilder.KeyWrite> KeyWrites => _writes.Keys;

    /// <summary>Whether events need the names of the hash fields that they affect.</summary>
    internal bool RecordsFields => (EventFlags & KeyspaceEventFlags.FieldChannels) != 0;

    internal bool RecordsEvents => (EventFlags & KeyspaceEventFlags.Channels) != 0;

    /// <summary>The state that the transaction reads in place of the latest one; null if it is not pinned.</summary>
    internal PinnedState? Pinned { get; private set; }

    /// <summary>The cache from which the transaction reads; null once it has been replaced.</summary>
    internal StateCache? Cache => source.Cache is { } cache && cache.Identity == _reads.CacheIdentity ? cache : null;

    /// <summary>Unless it is <c>None</c>, the transaction may use the keys of any slot, and has no events.</summary>
    internal SlotChange SlotChange { get => _writes.SlotChange; set => _writes.SlotChange = value; }

    private KeyspaceEventFlags EventFlags =>
        SlotChange != SlotChange.None ? default : _startCatalog.KeyspaceEvents ?? source.DefaultKeyspaceEvents;

    /// <summary>The fields for the next keyspace event of each hash.</summary>
    internal Dictionary<IModifiedCollection, List<ReadOnlyMemory<byte>>> ChangedFields => _changedFields ??= [];

    // The catalog changes so rarely that every transaction simply conflicts with a change.
    private bool IsCatalogCurrent => source.Catalog == _startCatalog;

    /// <summary>Starts the transaction, discarding the reads and writes of any earlier use.</summary>
    /// <param name="nowMs">The cluster time in milliseconds.</param>
    public void Begin(long nowMs) => BeginAt(nowMs * 1_000);

    /// <summary>Starts the transaction like <see cref="Begin"/>, at a cluster time in microseconds.</summary>
    /// <param name="pinned">For a read-only command, a state of <see cref="Source"/> to read; otherwise null.</param>
    public void BeginAt(long nowUs, PinnedState? pinned = null)
    {
        Pinned = pinned;
        HasCacheMiss = false;
        IsNoTouch = false;
        SideEffects = null;
        Reset(nowUs);
    }

    /// <summary>Starts the next command. The earlier ones must be done with their collections.</summary>
    /// <param name="addsData">See <see cref="DataGrowth.IsAddingData"/>.</param>
    public void BeginCommand(bool addsData)
    {
        _growth.IsAddingData = addsData;
        _budget.IsSearching = false;
        _reads.BeginCommand();
        _metadata.BeginCommand();
    }

    /// <summary>
    /// Lets go of everything but its small containers and its <see cref="MetadataCache"/>, so that the object can wait
    /// for another use. Entries and values that it has returned stay valid: it never reuses their bytes.
    /// </summary>
    public void Clear()
    {
        _spareWriteSets ??= new();
        if (_storedKeyBuffer.Length > MaxReusedKeyBytes)
        {
            _storedKeyBuffer = [];
        }

        _reads.TrimExcess();
        Caller = null;
        _budget = new();
        BeginAt(nowUs: 0);
    }

    /// <summary>Discards the reads and writes, for a command that answers with an error instead.</summary>
    public void Rollback() => Reset(_clock.StartUs);

    /// <summary>
    /// Like <see cref="Rollback"/>, but the reads are still validated. A command that is refused for the size of what
    /// it has read then runs again if that has changed.
    /// </summary>
    public void RollbackWrites()
    {
        DiscardWrites();
        Database = 0;
        Namespace = Catalog.GetNamespace(0);
        Lookups = default;
        Entry = null;
        _budget.Reset();
        CopiesSlices = false;
    }

    /// <summary>Discards the writes but not the reads, for a command whose error depends on what it has read.</summary>
    public void DiscardWrites()
    {
        Catalog = _startCatalog;
        _growth = default;
        _lazyFreeing = null;
        _unindexedKeys = default;
        _writes.Clear();
        _metadata.BeginTransaction();
        _changedFields = null;
        _modifiedCollections?.Clear();
        CloseTrees();
    }

    /// <summary>Returns whether executing the command now would give the same result. Any thread may call it.</summary>
    /// <param name="toleranceMs">How stale <see cref="NowMs"/> may be if the command has read it.</param>
    public bool Validate(long nowMs, long toleranceMs = 10)
    {
        // Without the tolerance, a short TTL could run out before the write even reaches the log.
        var isStale = _clock.IsInResult && Math.Abs(nowMs - StartTimeMs) > toleranceMs;
        return !isStale && nowMs < _clock.NextExpiryMs && !HasCacheMiss && _reads.Validate() && IsCatalogCurrent;
    }

    /// <summary>Estimates, in constant time, the memory of the writes and the open collections, in bytes.</summary>
    public long EstimateMemoryBytes()
    {
        const int RowBytes = 128;
        const int CollectionBytes = 512;
        return _budget.WrittenBytes
            + ((long)_budget.WrittenRowCount * RowBytes)
            + ((long)_collections.Count * CollectionBytes)
            + LoadedBytes;
    }

    /// <summary>Interrupts the handler unless the transaction <see cref="IsConsistent"/>.</summary>
    /// <exception cref="ExecutionInterruptedException">The handler has to run again.</exception>
    public void ThrowIfInconsistent()
    {
        if (!IsConsistent)
        {
            throw new ExecutionInterruptedException(HasCacheMiss ? Interruption.NeedsDisk : Interruption.Conflict);
        }
    }

    /// <summary>Selects the database to which later reads and writes refer.</summary>
    /// <param name="database">A number below <see cref="DatabaseCatalog.DatabaseCount"/>.</param>
    public void Select(int database)
    {
        SelectNamespace(Catalog.GetNamespace(database));
        Database = database;
    }

    /// <summary>
    /// Reads a key's row, including the transaction's own writes. The key reads as missing if it has expired, or if it
    /// is a hash whose fields have all expired. The value does not count toward the transaction's limits.
    /// </summary>
    public ReadResult Read(ReadOnlySpan<byte> key)
    {
        var storedKey = ToStoredKey(key);
        var isOwnWrite = TryReadOwnWrite(storedKey, out var row);
        var result = (isOwnWrite ? row : ReadFromSource(storedKey)).AsOf(StartTimeMs);
        if (result.Type.HasFieldExpiry && this.HasOnlyExpiredFields(result))
        {
            result = new ReadResult(null, result.Position);
        }

        if (!isOwnWrite)
        {
            var (hits, misses) = Lookups;
            Lookups = result.Value is null ? (hits, misses + 1) : (hits + 1, misses);
        }

        return result;
    }

    /// <summary>
    /// Announces the keys that the current command will read or write, in that order, so that those on disk can be read
    /// together. It changes no result.
    /// </summary>
    /// <param name="getKeys">Lazily returns the keys of the selected database from <paramref name="request"/>.</param>
    public void Expect<T>(int keyCount, T request, Func<T, IEnumerable<ReadOnlyMemory<byte>>> getKeys)
    {
        if (_budget.IsCacheOnly)
        {
            _reads.IsMemoryOnly = keyCount > MaxInlineEngineKeys && source.IsBulkLoading;
        }
        else if (keyCount >= MinReadAheadKeys && !IsPinned)
        {
            _reads.ReadAhead = new ReadAhead(source, Namespace, getKeys(request).GetEnumerator());
        }
    }

    /// <summary>Reads a key's row, including the transaction's own writes, even if it has expired.</summary>
    public ReadResult ReadRow(ReadOnlySpan<byte> key)
    {
        var storedKey = ToStoredKey(key);
        return TryReadOwnWrite(storedKey, out var row) ? row : ReadFromSource(storedKey);
    }

    /// <summary>Opens one of the collections that have no key, such as <see cref="ElementRow.UsersId"/>.</summary>
    /// <param name="ignoresAdditions">
    /// Whether only the removal of a row makes the transaction conflict. That suffices if the collection's rows are
    /// never modified, and the caller finds every row that it looks up.
    /// </param>
    public OrderedRows OpenReservedRows(ByteString id, bool ignoresAdditions = false)
    {
        var open = _collections.Find(id);
        var tree = open?.Id ?? TreeId.OfCollection(id);
        _reads.AddTree(ignoresAdditions && source.IncludesHidden ? KeyChangeTracker.HashRemoval(tree.Hash) : tree.Hash);
        if (open is not null)
        {
            return open;
        }

        var position = Pinned?.GetLatestChange(tree) ?? RequireCache().GetLatestChange(tree, source.IncludesHidden);
        ReadPosition = ReadPosition.Max(position);
        return _collections.Add(new OrderedRows(this, tree, position.Index));
    }

    /// <summary>
    /// Creates the ID of a new, empty collection from the start time and random bytes. The time comes first so that new
    /// collections sort after old ones, and RocksDB need not compact their files together.
    /// </summary>
    public ByteString CreateCollectionId()
    {
        var bytes = new byte[ElementRow.IdBytes];
        BinaryPrimitives.WriteInt64BigEndian(bytes, StartTimeMs);
        source.GenerateId(bytes.AsSpan(sizeof(long)));
        var id = UnsafeByteOperations.UnsafeWrap(bytes);
        _collections.Add(new OrderedRows(this, TreeId.OfCollection(id), version: 0)).Detach();
        return id;
    }

    /// <summary>Lets go of the snapshots, which can be large, and of the writes to them.</summary>
    public void CloseTrees()
    {
        foreach (var rows in _collections)
        {
            if (_spareWriteSets is { Count: < MaxSpareWriteSets } && rows.TakeWrites() is { } set && set.TryClear())
            {
                _spareWriteSets.Push(set);
            }
        }

        _collections.Clear();
        _keyspace = null;
        LoadedBytes = 0;
    }

    /// <summary>
    /// Lets go of collections that were only read. Call it between two commands, when none of them is in use.
    /// </summary>
    public void CloseUnwrittenTrees() => LoadedBytes -= _collections.CloseUnwritten();

    /// <summary>Deletes a key's own row, without touching any elements.</summary>
    /// <param name="isExpiration">Whether the row is deleted because it has expired.</param>
    public void DeleteRow(ReadOnlyMemory<byte> key, bool isExpiration = false) =>
        AddWrite(StateRow.Deletion(StoredKey.Encode(Namespace, key), isExpiration));

    /// <summary>Deletes every key and search index, in constant time. Scripts, functions and users stay.</summary>
    /// <param name="flushedDatabase">The only database that has keys, if that is known.</param>
    public void DeleteAll(int? flushedDatabase = null)
    {
        _writes.DeleteAll(flushedDatabase);
        _modifiedCollections?.Clear();
        _keyspace?.OnDeleteAll();
        _budget.CountDeleteAll();
        _lazyFreeing = null;
        var open = _collections;
        _collections = default;
        foreach (var rows in open)
        {
            if (rows.Id.IsReserved)
            {
                _collections.Add(rows);
            }
            else
            {
                rows.Detach();
            }
        }

        _unindexedKeys = default;
        if (!Catalog.Indexes.IsEmpty)
        {
            PutCatalog(Catalog.WithIndexes([]));
        }

        this.GuardMoveFromFlush();
    }

    /// <summary>Returns whether the events of any of the given classes are recorded.</summary>
    public bool Records(KeyspaceEventFlags classes) => (EventFlags & classes) != 0 && RecordsEvents;

    /// <summary>
    /// Records an event for a key of the selected database, if its class is enabled. A recorded event counts toward
    /// the size of the writes. The events of a transaction that writes nothing are dropped.
    /// </summary>
    /// <param name="name">Redis's name for the event.</param>
    /// <param name="key">The key. It is not copied and must not change.</param>
    /// <param name="fields">The hash fields that the event affects. They are enumerated only if needed.</param>
    public void Notify(
        KeyspaceEventFlags eventClass,
        string name,
        ReadOnlyMemory<byte> key,
        IEnumerable<ReadOnlyMemory<byte>>? fields = null)
    {
        // The keys of an abandoned namespace were deleted by FLUSHDB, which has no events.
        if (Records(eventClass) && !_budget.IsTooLarge && Namespace == Catalog.GetNamespace(Database))
        {
            var keyBytes = UnsafeByteOperations.UnsafeWrap(Keep(key));
            var added = new KeyspaceEvent { Database = Database, Name = name, Key = keyBytes };
            _writes.AddEvent(EventFlags, added, RecordsFields ? fields?.Select(Keep) ?? [] : [], ref _budget);
        }
    }

    /// <summary>
    /// Writes the metadata row of every collection that the current command has modified. It must be called after each
    /// command handler, because later commands in the transaction see only what has been written.
    /// </summary>
    public void SaveCollections()
    {
        foreach (var collection in CollectionsMarshal.AsSpan(_modifiedCollections))
        {
            collection.Save();
        }

        _modifiedCollections?.Clear();
    }

    /// <summary>
    /// Writes the rows of search indexes for the keys that were written since the last call. <see cref="CreateEntry"/>
    /// does so too; call it earlier to read an index, or to know the whole size of the writes.
    /// </summary>
    public void UpdateIndexes()
    {
        if (_unindexedKeys.IsEmpty)
        {
            return;
        }

        // Whether the transaction adds data depends on its commands, not on the rows that follow from them.
        var isAddingData = _growth.IsAddingData;
        var ns = Namespace;
        SaveCollections();
        _growth.IsAddingData = false;
        var writeCount = _budget.WriteCount;
        _unindexedKeys.Flush(this, _writes);
        _budget.DerivedWriteCount += _budget.WriteCount - writeCount;
        _growth.IsAddingData = isAddingData;
        SelectNamespace(ns);
        if (HasCacheMiss)
        {
            throw new ExecutionInterruptedException(Interruption.NeedsDisk);
        }

        if (_budget.IsTooLarge)
        {
            throw new ExecutionAbortedException("ERR the write is too large with the rows of its search indexes");
        }
    }

    /// <summary>
    /// Sets <see cref="Entry"/> to a log entry with all writes, which lacks only its position. The executing thread
    /// calls this, so that the replication loop does not have to sort and pack the rows of a long command.
    /// </summary>
    /// <exception cref="InvalidDataException">The nodes could not apply the entry; it must not be logged.</exception>
    public void CreateEntry()
    {
        _reads.BeginCommand(); // The transaction can wait long for its turn, and must not keep what was read ahead.
        SaveCollections(); // Elements must never be logged without their metadata.
        UpdateIndexes();
        if (_budget.WriteCount > 0 && Entry is null && _writes.Build(_collections, _budget) is { } entry)
        {
            EntryValidator.Validate(entry);
            Entry = entry;
        }
    }

    /// <summary>
    /// Selects a namespace, even an abandoned one, for the sweep. <see cref="Database"/> is unchanged.
    /// </summary>
    internal void SelectNamespace(int ns)
    {
        if (ns != Namespace)
        {
            SaveCollections(); // Their keys belong to the previous namespace.
            Namespace = ns;
        }
    }

    /// <summary>Replaces the catalog, and selects the namespace that the selected database has in it.</summary>
    internal void PutCatalog(DatabaseCatalog catalog)
    {
        OpenReservedRows(ElementRow.CatalogId).Put(key: default, catalog.Encode());
        Catalog = catalog;
        Select(Database);
    }

    /// <summary>Opens the elements of a collection.</summary>
    /// <param name="id">An ID from the collection's metadata, or from <see cref="CreateCollectionId"/>.</param>
    /// <param name="version">
    /// The index in the <see cref="ReadResult.Position"/> of the key that holds the metadata. The elements are read as
    /// of that entry, so they match the metadata whatever is written meanwhile.
    /// </param>
    internal OrderedRows OpenRows(ByteString id, long version)
    {
        if (_collections.Find(id) is not { } rows)
        {
            return _collections.Add(new OrderedRows(this, TreeId.OfCollection(id), version));
        }

        // The key has changed between two reads of it, so the transaction is bound to fail validation.
        return rows.IsDetached || rows.Version == version
            ? rows
            : throw new ExecutionInterruptedException(Interruption.Conflict);
    }

    /// <summary>Returns the latest index of the view, for a scan of the keyspace that an apply has overtaken.</summary>
    /// <exception cref="ExecutionInterruptedException">The cache has been replaced.</exception>
    internal long AdvanceKeyspace()
    {
        _reads.OnKeyspaceAdvanced();
        return RequireCache().Entries.GetPrefixIndex(source.IncludesHidden);
    }

    /// <summary>Writes a key's own row, without touching any elements.</summary>
    /// <param name="key">The key. It is not copied and must not change.</param>
    /// <param name="value">The value. It is not copied and must not change.</param>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL.</param>
    /// <param name="version">For a collection, the version with which its rows were or would be opened.</param>
    internal void PutRow(
        ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, DataType type, long expiresAtMs = 0, long version = 0)
    {
        if (type.FirstFormat > 0)
        {
            this.ThrowIfTooNew(key.Span, type);
        }

        if (Records(KeyspaceEventFlags.New) && ReadRow(key.Span).Value is null)
        {
            Notify(KeyspaceEventFlags.New, "new", key);
        }

        this.ResetIdleTime(key.Span);
        AddWrite(new StateRow(StoredKey.Encode(Namespace, key), version, value, expiresAtMs, type));
    }

    /// <summary>Writes a row that is certain not to exist, which saves looking it up.</summary>
    internal void InsertRow(StateRow row)
    {
        _growth.CountWrite();
        if (_budget.TryChargeWrite(row.Key.Length + row.Value.Length, isKey: true))
        {
            _writes.Add(row, stored: default);
            OnKeyWritten(row);
        }
    }

    /// <summary>Interrupts the handler, unless it <see cref="ContinuesAfterCacheMiss"/>.</summary>
    /// <param name="isRepeated">Whether the handler has been misled before, and so might go on missing rows.</param>
    internal void OnCacheMiss(bool isRepeated) => MissCache(mayContinue: !isRepeated && _reads.IsSingleKey);

    /// <summary>
    /// Has a handler that must not block run again on a worker thread, as after a cache miss. If this returns, the
    /// handler should end soon, and its result is discarded.
    /// </summary>
    public void MoveToWorker() => MissCache(mayContinue: !HasCacheMiss);

    /// <summary>Makes the <see cref="ReadPosition"/> include the entry that wrote the catalog.</summary>
    public void ObserveCatalog() => Observe(position: default);

    /// <summary>Counts the latest deletion toward <see cref="Entry.EvictedKeyCount"/>.</summary>
    internal void CountEviction() => _writes.EvictedKeyCount++;

    /// <summary>Deletes all rows under one collection ID by range.</summary>
    internal void DropRows(OrderedRows rows)
    {
        rows.Detach();
        _writes.DropCollection(rows.Id.CollectionId);
    }

    /// <summary>Disposes of a deleted collection's rows without touching any, if that is preferable.</summary>
    /// <returns>False if the caller must delete the rows.</returns>
    internal bool TryFreeLazily(OrderedRows rows)
    {
        // Nothing of a detached collection is stored.
        if (!rows.IsDetached && !(_lazyFreeing ??= new LazyFreeing(this)).TryAdd(rows.Id.CollectionId))
        {
            return false;
        }

        rows.Detach();
        _collections.Remove(rows);
        return true;
    }

    /// <summary>Opens a collection that no key refers to, as of the log tail. It does not join the read set.</summary>
    internal OrderedRows OpenUnreferencedRows(ByteString id) => _collections.Find(id)
        ?? _collections.Add(new OrderedRows(this, TreeId.OfCollection(id), RequireCache().Entries.Tail.Index));

    /// <summary>Makes the transaction conflict with any change to such a collection.</summary>
    internal void AddToReadSet(TreeId tree) => _reads.AddTree(tree.Hash);

    /// <summary>Returns a collection if it is open.</summary>
    internal OrderedRows? FindOpenTree(TreeId tree) =>
        _collections.Find(UnsafeByteOperations.UnsafeWrap(tree.Prefix.AsMemory(1)));

    /// <summary>Opens a tree of a search index for writing. See <see cref="IndexRows.OpenForWriting"/>.</summary>
    internal OrderedRows OpenIndexTree(TreeId tree)
    {
        var rows = FindOpenTree(tree) ?? _collections.Add(new OrderedRows(this, tree, version: 0));
        rows.FollowTail();
        return rows;
    }

    /// <summary>Captures the keyspace, and makes the <see cref="ReadPosition"/> include it.</summary>
    internal KeyspaceSnapshot ObserveKeyspace()
    {
        var snapshot = Pinned?.Keyspace ?? RequireCache().Entries.OpenKeyspace(source.IncludesHidden);
        Observe(snapshot.Position);
        return snapshot;
    }

    /// <exception cref="ExecutionInterruptedException">The cache has been replaced.</exception>
    internal StateCache RequireCache() => Cache ?? throw new ExecutionInterruptedException(Interruption.Conflict);

    /// <summary>Returns bytes that a write may keep; see <see cref="CopiesSlices"/>.</summary>
    internal ReadOnlyMemory<byte> Keep(ReadOnlyMemory<byte> bytes) =>
        CopiesSlices && MemoryMarshal.TryGetArray(bytes, out var slice) && slice.Array!.Length > slice.Count
            ? bytes.ToArray()
            : bytes;

    /// <inheritdoc cref="MetadataCache.Decode"/>
    internal CollectionMetadata DecodeMetadata(ReadOnlySpan<byte> encoded) => _metadata.Decode(encoded);

    /// <summary>Returns an empty set for the writes to one collection.</summary>
    internal WriteSet<Row> CreateWriteSet() =>
        _spareWriteSets is { Count: > 0 } ? _spareWriteSets.Pop() : new WriteSet<Row>(capacity: 3);

    /// <summary>Registers a collection whose metadata <see cref="SaveCollections"/> must write.</summary>
    internal void TrackModified(IModifiedCollection collection)
    {
        _modifiedCollections ??= [];
        _modifiedCollections.Add(collection);
    }

    private void MissCache(bool mayContinue)
    {
        if (!mayContinue || !ContinuesAfterCacheMiss)
        {
            throw new ExecutionInterruptedException(Interruption.NeedsDisk);
        }

        HasCacheMiss = true;
    }

    // Requests are routed before they run. This covers any path that is not, and a slot that has moved since.
    private void ThrowIfNotOwned(SlotMap slots, ReadOnlySpan<byte> storedKey)
    {
        var slot = HashSlot.OfStored(storedKey);
        if (!slots.Owns(slot) && SlotChange == SlotChange.None && Catalog.FindDatabase(Namespace) is not null)
        {
            throw new SlotMovedException(slot, slots.GetOwner(slot));
        }
    }

    private void Reset(long nowUs)
    {
        _reads.Begin(Pinned);
        _startCatalog = Pinned?.Catalog ?? source.Catalog;
        RollbackWrites();
        _clock = new TransactionClock(nowUs);
        ReadPosition = default;
    }

    private ReadResult ReadFromSource(ReadOnlySpan<byte> storedKey)
    {
        if (_startCatalog.Slots is { } slots)
        {
            ThrowIfNotOwned(slots, storedKey); // A write comes here too, for the row that it replaces.
        }

        if (_budget.IsTooLarge || _writes.DeletesAll)
        {
            return default;
        }

        _budget.ChargeLookup();
        var result = Pinned?.Read(storedKey) ?? _reads.Read(storedKey, _budget.IsCacheOnly, Values);
        if (result.IsNotCached)
        {
            // The read set repeats its last result, so a command can go on to write the key that it has missed.
            OnCacheMiss(isRepeated: false);
            return default;
        }

        _budget.ChargeCopy(result.Value.GetValueOrDefault().Length);
        Observe(result.Position);
        _clock.HasExpired(result.ExpiresAtMs); // Only records the expiry. The caller hides an expired row.
        return result;
    }

    private bool TryReadOwnWrite(ReadOnlySpan<byte> storedKey, out ReadResult result)
    {
        var isFound = _writes.TryFind(storedKey, out var write);
        result = isFound ? ReadResult.FromRow(write.Row, new LogPosition(0, write.Row.Index)) : default;
        return isFound;
    }

    private void AddWrite(StateRow row)
    {
        if (CopiesSlices)
        {
            row = row with { Key = Keep(row.Key), Value = Keep(row.Value) };
        }

        _growth.CountWrite();
        if (!_budget.TryChargeWrite(row.Key.Length + row.Value.Length, isKey: true))
        {
            return;
        }

        if (!_writes.TryOverwrite(row, ref _budget))
        {
            _writes.Add(row, ReadFromSource(row.Key.Span));
        }

        _keyspace?.OnWrite(row.Key, KeySummary.Of(row));
        OnKeyWritten(row);
    }

    private void OnKeyWritten(in StateRow row)
    {
        if (!Catalog.Indexes.IsEmpty)
        {
            _unindexedKeys.Add(this, row.Key);
        }
    }

    private Keyspace OpenKeyspace()
    {
        _reads.AddTree(KeyChangeTracker.KeyspaceHash);
        var keyspace = new Keyspace(this, ObserveKeyspace());
        if (_writes.DeletesAll)
        {
            keyspace.OnDeleteAll();
        }

        foreach (ref readonly var write in _writes.Keys)
        {
            keyspace.OnWrite(write.Key, KeySummary.Of(write.Row));
        }

        return keyspace;
    }

    // What a key holds also depends on the catalog, so the read is no older than the catalog's entry.
    private void Observe(LogPosition position)
    {
        ReadPosition = ReadPosition.Max(position);
        if (_startCatalog.Index > ReadPosition.Index)
        {
            ReadPosition = source.PartialCache.Entries.GetPosition(_startCatalog, _startCatalog.Index);
        }
    }

    // The result is valid until the next call.
    private ReadOnlySpan<byte> ToStoredKey(ReadOnlySpan<byte> key)
    {
        if (StoredKey.IsVerbatim(Namespace, key))
        {
            return key;
        }

        if (_storedKeyBuffer.Length < StoredKey.MaxPrefixBytes + key.Length)
        {
            _storedKeyBuffer = new byte[StoredKey.MaxPrefixBytes + key.Length];
        }

        return StoredKey.Encode(Namespace, key, _storedKeyBuffer);
    }
}
