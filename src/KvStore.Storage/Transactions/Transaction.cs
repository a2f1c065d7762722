namespace KvStore.Storage.Transactions;

/// <summary>
/// The reads and buffered writes of one command, script or <c>MULTI</c> block. Only the resulting writes are logged, so
/// conditions, counters and clocks cannot be evaluated differently on another node. Not thread-safe.
/// </summary>
/// <remarks>
/// <para>
/// Transactions use optimistic concurrency control (H. T. Kung and J. T. Robinson, 1981). A write command executes
/// against the log tail off the replication loop, because its reads may block on disk. The loop then calls
/// <see cref="Validate"/>. If that fails, the command is re-executed.
/// </para>
/// <para>
/// The lifecycle is <see cref="Begin"/>, the command handler, <see cref="SaveCollections"/>, <see cref="CreateEntry"/>
/// and <see cref="Validate"/>. Any read or write may throw <see cref="OffloadRequiredException"/>; see
/// <see cref="StepBudget"/> and <see cref="IsCacheOnly"/>.
/// </para>
/// </remarks>
/// <param name="isSingleKey">
/// Whether the transaction is a local read that usually names one key. One key is read as a snapshot, elements
/// included, so <see cref="Validate"/> then has nothing to check. It also implies
/// <see cref="ContinuesAfterCacheMiss"/>.
/// </param>
public sealed partial class Transaction(KeySource source, bool isSingleKey = false)
{
    /// <summary>
    /// The limit on <see cref="WrittenBytes"/>. It fits the largest value twice, as when a job is stored and queued.
    /// </summary>
    public const int MaxWrittenBytes = Limits.MaxRequestBytes + Limits.MaxValueBytes;

    /// <summary>The limit on <see cref="WriteCount"/>, since a small row takes several times its size.</summary>
    public const int MaxWrites = 2_000_000;

    private const int ValueBytesPerStep = 4 << 10;

    private readonly bool _isSingleKey = isSingleKey;
    private readonly ReadSet _reads = new(source);
    private List<IModifiedCollection>? _modifiedCollections;
    private bool _dependsOnTime;
    private long _clockStartTimestamp;

    /// <summary>The <see cref="KeyChangeTracker.Sequence"/> at which the transaction began.</summary>
    public long StartSequence => _reads.StartSequence;

    /// <summary>
    /// The cluster time in Unix milliseconds, fixed for the transaction. Reading it makes the transaction
    /// time-dependent: <see cref="Validate"/> then fails once the time is stale.
    /// </summary>
    public long NowMs
    {
        get
        {
            _dependsOnTime = true;
            return StartTimeMs;
        }
    }

    /// <summary>
    /// The transaction's start time. It equals <see cref="NowMs"/>, but reading it never forces re-execution.
    /// </summary>
    public long StartTimeMs { get; private set; }

    /// <summary>
    /// The cluster time in Unix microseconds, for <c>TIME</c>. It starts at <see cref="NowMs"/> on first use and then
    /// advances, so that a script that busy-waits for it terminates.
    /// </summary>
    public long ClockUs
    {
        get
        {
            var timestamp = Stopwatch.GetTimestamp();
            if (_clockStartTimestamp == 0)
            {
                _clockStartTimestamp = timestamp;
            }

            return (NowMs * 1_000) + (long)Stopwatch.GetElapsedTime(_clockStartTimestamp, timestamp).TotalMicroseconds;
        }
    }

    /// <summary>The latest log position that any read has observed.</summary>
    public LogPosition ReadPosition { get; private set; }

    /// <summary>The number of rows looked up or scanned so far. Finding a rank counts as one lookup.</summary>
    public long RowsRead { get; private set; }

    /// <summary>Whether the transaction has looked at any stored data, unlike that of a <c>PING</c>.</summary>
    public bool HasRead => RowsRead > 0 || ReadPosition.Index > 0;

    /// <summary>How many more bytes may be read before the transaction <see cref="IsTooLarge"/>.</summary>
    public long RemainingReadBytes { get; set; }

    /// <summary>The size of all written keys, values and events, including writes that later ones replaced.</summary>
    public long WrittenBytes { get; private set; }

    /// <summary>
    /// Whether the read or the write limit was exceeded. From then on, reads from the store find nothing and writes are
    /// dropped, so the caller must discard the result.
    /// </summary>
    public bool IsTooLarge => RemainingReadBytes < 0 || ExceedsWriteLimit || OversizedMemberBytes > 0;

    /// <summary>The length of a written member that exceeds <see cref="Limits.MaxMemberBytes"/>; otherwise 0.</summary>
    public int OversizedMemberBytes { get; private set; }

