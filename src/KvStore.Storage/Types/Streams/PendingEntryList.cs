namespace KvStore.Storage;

/// <summary>
/// The pending entries list (PEL) of a <see cref="ConsumerGroup"/>: one row per entry that was delivered but not
/// acknowledged, in ID order.
/// </summary>
/// <remarks>
/// <para>
/// Two secondary indexes, whose rows have no value, order the list by (consumer, ID) and by (delivery time, ID). Only
/// <c>XREADGROUP CLAIM</c> needs the second, so a group does not pay for it before <see cref="EnableTimeIndex"/>.
/// </para>
/// <para>
/// A list lacks the second index until then, and the first if it predates format 2, and it may be too long to index in
/// one log entry. Each command that changes the list therefore indexes a further batch. Until that backfill is
/// complete, reads scan the list instead.
/// </para>
/// </remarks>
public sealed class PendingEntryList(RedisStream stream, ConsumerGroup group)
{
    private const int BackfillBatchBytes = 1 << 20;

    // Without the time index, each pass over the list finds a batch of the oldest items. The batches grow, because most
    // reads need few items, and the largest holds more than fit into a reply.
    private const int FirstSortedBatchCount = 1 << 10;
    private const int SortedBatchGrowthFactor = 16;
    private const int MaxSortedBatchCount = 1 << 18;

    private readonly byte[] _prefix = StreamRow.CreatePrefix(StreamRow.PendingTag, group.Name.Span);
    private bool _hasBackfilled;

    private OrderedRows Rows => stream.Collection.Rows;

    // The group's name with its length, as it follows the tag in every key.
    private ReadOnlySpan<byte> GroupKey => _prefix.AsSpan(1);

    private StreamId BackfillId => StreamId.Read(group.State.BackfillId.Span);

    private bool IsIndexed => HasConsumerIndex(group.State);

    /// <summary>Counts the items, in O(log n).</summary>
    public long Count() => Rows.Count(KeyRange.WithPrefix(_prefix));

    /// <summary>Counts the items that <c>XNACK</c> has released, which have no consumer.</summary>
    public long CountReleased() => IsIndexed
        ? Rows.Count(KeyRange.WithPrefix(GetConsumerPrefix([])))
        : Scan().Count(item => item.Entry.Consumer.IsEmpty);

    /// <summary>Enumerates the group's consumers by name, each with its number of items.</summary>
    public IEnumerable<(ReadOnlyMemory<byte> Name, ConsumerState State, long PendingCount)> CountByConsumer()
    {
        var scannedCounts = IsIndexed ? null : Scan().CountBy(item => item.Entry.Consumer).ToDictionary();
        foreach (var (name, state) in group.Consumers())
        {
            var count = scannedCounts?.GetValueOrDefault(UnsafeByteOperations.UnsafeWrap(name))
                ?? Rows.Count(KeyRange.WithPrefix(GetConsumerPrefix(name.Span)));
            yield return (name, state, count);
        }
    }

    /// <summary>Returns the item for an ID, or null if the entry is not pending.</summary>
    public PendingEntry? Find(StreamId id) =>
        stream.Collection.Get(StreamRow.CreateKey(_prefix, id)) is { } stored
            ? PendingEntry.Parser.ParseFrom(stored.Span)
            : null;

    /// <summary>Lazily enumerates the items in an inclusive ID range.</summary>
    /// <param name="to">The highest ID, or null for no limit.</param>
    public IEnumerable<(StreamId Id, PendingEntry Entry)> Scan(
        StreamId from = default, StreamId? to = null, bool isReverse = false) =>
        Rows.Scan(StreamRow.GetRange(_prefix, from, to ?? StreamId.Max), isReverse).Select(Decode);

    /// <summary>Lazily enumerates one consumer's items in an inclusive ID range.</summary>
    /// <param name="to">The highest ID, or null for no limit.</param>
    public IEnumerable<(StreamId Id, PendingEntry Entry)> ScanConsumer(
        ReadOnlyMemory<byte> consumer, StreamId from = default, StreamId? to = null) => IsIndexed
        ? ScanIndex(StreamRow.GetRange(GetConsumerPrefix(consumer.Span), from, to ?? StreamId.Max))
        : Scan(from, to).Where(item => item.Entry.Consumer.Span.SequenceEqual(consumer.Span));

    /// <summary>
    /// Lazily enumerates the items last delivered at or before a time, ordered by that time and then by ID, without
    /// those whose entries have been deleted. Only the returned items count toward the transaction's read limit.
    /// </summary>
    public IEnumerable<(StreamId Id, PendingEntry Entry)> ScanDeliveredBy(long timeMs)
    {
        var ids = IsIndexed && group.State.HasTimeIndex ? ScanTimeIndex(timeMs) : SortByDeliveryTime(timeMs);
        return FindItems(ids.Where(stream.Contains));
    }

    /// <summary>Starts or continues to build the index behind <see cref="ScanDeliveredBy"/>.</summary>
    public void EnableTimeIndex()
    {
        if (!group.State.HasTimeIndex)
        {
            group.State.HasTimeIndex = true;
            group.State.BackfillId = ByteString.Empty;
            _hasBackfilled = false;
        }

        Backfill();
    }

