using System.Runtime.InteropServices;

namespace KvStore.Storage.Transactions;

/// <summary>
/// The reads and buffered writes of one command, script or <c>MULTI</c> block. Only the resulting writes are logged, so
/// conditions, counters and clocks cannot be evaluated differently on another node. Not thread-safe.
/// </summary>
/// <remarks>
/// <para>
/// Transactions use optimistic concurrency control (H. T. Kung and J. T. Robinson, 1981). A write command executes
/// against the log tail off the replication loop, because its reads may block on disk. The loop then calls
/// <see cref="Validate"/>. If that fails, the command is re-executed, and only the rows that changed are read again.
/// </para>
/// <para>
/// The lifecycle is <see cref="Begin"/>, the command handler, <see cref="FlushCollections"/>, <see cref="PackWrites"/>
/// and <see cref="Validate"/>. Any read may throw <see cref="OffloadRequiredException"/>; see <see cref="StepBudget"/>
/// and <see cref="IsCacheOnly"/>.
/// </para>
/// </remarks>
/// <param name="isSingleKey">
/// Whether the transaction reads only one key. A string is read atomically, so that read then needs no validation.
/// </param>
internal sealed class Transaction(IKeySource source, bool isSingleKey = false)
{
    /// <summary>The limit on <see cref="WrittenBytes"/>. It keeps an entry below the 64 MiB message limit.</summary>
    public const int MaxWrittenBytes = 32 << 20;

    private const int MaxReusedWriteCount = 100;
    private const int MinPackedRows = 100;
    private const int MinFormatForPackedRows = 1;

    // A collection within both limits is deleted row by row, because a range tombstone costs RocksDB more than a few
    // point deletions. The byte limit is low because one command can delete thousands of collections.
    private const int MaxPointDeletes = 100;
    private const int MaxPointDeleteKeyBytes = 4 << 10;

    private const int ValueBytesPerStep = 4 << 10;
    private const int BufferedWritesPerStep = 32;

    private readonly ReadSet _reads = new(source, isSingleKey);
    private Dictionary<ByteString, Entry> _writes = new(KeyComparer.Instance);

    // The element keys in _writes, grouped by collection prefix.
    private Dictionary<ByteString, List<ByteString>> _writtenElements = new(KeyComparer.Instance);
    private List<IModifiedCollection>? _modifiedCollections;
    private bool _assumesNoCollections; // A key was replaced without being read, because no collection existed.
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

    /// <summary>The write set: the last write to each row.</summary>
    public Dictionary<ByteString, Entry>.ValueCollection Writes => _writes.Values;

    /// <summary>The write set as a <see cref="RowBlock"/>, or null if <see cref="PackWrites"/> made none.</summary>
    public ByteString? PackedWrites { get; private set; }

    /// <summary>The deleted collections whose elements are too many to be listed in <see cref="Writes"/>.</summary>
    public List<ByteString> DroppedCollectionIds { get; } = [];

    /// <summary>The latest log position that any point read has observed.</summary>
    public LogPosition ReadPosition { get; private set; }

    /// <summary>How many more bytes may be read before the transaction <see cref="IsTooLarge"/>.</summary>
    public long RemainingReadBytes { get; set; }

    /// <summary>The size of all written keys and values, including writes that later ones replaced.</summary>
    public long WrittenBytes { get; private set; }

    /// <summary>
    /// Whether the read or the write limit was exceeded. From then on, reads from the store find nothing and writes are
    /// dropped, so the caller must discard the result.
    /// </summary>
    public bool IsTooLarge => RemainingReadBytes < 0 || WrittenBytes > MaxWrittenBytes;

    /// <summary>The cluster's format version, which every node can read. See <see cref="FormatVersions"/>.</summary>
    public int Format => source.Format;

