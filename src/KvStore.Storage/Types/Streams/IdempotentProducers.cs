namespace KvStore.Storage;

/// <summary>
/// A stream's deduplication table for <c>XADD IDMP</c>. It maps a producer and an idempotent ID to the entry that they
/// created, so that a retried message is not added twice.
/// </summary>
/// <remarks>
/// Each idempotent ID has two element rows in the stream. The lookup row maps (producer, idempotent ID) to (time, entry
/// ID). The eviction row maps (producer, sequence number) to (time, idempotent ID), so the oldest are evicted first.
/// </remarks>
public sealed class IdempotentProducers(RedisStream stream)
{
    /// <summary>The highest <c>IDMP-DURATION</c> that Redis accepts.</summary>
    public const int DurationLimitSeconds = 86_400;

    /// <summary>The highest <c>IDMP-MAXSIZE</c> that Redis accepts.</summary>
    public const int MaxSizeLimit = 10_000;

    /// <summary>Redis's default <c>IDMP-DURATION</c>.</summary>
    public const int DefaultDurationSeconds = 100;

    /// <summary>Redis's default <c>IDMP-MAXSIZE</c>.</summary>
    public const int DefaultMaxSize = 100;

    private const int MaxEvictionsPerAdd = 10; // More than the one row that an add creates, so eviction catches up.

    private static readonly KeyRange LookupRows = KeyRange.WithPrefix((byte[])[StreamRow.IdempotentLookupTag]);
    private static readonly KeyRange EvictionRows = KeyRange.WithPrefix((byte[])[StreamRow.IdempotentEvictionTag]);

    private readonly StoredCollection _collection = stream.Collection;
    private readonly Transaction _txn = stream.Transaction;

    /// <summary>How long an idempotent ID is remembered.</summary>
    public int DurationSeconds => GetDurationSeconds(_collection.Metadata);

    /// <summary>How many idempotent IDs are remembered per producer.</summary>
    public int MaxSize => GetMaxSize(_collection.Metadata);

    /// <summary>Returns the <see cref="DurationSeconds"/> of a stream.</summary>
    public static int GetDurationSeconds(CollectionMetadata metadata) =>
        metadata.IdmpDurationSeconds is > 0 and var seconds ? seconds : DefaultDurationSeconds;

    /// <summary>Returns the <see cref="MaxSize"/> of a stream.</summary>
    public static int GetMaxSize(CollectionMetadata metadata) =>
        metadata.IdmpMaxSize is > 0 and var size ? size : DefaultMaxSize;

    /// <summary>Returns the idempotent IDs that <see cref="Restore"/> would keep, oldest first.</summary>
    public List<IdempotentId> GetAll() =>
        GetAll(_collection.Rows.Scan(LookupRows), _collection.Metadata, _txn.StartTimeMs, _txn.Catalog.Clock);

    /// <summary>Fills the table of a new stream, whose settings are in place.</summary>
    /// <param name="ids">Distinct idempotent IDs. Those that have expired, or are too long, are left out.</param>
    public void Restore(IEnumerable<IdempotentId> ids)
    {
        var restorable = SelectRestorable(ids, GetOldestMs(_collection.Metadata, _txn.UnixStartTimeMs));
        foreach (var producer in restorable.GroupBy(id => id.Producer, KeyComparer.Instance))
        {
            var prefix = StreamRow.CreatePrefix(StreamRow.IdempotentEvictionTag, producer.Key.Span);
            foreach (var (index, id) in producer.TakeLast(MaxSize).Index())
            {
                var unixMs = (long)Math.Min(id.EntryId.Ms, (ulong)_txn.UnixStartTimeMs);
                PutRows(prefix, index + 1, id, _txn.Catalog.Clock.ToClusterMs(unixMs));
            }
        }
    }

    /// <summary>Counts the unexpired idempotent IDs and their producers, with a few searches per producer.</summary>
    public (long Producers, long IdempotentIds) CountTracked()
    {
        var producers = 0L;
        var idempotentIds = 0L;
        var rest = EvictionRows;
        while (FindAt(rest, rank: 0) is { } oldest)
        {
            var producerRows = new KeyRange(oldest.Key, KeyRange.WithPrefix(oldest.Key[..^sizeof(long)]).End);
            var count = _collection.Rows.Count(producerRows);
            var unexpired = IsExpired(oldest.Value) ? count - CountExpired(producerRows, count) : count;
            producers += unexpired > 0 ? 1 : 0;
            idempotentIds += unexpired;
            rest = rest with { Start = producerRows.End };
        }

        return (producers, idempotentIds);
    }

    /// <summary>Returns the entry that an idempotent ID created, or null if the ID is unknown or expired.</summary>
    public StreamId? Find(ReadOnlyMemory<byte> producer, ReadOnlyMemory<byte> idempotentId)
    {
        var stored = _collection.Get(GetLookupKey(producer, idempotentId));
        return stored is { } value && !IsExpired(value) ? StreamId.Read(value.Span[sizeof(long)..]) : null;
    }

