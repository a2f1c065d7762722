using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// A stream's deduplication table for <c>XADD IDMP</c>. It maps a producer and an idempotent ID to the entry that they
/// created, so that a retried message is not added twice.
/// </summary>
/// <remarks>
/// Each idempotent ID has two element rows in the stream. The lookup row maps (producer, idempotent ID) to (time, entry
/// ID). The eviction row maps (producer, sequence number) to (time, idempotent ID), so the oldest are evicted first.
/// </remarks>
internal sealed class IdempotentProducers
{
    private const byte LookupTag = 4;
    private const byte EvictionTag = 5;
    private const int MinFormat = 1;
    private const int MaxEvictionsPerAdd = 10; // More than the one row that an add creates, so eviction catches up.
    private const int DefaultDurationSeconds = 100;
    private const int DefaultMaxSize = 100;
    private const int MaxSizeLimit = 10_000; // The highest IDMP-MAXSIZE that Redis accepts.

    private readonly Transaction _txn;
    private readonly StoredCollection _collection;
    private readonly long _cutoffMs; // Rows written before this time have expired.

    public IdempotentProducers(RedisStream stream, Transaction txn)
    {
        _txn = txn;
        _collection = stream.Collection;
        var metadata = _collection.Metadata;
        DurationSeconds = metadata.IdmpDurationSeconds > 0 ? metadata.IdmpDurationSeconds : DefaultDurationSeconds;
        MaxSize = metadata.IdmpMaxSize > 0 ? metadata.IdmpMaxSize : DefaultMaxSize;
        _cutoffMs = txn.NowMs - (1_000L * DurationSeconds);
    }

    /// <summary>How long an idempotent ID is remembered.</summary>
    public int DurationSeconds { get; }

    /// <summary>How many idempotent IDs are remembered per producer.</summary>
    public int MaxSize { get; }

    /// <summary>Counts the unexpired idempotent IDs and their producers. It scans the whole table.</summary>
    public (int Producers, int IdempotentIds) CountTracked()
    {
        var producers = 0;
        var idempotentIds = 0;
        var previousPrefix = ReadOnlyMemory<byte>.Empty;
        foreach (var (element, value) in _collection.Between([EvictionTag], [EvictionTag + 1]))
        {
            if (GetTimeMs(value) < _cutoffMs)
            {
                continue;
            }

            // The rows of one producer are adjacent.
            var prefix = element[..^sizeof(long)];
            if (!prefix.Span.SequenceEqual(previousPrefix.Span))
            {
                producers++;
                previousPrefix = prefix;
            }

            idempotentIds++;
        }

        return (producers, idempotentIds);
    }

    /// <summary>Returns the entry that an idempotent ID created, or null if the ID is unknown or expired.</summary>
    public StreamId? Find(ReadOnlyMemory<byte> producer, ReadOnlyMemory<byte> idempotentId)
    {
        var stored = _collection.Get([.. GetPrefix(LookupTag, producer), .. idempotentId.Span]);
        return stored is { } value && GetTimeMs(value) >= _cutoffMs ? StreamId.Read(value.Span[sizeof(long)..]) : null;
    }

    /// <summary>Records the entry that an idempotent ID created, and evicts a few old rows.</summary>
    public void Add(ReadOnlyMemory<byte> producer, ReadOnlyMemory<byte> idempotentId, StreamId id)
    {
        _txn.RequireFormat(MinFormat);
        var prefix = GetPrefix(EvictionTag, producer);
        var prefixEnd = ElementRow.GetUpperBound(prefix);
        var lastSequence = _collection.Between(prefix, prefixEnd, isReverse: true, count: 1)
            .Select(row => GetSequence(row.Element))
            .FirstOrDefault();
        var sequence = lastSequence + 1;
        var time = ToBigEndian(_txn.NowMs);
        _collection.PutRow([.. prefix, .. ToBigEndian(sequence)], (byte[])[.. time, .. idempotentId.Span]);
        _collection.PutRow(
            [.. GetPrefix(LookupTag, producer), .. idempotentId.Span], (byte[])[.. time, .. id.ToBytes()]);

        // Start at the oldest sequence number that can still exist, to skip the tombstones before it.
        var oldestSequence = Math.Max(0, sequence - MaxSizeLimit - MaxEvictionsPerAdd);
        var oldestRows =
            _collection.Between([.. prefix, .. ToBigEndian(oldestSequence)], prefixEnd, count: MaxEvictionsPerAdd);
        Evict(oldestRows.ToList(), upToSequence: sequence - MaxSize);

        // A producer may never return, so also evict expired rows of the previous producer in key order, wrapping
        // around to the last one.
        var otherRows = _collection.Between([EvictionTag], prefix, isReverse: true, MaxEvictionsPerAdd).ToList();
        if (otherRows.Count == 0)
        {
            otherRows = [.. _collection.Between(prefixEnd, [EvictionTag + 1], isReverse: true, MaxEvictionsPerAdd)];
        }

        Evict(otherRows, upToSequence: 0);
    }

    // The length keeps producers apart when one name is a prefix of another.
    private static byte[] GetPrefix(byte tag, ReadOnlyMemory<byte> producer) =>
        [tag, (byte)(producer.Length >> 8), (byte)producer.Length, .. producer.Span];

    private static long GetSequence(ReadOnlyMemory<byte> element) =>
        BinaryPrimitives.ReadInt64BigEndian(element.Span[^sizeof(long)..]);

    private static long GetTimeMs(ReadOnlyMemory<byte> value) => BinaryPrimitives.ReadInt64BigEndian(value.Span);

    private static byte[] ToBigEndian(long number)
    {
        var bytes = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(bytes, number);
        return bytes;
    }

    // Deletes eviction rows and their lookup rows, stopping at the first that is neither over the limit nor expired.
    private void Evict(List<(ReadOnlyMemory<byte> Element, ReadOnlyMemory<byte> Value)> rows, long upToSequence)
    {
        foreach (var (element, value) in rows)
        {
            if (GetSequence(element) > upToSequence && GetTimeMs(value) >= _cutoffMs)
            {
                break;
            }

            _collection.RemoveRow(element.Span);

            // A lookup row with a different time belongs to a later use of the same idempotent ID.
            byte[] lookupElement = [LookupTag, .. element.Span[1..^sizeof(long)], .. value.Span[sizeof(long)..]];
            if (_collection.Get(lookupElement) is { } lookup && GetTimeMs(lookup) == GetTimeMs(value))
            {
                _collection.RemoveRow(lookupElement);
            }
        }
    }
}