    /// <summary>Whether the writes exceed <see cref="MaxWrittenBytes"/> or <see cref="MaxWrites"/>.</summary>
    public bool ExceedsWriteLimit => WrittenBytes > MaxWrittenBytes || WriteCount > MaxWrites;

    /// <summary>
    /// A measure of the work done so far, in units of about one scanned row. Large values, scripts and expensive
    /// commands add steps in proportion to their cost. Point reads of small values are free.
    /// </summary>
    /// <exception cref="OffloadRequiredException">The new value exceeds <see cref="StepBudget"/>.</exception>
    public long Steps
    {
        get;
        set
        {
            if (value > StepBudget)
            {
                throw new OffloadRequiredException();
            }

            field = value;
        }
    }

    /// <summary>The number of <see cref="Steps"/> for which the current thread may be occupied.</summary>
    public long StepBudget { get; set; } = long.MaxValue;

    /// <summary>
    /// Whether the current thread must not block on disk. A cache miss then throws
    /// <see cref="OffloadRequiredException"/>, unless the transaction <see cref="ContinuesAfterCacheMiss"/>.
    /// </summary>
    public bool IsCacheOnly { get; set; }

    /// <summary>
    /// Whether a cache miss on the transaction's first key sets <see cref="HasCacheMiss"/> instead of throwing. The key
    /// then reads as missing. Letting a simple command finish is cheaper than an exception.
    /// </summary>
    public bool ContinuesAfterCacheMiss { get; set; } = isSingleKey;

    /// <summary>
    /// Whether the transaction has continued after a cache miss. The result is then wrong, and <see cref="Validate"/>
    /// fails.
    /// </summary>
    public bool HasCacheMiss { get; private set; }

    /// <summary>
    /// Whether the transaction has read no more than one key. Its reads then reflect one point in time even if that key
    /// has changed since.
    /// </summary>
    public bool IsSnapshot => _reads.IsSingleKey && !HasCacheMiss && IsCatalogCurrent;

    /// <summary>
    /// The client on whose behalf the command runs, for ACL checks in scripts and for <c>INFO</c>. Null if the
    /// transaction does not come from a Redis client.
    /// </summary>
    public ICommandCaller? Caller { get; set; }

    /// <summary>The keyspace hits and misses of top-level reads, for <c>INFO stats</c>.</summary>
    public (int Hits, int Misses) Lookups { get; private set; }

    /// <summary>Starts the transaction, discarding the reads and writes of any earlier use.</summary>
    public void Begin(long nowMs)
    {
        _reads.Begin();
        BeginDatabases();
        StartTimeMs = nowMs;
        _dependsOnTime = false;
        _clockStartTimestamp = 0;
        HasCacheMiss = false;
        ReadPosition = default;
        RemainingReadBytes = long.MaxValue;
        RowsRead = 0;
        Steps = 0;
        Lookups = default;
        _modifiedCollections?.Clear();
        CloseTrees();
        DiscardWrites();
    }