    /// <summary>Whether the writes need a newer format than <see cref="Format"/> and must not be logged.</summary>
    public bool NeedsNewerFormat { get; private set; }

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
    /// <see cref="OffloadRequiredException"/> or, in a single-key transaction, makes <see cref="Validate"/> fail.
    /// </summary>
    public bool IsCacheOnly { get; set; }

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
        Reset(nowMs);
    }

    /// <summary>
    /// Restarts the transaction after a failed validation, reusing the reads that are still valid. Call it on the
    /// replication loop, where the log tail cannot change, so that the result needs no further validation.
    /// </summary>
    public void BeginReexecution(long nowMs)
    {
        _reads.BeginReexecution();
        Reset(nowMs);
    }

    /// <summary>Returns whether executing the command now would give the same result. Any thread may call it.</summary>
    /// <param name="toleranceMs">How stale <see cref="NowMs"/> may be if the command has read it.</param>
    public bool Validate(long nowMs, long toleranceMs = 10)
    {
        // Without this check, a short TTL could run out before the write even reaches the log.
        if (_dependsOnTime && Math.Abs(nowMs - StartTimeMs) > toleranceMs)
        {
            return false;
        }

        return _reads.Validate(StartTimeMs, nowMs) && !(_assumesNoCollections && source.Changes.HasCollections);
    }

    /// <summary>Reads a row, including the transaction's own writes. An expired row reads as missing.</summary>
    public ReadResult Read(ReadOnlySpan<byte> key) => ReadRow(key).AsOf(StartTimeMs);

    /// <summary>Reads a key that must either be missing or hold the given type.</summary>
    /// <exception cref="WrongTypeException">The key holds a different type.</exception>
    public ReadResult Read(ReadOnlySpan<byte> key, DataType type)
    {
        var result = Read(key);
        if (result.Value is not null && result.Type != type)
        {
            throw new WrongTypeException();
        }

        return result;
    }

    /// <summary>Reads a row, including the transaction's own writes, even if it has expired.</summary>
    public ReadResult ReadRow(ReadOnlySpan<byte> key)
    {
        if (FindWrite(key) is { } write)
        {
            ChargeRead(write.Value.Length);
            return ReadResult.FromWrite(write);
        }

        if (IsTooLarge)
        {
            return default;
        }

        var result = _reads.Read(key, IsCacheOnly);
        ReadPosition = ReadPosition.Max(result.Position);
        ChargeRead(result.Value?.Length ?? 0);
        if (!ElementRow.IsElementKey(key))
        {
            var (hits, misses) = Lookups;
            Lookups = result.AsOf(StartTimeMs).Value is null ? (hits, misses + 1) : (hits + 1, misses);
        }

        return result;
    }

    /// <summary>Reads a range of a collection's element rows, including own writes and expired elements.</summary>
    /// <param name="key">
    /// The collection's key. Every write to an element also writes this key, so validating the key validates the range.
    /// </param>
    public IEnumerable<StateRow> Scan(ReadOnlySpan<byte> key, RowRange range)
    {
        var prefix = ElementRow.GetCollectionPrefix(range.Start.Span);
        var elementsByPrefix = _writtenElements.GetAlternateLookup<ReadOnlySpan<byte>>();
        var writtenKeys = elementsByPrefix.TryGetValue(prefix, out var elementKeys) ? elementKeys : [];
        RemainingReadBytes -= writtenKeys.Count;
        Steps += writtenKeys.Count / BufferedWritesPerStep;

        var ownRows = writtenKeys
            .Where(elementKey => range.Contains(elementKey.Span))
            .Select(elementKey => StateRow.FromWrite(_writes[elementKey]))
            .ToList();
        ownRows.Sort((a, b) => range.IsReverse ? StateRow.Compare(b, a) : StateRow.Compare(a, b));

        // Each of the transaction's own deletions may hide a stored row, so read that many more.
        var limit = (int)Math.Min(int.MaxValue, (long)range.Limit + ownRows.Count(row => row.IsDeleted));
        var storedRows = IsTooLarge
            ? []
            : _reads.Scan(key, range with { Limit = limit }, IsCacheOnly, StepBudget - Steps);
        RemainingReadBytes -= storedRows.Concat(ownRows).Sum(row => (long)row.Key.Length + row.Value.Length);
        Steps += ownRows.Count + storedRows.Count;
        return StateRow.Merge(ownRows, storedRows, range.IsReverse).Where(row => !row.IsDeleted).Take(range.Limit);
    }

    /// <summary>
    /// Enumerates the live top-level keys at or after <paramref name="from"/> in byte order, including own writes. The
    /// rows may omit their values. The scan is not part of the read set, so concurrent writes do not invalidate it.
    /// </summary>
    public IEnumerable<StateRow> ScanKeys(ReadOnlyMemory<byte> from = default)
    {
        var ownRows = Writes
            .Where(write =>
                !ElementRow.IsElementKey(write.Key.Span) && write.Key.Span.SequenceCompareTo(from.Span) >= 0)
            .Select(StateRow.FromWrite)
            .ToList();
        ownRows.Sort(StateRow.Compare);
        return FilterLiveRows(StateRow.Merge(ownRows, source.ScanKeys(from, IsCacheOnly)));
    }

    /// <summary>
    /// Returns whether a key may have been written after a change sequence number, even if it was then changed back.
    /// False positives are possible.
    /// </summary>
    public bool HasChanged(ReadOnlySpan<byte> key, long since) =>
        !source.Changes.IsUnchanged(KeyChangeTracker.HashKey(key), since);

    /// <summary>Declares the format version that the writes need. See <see cref="NeedsNewerFormat"/>.</summary>
    public void RequireFormat(int format) => NeedsNewerFormat |= format > Format;

    /// <summary>
    /// Creates a unique collection ID from the start time and random bytes. The time comes first so that new
    /// collections sort after old ones, and RocksDB need not compact their files together.
    /// </summary>
    public ByteString CreateCollectionId()
    {
        var id = new byte[ElementRow.IdBytes];
        BinaryPrimitives.WriteInt64BigEndian(id, StartTimeMs);
        source.GenerateId(id.AsSpan(sizeof(long)));
        return UnsafeByteOperations.UnsafeWrap(id);
    }

    /// <summary>Sets a key to a string, deleting any collection that it held.</summary>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL.</param>
    public void Put(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, long expiresAtMs = 0)
    {
        DeleteElements(key.Span);
        PutRow(key, value, DataType.String, expiresAtMs);
    }

    /// <summary>
    /// Sets a key to a value read from another key, with its type and TTL. A collection's elements now belong to
    /// <paramref name="key"/>, so the caller must remove the source with <see cref="DeleteRow"/> or pass a copy.
    /// </summary>
    public void PutExisting(ReadOnlyMemory<byte> key, in ReadResult value)
    {
        DeleteElements(key.Span);
        PutRow(key, value.Value!.Value, value.Type, value.ExpiresAtMs);
    }

    /// <summary>Changes the expiry of an existing key.</summary>
    /// <param name="value">The key's current value.</param>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 to remove the TTL.</param>
    public void SetExpiry(ReadOnlyMemory<byte> key, in ReadResult value, long expiresAtMs) =>
        PutRow(key, value.Value!.Value, value.Type, expiresAtMs);

    /// <summary>Deletes a key and, if it holds a collection, its elements.</summary>
    /// <returns>False if the key was missing or expired, in which case nothing is written.</returns>
    public bool Delete(ReadOnlyMemory<byte> key)
    {
        if (Read(key.Span).Value is null)
        {
            return false;
        }

        DeleteElements(key.Span);
        DeleteRow(key);
        return true;
    }

    /// <summary>
    /// Deletes the elements of the collection under a key, if any, even if the key has expired. The caller must then
    /// replace or delete the key's own row.
    /// </summary>
    public void DeleteElements(ReadOnlySpan<byte> key)
    {
        var write = FindWrite(key);
        if (write is null && !source.Changes.HasCollections)
        {
            // In a store that holds only strings, no key can have elements, so the read is skipped.
            _assumesNoCollections = true;
            return;
        }

        var current = write is null ? _reads.Read(key, IsCacheOnly) : ReadResult.FromWrite(write);
        if (current.Type == DataType.String || current.Value is not { } value)
        {
            return;
        }

        var metadata = CollectionMetadata.Parser.ParseFrom(value.Span);
        DeleteRowsUnderId(key, metadata.Id);
        if (!metadata.ExpiryIndexId.IsEmpty)
        {
            DeleteRowsUnderId(key, metadata.ExpiryIndexId);
        }
    }

    /// <summary>Writes one top-level or element row, without touching any other row.</summary>
    /// <param name="value">The value. It is not copied and must not change.</param>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL.</param>
    public void PutRow(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, DataType type, long expiresAtMs = 0) =>
        AddWrite(new Entry
        {
            Key = ByteString.CopyFrom(key.Span), // Copied because it can outlive the request's buffer.
            Value = UnsafeByteOperations.UnsafeWrap(value),
            ExpiresAtMs = expiresAtMs,
            Type = type,
        });

    /// <summary>Deletes one top-level or element row, without touching any other row.</summary>
    /// <param name="isExpiration">Whether the row is deleted because it has expired.</param>
    public void DeleteRow(ReadOnlyMemory<byte> key, bool isExpiration = false) =>
        AddWrite(new Entry { Key = ByteString.CopyFrom(key.Span), IsDelete = true, IsExpiration = isExpiration });

    /// <summary>Registers a collection whose metadata <see cref="FlushCollections"/> must write.</summary>
    public void TrackModified(IModifiedCollection collection)
    {
        _modifiedCollections ??= [];
        _modifiedCollections.Add(collection);
    }

    /// <summary>
    /// Writes the metadata row of every collection that the current command has modified. It must be called after each
    /// command handler, because later commands in the transaction and the log entry see only what has been written.
    /// </summary>
    public void FlushCollections()
    {
        if (_modifiedCollections is null)
        {
            return;
        }

        foreach (var collection in _modifiedCollections)
        {
            collection.Flush();
        }

        _modifiedCollections.Clear();
    }

    /// <summary>
    /// Sets <see cref="PackedWrites"/> if the write set is large and the cluster's format supports packed rows. The
    /// executing thread calls it, so that the replication loop does not have to sort the rows.
    /// </summary>
    public void PackWrites(int minRows = MinPackedRows)
    {
        if (PackedWrites is null && _writes.Count >= minRows && Format >= MinFormatForPackedRows)
        {
            PackedWrites = RowBlock.Pack(Writes);
        }
    }

    private void Reset(long nowMs)
    {
        StartTimeMs = nowMs;
        _dependsOnTime = false;
        _clockStartTimestamp = 0;
        _assumesNoCollections = false;
        NeedsNewerFormat = false;
        PackedWrites = null;
        ReadPosition = default;
        RemainingReadBytes = long.MaxValue;
        WrittenBytes = 0;
        Steps = 0;
        Lookups = default;
        if (_writes.Count > MaxReusedWriteCount)
        {
            // Clearing takes time proportional to a dictionary's capacity, so a large one is not worth reusing.
            _writes = new(KeyComparer.Instance);
            _writtenElements = new(KeyComparer.Instance);
        }

        _writes.Clear();
        _writtenElements.Clear();
        _modifiedCollections?.Clear();
        DroppedCollectionIds.Clear();
    }

    private IEnumerable<StateRow> FilterLiveRows(IEnumerable<StateRow> rows)
    {
        foreach (var row in rows)
        {
            Steps++;
            if (!row.IsDeleted && (row.ExpiresAtMs == 0 || row.ExpiresAtMs > StartTimeMs))
            {
                yield return row;
            }
        }
    }

    private void DeleteRowsUnderId(ReadOnlySpan<byte> key, ByteString id)
    {
        var rows = Scan(key, ElementRow.GetRange(id.Span) with { Limit = MaxPointDeletes + 1 }).ToList();
        if (rows.Count > MaxPointDeletes || rows.Sum(row => row.Key.Length) > MaxPointDeleteKeyBytes)
        {
            DroppedCollectionIds.Add(id);
        }
        else
        {
            rows.ForEach(row => DeleteRow(row.Key));
        }
    }

    private Entry? FindWrite(ReadOnlySpan<byte> key) =>
        _writes.Count > 0 && _writes.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(key, out var write)
            ? write
            : null;

    private void AddWrite(Entry write)
    {
        WrittenBytes += write.Key.Length + write.Value.Length;
        if (IsTooLarge)
        {
            return;
        }

        if (ElementRow.IsElementKey(write.Key.Span) && !_writes.ContainsKey(write.Key))
        {
            var elementsByPrefix = _writtenElements.GetAlternateLookup<ReadOnlySpan<byte>>();
            var prefix = ElementRow.GetCollectionPrefix(write.Key.Span);
            ref var elementKeys = ref CollectionsMarshal.GetValueRefOrAddDefault(elementsByPrefix, prefix, out _);
            elementKeys ??= [];
            elementKeys.Add(write.Key);
        }

        _writes[write.Key] = write;
    }

    private void ChargeRead(int valueBytes)
    {
        RemainingReadBytes -= valueBytes;
        Steps += valueBytes / ValueBytesPerStep;
    }
}