    /// <summary>Records the entry that an idempotent ID created, and evicts a few old rows.</summary>
    public void Add(ReadOnlyMemory<byte> producer, ReadOnlyMemory<byte> idempotentId, StreamId id)
    {
        _collection.Metadata.IdmpAdded++;
        var rows = _collection.Rows;
        var prefix = StreamRow.CreatePrefix(StreamRow.IdempotentEvictionTag, producer.Span);
        var ownRows = KeyRange.WithPrefix(prefix);
        var newest = rows.Scan(ownRows, isReverse: true, limit: 1);
        var sequence = newest.MoveNext() ? GetSequence(newest.Current.Key) + 1 : 1;
        PutRows(prefix, sequence, new IdempotentId(producer, idempotentId, id), _txn.NowMs);

        // Start at the oldest sequence number that can still exist, so that a load skips the tombstones before it.
        var oldestSequence = Math.Max(0, sequence - MaxSizeLimit - MaxEvictionsPerAdd);
        var oldestRows = ownRows with { Start = BigEndian.Encode(oldestSequence, prefix) };
        Evict(oldestRows, isReverse: false, upToSequence: sequence - MaxSize);

        // A producer may never return, so also evict expired rows of the previous producer in key order, wrapping
        // around to the last one.
        var otherRows = EvictionRows with { End = prefix };
        if (!rows.Scan(otherRows, isReverse: true, limit: 1).MoveNext())
        {
            otherRows = EvictionRows with { Start = ownRows.End };
        }

        Evict(otherRows, isReverse: true, upToSequence: 0);

        // If the names of short-lived producers ascend, the previous one is recent, and the expired rows come first.
        Evict(otherRows, isReverse: false, upToSequence: 0);
    }

    /// <summary>Like <see cref="GetAll()"/>, for the lookup rows of a stream outside a transaction.</summary>
    internal static List<IdempotentId> GetAll(
        IEnumerable<Row> lookupRows, CollectionMetadata metadata, long nowMs, ClockSteps clock)
    {
        const int NameOffset = 1 + sizeof(ushort);
        var oldestMs = GetOldestMs(metadata, nowMs);
        var ids = new List<IdempotentId>();
        foreach (var (key, value, _) in lookupRows.Where(row => GetTimeMs(row.Value) >= oldestMs))
        {
            var nameEnd = NameOffset + BinaryPrimitives.ReadUInt16BigEndian(key.Span[1..]);
            var entryId = StreamId.Read(value.Span[sizeof(long)..]);
            ids.Add(new IdempotentId(key[NameOffset..nameEnd], key[nameEnd..], entryId));
        }

        return [.. SelectRestorable(ids, clock.ToUnixMs(oldestMs))];
    }

    private static byte[] GetLookupKey(ReadOnlyMemory<byte> producer, ReadOnlyMemory<byte> idempotentId) =>
        [.. StreamRow.CreatePrefix(StreamRow.IdempotentLookupTag, producer.Span), .. idempotentId.Span];

    private static long GetSequence(ReadOnlyMemory<byte> element) =>
        BinaryPrimitives.ReadInt64BigEndian(element.Span[^sizeof(long)..]);

    private static long GetTimeMs(ReadOnlyMemory<byte> value) => BinaryPrimitives.ReadInt64BigEndian(value.Span);

    private static long GetOldestMs(CollectionMetadata metadata, long nowMs) =>
        Math.Max(nowMs - (1_000L * GetDurationSeconds(metadata)), 0);

    // Redis's format has no times, so there an idempotent ID is as old as the ID of its entry says.
    private static IEnumerable<IdempotentId> SelectRestorable(IEnumerable<IdempotentId> ids, long oldestUnixMs) => ids
        .Where(id => id.EntryId.Ms >= (ulong)oldestUnixMs)
        .Where(id => Math.Max(id.Producer.Length, id.Id.Length) <= Limits.MaxNameBytes)
        .OrderBy(id => id.EntryId);

    private bool IsExpired(ReadOnlyMemory<byte> value) =>
        GetTimeMs(value) < GetOldestMs(_collection.Metadata, _txn.NowMs);

    private void PutRows(byte[] evictionPrefix, long sequence, IdempotentId id, long timeMs)
    {
        var time = BigEndian.Encode(timeMs);
        _collection.PutRow(BigEndian.Encode(sequence, evictionPrefix), (byte[])[.. time, .. id.Id.Span]);
        _collection.PutRow(GetLookupKey(id.Producer, id.Id), StreamRow.CreateKey(time, id.EntryId));
    }

    private Row? FindAt(KeyRange range, long rank) => _collection.Rows.Scan(range, skip: rank, limit: 1).FirstOrNull();

    // A producer's eviction rows are in the order of their times, so a binary search finds the first unexpired one.
    private long CountExpired(KeyRange producerRows, long count)
    {
        var low = 0L;
        var high = count;
        while (low < high)
        {
            var middle = (low + high) / 2;
            if (FindAt(producerRows, middle) is { } row && IsExpired(row.Value))
            {
                low = middle + 1;
            }
            else
            {
                high = middle;
            }
        }

        return low;
    }

    // Deletes eviction rows and their lookup rows, stopping at the first that is neither over the limit nor expired.
    private void Evict(KeyRange range, bool isReverse, long upToSequence)
    {
        foreach (var (element, value, _) in _collection.Rows.Scan(range, isReverse, limit: MaxEvictionsPerAdd))
        {
            if (GetSequence(element) > upToSequence && !IsExpired(value))
            {
                break;
            }

            _collection.RemoveRow(element);

            // A lookup row with a different time belongs to a later use of the same idempotent ID.
            byte[] lookupElement =
                [StreamRow.IdempotentLookupTag, .. element.Span[1..^sizeof(long)], .. value.Span[sizeof(long)..]];
            if (_collection.Get(lookupElement) is { } lookup && GetTimeMs(lookup) == GetTimeMs(value))
            {
                _collection.RemoveRow(lookupElement);
            }
        }
    }
}