    /// <summary>Adds or replaces the item for an ID.</summary>
    public void Put(StreamId id, PendingEntry entry)
    {
        Backfill();
        var previous = Find(id);
        if (previous is not null)
        {
            RemoveFromIndexes(id, previous);
        }

        AddToIndexes(id, entry);
        stream.Transaction.Growth.HasAddedDelivery |= previous?.Consumer != entry.Consumer;
        stream.Collection.PutRow(StreamRow.CreateKey(_prefix, id), entry.ToByteArray());
    }

    /// <summary>Removes the item for an ID, which acknowledges the entry.</summary>
    /// <returns>True if the entry was pending.</returns>
    public bool Remove(StreamId id)
    {
        if (Find(id) is not { } entry)
        {
            return false;
        }

        Backfill();
        RemoveFromIndexes(id, entry);
        stream.Collection.RemoveRow(StreamRow.CreateKey(_prefix, id));
        return true;
    }

    private IEnumerable<(StreamId Id, PendingEntry Entry)> ScanIndex(KeyRange range) =>
        FindItems(Rows.Scan(range).Select(StreamRow.GetId));

    // An ID lacks its item only if the transaction has become too large, and then the result is discarded.
    private IEnumerable<(StreamId Id, PendingEntry Entry)> FindItems(IEnumerable<StreamId> ids) =>
        ids.Select(id => (id, Find(id) ?? new PendingEntry()));

    private IEnumerable<StreamId> ScanTimeIndex(long maxTimeMs)
    {
        var start = StreamRow.CreatePrefix(StreamRow.PendingByTimeTag, group.Name.Span);
        var range = new KeyRange(start, KeyRange.Successor(GetTimeKey(StreamId.Max, maxTimeMs)));
        return Rows.ScanUncharged(range).Select(StreamRow.GetId);
    }

    private IEnumerable<StreamId> SortByDeliveryTime(long maxTimeMs)
    {
        (long TimeMs, StreamId Id)? last = null;
        var count = FirstSortedBatchCount;
        while (true)
        {
            var batch = FindOldest(maxTimeMs, last, count);
            foreach (var (_, id) in batch)
            {
                yield return id;
            }

            if (batch.Count < count)
            {
                yield break;
            }

            last = batch.Max;
            count = Math.Min(SortedBatchGrowthFactor * count, MaxSortedBatchCount);
        }
    }

    private SortedSet<(long TimeMs, StreamId Id)> FindOldest(
        long maxTimeMs, (long TimeMs, StreamId Id)? after, int count)
    {
        var oldest = new SortedSet<(long TimeMs, StreamId Id)>();
        foreach (var row in Rows.ScanUncharged(KeyRange.WithPrefix(_prefix)))
        {
            var timeMs = PendingEntry.Parser.ParseFrom(row.Value.Span).DeliveryTimeMs;
            var item = (TimeMs: timeMs, Id: StreamRow.GetId(row));
            var isInRange = timeMs <= maxTimeMs && (after is null || item.CompareTo(after.Value) > 0);
            if (isInRange && (oldest.Count < count || item.CompareTo(oldest.Max) < 0))
            {
                oldest.Add(item);
                if (oldest.Count > count)
                {
                    oldest.Remove(oldest.Max);
                }
            }
        }

        return oldest;
    }

    private void Backfill()
    {
        if (_hasBackfilled || IsIndexed)
        {
            return;
        }

        _hasBackfilled = true;
        var maxWrittenBytes = stream.Transaction.Budget.WrittenBytes + BackfillBatchBytes;
        var reachedId = StreamId.Max;
        foreach (var (id, entry) in Scan(BackfillId))
        {
            AddToIndexes(id, entry);
            if (stream.Transaction.Budget.WrittenBytes > maxWrittenBytes)
            {
                reachedId = id;
                break;
            }
        }

        group.State.BackfillId = UnsafeByteOperations.UnsafeWrap(reachedId.ToBytes());
        group.Save();
    }

    private void AddToIndexes(StreamId id, PendingEntry entry)
    {
        stream.Collection.PutRow(StreamRow.CreateKey(GetConsumerPrefix(entry.Consumer.Span), id), default);
        if (group.State.HasTimeIndex)
        {
            stream.Collection.PutRow(GetTimeKey(id, entry.DeliveryTimeMs), default);
        }
    }

    private void RemoveFromIndexes(StreamId id, PendingEntry entry)
    {
        stream.Collection.RemoveRow(StreamRow.CreateKey(GetConsumerPrefix(entry.Consumer.Span), id));
        if (group.State.HasTimeIndex)
        {
            stream.Collection.RemoveRow(GetTimeKey(id, entry.DeliveryTimeMs));
        }
    }

    /// <summary>Returns whether a group's backfill is complete.</summary>
    internal static bool HasConsumerIndex(ConsumerGroupState state) =>
        StreamId.Read(state.BackfillId.Span) == StreamId.Max;

    /// <summary>Decodes the row of an item.</summary>
    internal static (StreamId Id, PendingEntry Entry) Decode(Row row) =>
        (StreamRow.GetId(row), PendingEntry.Parser.ParseFrom(row.Value.Span));

    private byte[] GetConsumerPrefix(ReadOnlySpan<byte> consumer) =>
        StreamRow.CreateConsumerPrefix(group.Name.Span, consumer);

    // Flipping the sign bit makes the bytes of negative times sort first.
    private byte[] GetTimeKey(StreamId id, long timeMs) =>
        BigEndian.Encode(timeMs ^ long.MinValue, [StreamRow.PendingByTimeTag, .. GroupKey], id.ToBytes());
}