    /// <summary>Returns whether executing the command now would give the same result. Any thread may call it.</summary>
    /// <param name="toleranceMs">How stale <see cref="NowMs"/> may be if the command has read it.</param>
    public bool Validate(long nowMs, long toleranceMs = 10)
    {
        // Without the check of the time, a short TTL could run out before the write even reaches the log.
        if (HasCacheMiss || (_dependsOnTime && Math.Abs(nowMs - StartTimeMs) > toleranceMs))
        {
            return false;
        }

        return (_isSingleKey && IsSnapshot) || (_reads.Validate(StartTimeMs, nowMs) && IsCatalogCurrent);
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
        if (result.Type == DataType.Hash && HasOnlyExpiredFields(result))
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

    /// <summary>Reads a key that must either be missing or hold the given type, in order to use its value.</summary>
    /// <remarks>For <see cref="DataType.String"/>, the result has the whole value, however it is stored.</remarks>
    /// <exception cref="WrongTypeException">The key holds a different type.</exception>
    public ReadResult Read(ReadOnlySpan<byte> key, DataType type)
    {
        var result = Read(key);
        if (result.Value is not null && result.Type != type)
        {
            return type == DataType.String && result.IsString
                ? result with { Value = GetString(result), Type = type }
                : throw new WrongTypeException();
        }

        ChargeRead(result.Value?.Length ?? 0);
        return result;
    }

    /// <summary>Returns the whole string that a key's row holds, and counts it toward the read limit.</summary>
    /// <returns>Null if the key is missing or holds another type.</returns>
    public ReadOnlyMemory<byte>? GetString(in ReadResult row)
    {
        if (!row.IsString || IsTooLarge)
        {
            return null;
        }

        if (row.Type == DataType.ChunkedString)
        {
            var chunked = ChunkedString.Open(this, row);
            return chunked.Read(0, chunked.Metadata.StringBytes);
        }

        ChargeRead(row.Value!.Value.Length);
        return row.Value;
    }

    /// <summary>Reads a key's row, including the transaction's own writes, even if it has expired.</summary>
    public ReadResult ReadRow(ReadOnlySpan<byte> key)
    {
        var storedKey = ToStoredKey(key);
        return TryReadOwnWrite(storedKey, out var row) ? row : ReadFromSource(storedKey);
    }

    /// <summary>
    /// Returns whether a key may have been created in a namespace after a change sequence number, even if it was then
    /// deleted again. False positives are possible.
    /// </summary>
    public bool WasCreated(int ns, ReadOnlySpan<byte> key, long since) =>
        !source.Changes.IsUnchanged(KeyChangeTracker.HashCreation(StoredKey.Hash(ns, key)), since);

    /// <summary>
    /// Exempts the reads so far from <see cref="Validate"/>. Only a read-only command may call this, as its last step.
    /// </summary>
    public void DiscardReadSet()
    {
        _reads.Begin();

        // Without validation, a scan may have seen entries that arrived after it opened the keyspace.
        ReadPosition = ReadPosition.Max(source.Cache.Entries.GetLatestPosition(source.IncludesHidden));
    }

    /// <summary>Registers a collection whose metadata <see cref="SaveCollections"/> must write.</summary>
    internal void TrackModified(IModifiedCollection collection)
    {
        _modifiedCollections ??= [];
        _modifiedCollections.Add(collection);
    }

    /// <summary>
    /// Writes the metadata row of every collection that the current command has modified. It must be called after each
    /// command handler, because later commands in the transaction and the log entry see only what has been written.
    /// </summary>
    public void SaveCollections()
    {
        if (_modifiedCollections is null)
        {
            return;
        }

        foreach (var collection in _modifiedCollections)
        {
            collection.Save();
        }

        _modifiedCollections.Clear();
    }

    /// <summary>
    /// Keeps large copies off shared threads. Dedicated threads are few, which also bounds the memory of the copies.
    /// </summary>
    /// <exception cref="OffloadRequiredException">The size is large, and the thread has a step budget.</exception>
    public void RequireDedicatedThreadIfLarge(long bytes)
    {
        if (bytes > Limits.LargeBytes && StepBudget < long.MaxValue)
        {
            throw new OffloadRequiredException();
        }
    }

    /// <summary>Counts a value that the command is going to use toward the transaction's limits.</summary>
    public void ChargeRead(int valueBytes)
    {
        RemainingReadBytes -= valueBytes;
        Steps += valueBytes / ValueBytesPerStep;
    }

    /// <summary>Counts a row that a scan returns toward the transaction's limits.</summary>
    public void ChargeScannedRow(int bytes)
    {
        RowsRead++;
        RemainingReadBytes -= bytes;
        Steps += 1 + (bytes / ValueBytesPerStep);
    }

    /// <summary>Counts a lookup in <see cref="RowsRead"/>.</summary>
    public void CountLookup() => RowsRead++;

    private ReadResult ReadFromSource(ReadOnlySpan<byte> storedKey)
    {
        if (IsTooLarge || _deletesAll)
        {
            return default;
        }

        RowsRead++;
        var result = _reads.Read(storedKey, IsCacheOnly);
        if (result.IsNotCached)
        {
            // The read set repeats its last result, so a command can go on to write the key that it has missed.
            if (!ContinuesAfterCacheMiss || !_reads.IsSingleKey)
            {
                throw new OffloadRequiredException();
            }

            HasCacheMiss = true;
            return default;
        }

        Observe(result.Position);
        return result;
    }

    private bool HasOnlyExpiredFields(in ReadResult hash)
    {
        var encoded = hash.Value!.Value.Span;
        var nextExpiryMs = CollectionMetadata.ReadNextFieldExpiryMs(encoded);
        if (nextExpiryMs == 0 || nextExpiryMs > NowMs)
        {
            return false;
        }

        var metadata = CollectionMetadata.Parser.ParseFrom(encoded);
        var expiryIndex = OpenRows(metadata.ExpiryIndexId, hash.Position.Index);
        return expiryIndex.Count(FieldExpiryRow.GetExpiredRange(nextExpiryMs, StartTimeMs)) >= metadata.Count;
    }
}
