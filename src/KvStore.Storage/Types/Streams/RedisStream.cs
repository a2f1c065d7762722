namespace KvStore.Storage;

/// <summary>
/// A Redis stream in a transaction. Each entry is an element row keyed by its ID. The rows of
/// <see cref="ConsumerGroup"/> and <see cref="IdempotentProducers"/> share the collection under other tags; see
/// <see cref="StreamRow"/>.
/// </summary>
public sealed class RedisStream(StoredCollection collection) : RedisCollection(collection)
{
    /// <summary>The most entries that one of Redis's stream nodes holds, by default.</summary>
    public const int MaxNodeEntries = 100;

    // Redis's default of 4,096 bytes less a node's header, and what an entry takes there beyond its encoding here.
    private const int MaxNodeBytes = 4_064;
    private const int NodeOverheadBytesPerEntry = 5;

    // A longer trim takes its first entries for full nodes, so that it need not read them.
    private const int MaxMeasuredEntries = 100 * MaxNodeEntries;

    private const int EntryKeyBytes = sizeof(byte) + StreamId.Bytes;

    // Fewer rows than this are always deleted one by one.
    private const int MinRowsToRewrite = 1_000;

    // What it counts for to read the ID of a row and to delete it, rounded up.
    private const int ReadBytesPerTrimmedRow = 128;
    private const int WrittenBytesPerTrimmedRow = 96;

    /// <summary>The ID of the last entry ever added, unless <c>XSETID</c> has changed it.</summary>
    public StreamId LastId
    {
        get => StreamId.Read(Metadata.LastId.Span);
        set
        {
            Metadata.LastId = ToByteString(value);

            // When the last ID moves backward, new entries can fall below the current lower bound.
            if (value < LowerBound)
            {
                LowerBound = StreamId.Min;
            }
        }
    }

    /// <summary>The highest ID that was deleted explicitly, rather than by trimming.</summary>
    public StreamId MaxDeletedId
    {
        get => StreamId.Read(Metadata.MaxDeletedId.Span);
        set => Metadata.MaxDeletedId = ToByteString(value);
    }

    private static ReadOnlySpan<byte> EntryPrefix => [StreamRow.EntryTag];

    // A lower bound on the remaining IDs. Scans start here, so that a load skips the tombstones of trimmed entries.
    private StreamId LowerBound
    {
        get => StreamId.Read(Metadata.FirstId.Span);
        set => Metadata.FirstId = ToByteString(value);
    }

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisStream? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, ValueKind.Stream) is { } collection ? new RedisStream(collection) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisStream FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(StoredCollection.FindOrCreate(txn, key, ValueKind.Stream));

    /// <summary>Returns whether a number of entries with the same encoded size fit into one node.</summary>
    public static bool FitInOneNode(long count, int entryBytes) =>
        count <= MaxNodeEntries && count * (entryBytes + NodeOverheadBytesPerEntry) <= MaxNodeBytes;

    /// <summary>
    /// Lazily enumerates the rows of the entries in an inclusive ID range. Read them with <see cref="StreamRow.GetId"/>
    /// and <see cref="StreamEntryCodec"/>.
    /// </summary>
    public RowCursor Scan(StreamId from, StreamId to, bool isReverse = false, long count = long.MaxValue)
    {
        var start = from < LowerBound ? LowerBound : from;
        return start > to
            ? default
            : Collection.Rows.Scan(StreamRow.GetRange(EntryPrefix, start, to), isReverse, limit: count);
    }

    /// <summary>Lazily enumerates and decodes the entries from an ID on, by default all.</summary>
    public IEnumerable<(StreamId Id, StreamEntry Entry)> Entries(StreamId from = default) =>
        Scan(from, StreamId.Max).Select(Decode);

    /// <summary>Decodes the row of an entry.</summary>
    internal static (StreamId Id, StreamEntry Entry) Decode(Row row) =>
        (StreamRow.GetId(row), StreamEntry.Parser.ParseFrom(row.Value.Span));

    /// <summary>Returns the ID of the oldest or the newest entry, or null if the stream is empty.</summary>
    public StreamId? FindEndId(bool isNewest) =>
        Scan(StreamId.Min, StreamId.Max, isNewest, count: 1).FirstOrNull() is { } row ? GetIdOnly(row) : null;

    /// <summary>
    /// Returns how many entries were ever added up to and including an ID, which is the value of a consumer group's
    /// <c>entries-read</c> counter at that ID.
    /// </summary>
    /// <returns>Null if the number cannot be derived from the metadata.</returns>
    public long? CountUpTo(StreamId id)
    {
        var firstId = FindEndId(isNewest: false) ?? StreamId.Max;
        if (Metadata.EntriesAdded == 0)
        {
            return 0;
        }

        if (id == LastId || (Count == 0 && id < LastId))
        {
            return Metadata.EntriesAdded;
        }

        // Otherwise the number is known only at or before the first entry, and only if no deletion follows the ID.
        var hasLaterDeletions = MaxDeletedId >= firstId || (id > StreamId.Min && id < MaxDeletedId);
        if (id > LastId || id > firstId || hasLaterDeletions)
        {
            return null;
        }

        return Metadata.EntriesAdded - Count + (id == firstId ? 1 : 0);
    }

    /// <summary>Counts the entries up to and including an ID, in O(log n).</summary>
    /// <param name="limit">The count at which to stop.</param>
    public long CountEntries(StreamId to, long limit) =>
        LowerBound > to ? 0 : Collection.Rows.Count(StreamRow.GetRange(EntryPrefix, LowerBound, to), limit);

    /// <summary>
    /// Returns how many of the oldest entries fill whole nodes. Redis stores a stream in nodes that are limited in
    /// entries and in bytes, and an approximate trim splits none. Here they are derived from the entries' sizes.
    /// </summary>
    /// <param name="count">The upper bound of the result. It is at most the number of entries.</param>
    public long RoundDownToNodes(long count)
    {
        if (count == Count)
        {
            return count;
        }

        // Only the entry after a node tells that the node is full.
        if (AreInFirstNode(count + 1))
        {
            return 0;
        }

        var range = StreamRow.GetRange(EntryPrefix, LowerBound, StreamId.Max);
        var nodeStart = count > MaxMeasuredEntries ? ((count / MaxNodeEntries) - 1) * MaxNodeEntries : 0;
        var index = nodeStart;
        var nodeBytes = 0L;
        var readBytes = Transaction.Budget.RemainingReadBytes;
        foreach (var row in Collection.ScanByRank(range, skip: index, limit: count + 1 - index, isReverse: false))
        {
            var bytes = row.Value.Length + NodeOverheadBytesPerEntry;
            nodeBytes += bytes;
            if (nodeBytes > MaxNodeBytes || index - nodeStart == MaxNodeEntries)
            {
                nodeStart = index;
                nodeBytes = bytes;
            }

            index++;
            Transaction.Budget.RemainingReadBytes = readBytes; // Nothing of it is kept.
        }

        return nodeStart;
    }

    /// <summary>Returns whether a number of the oldest entries fit into one node, without reading them.</summary>
    public bool AreInFirstNode(long count)
    {
        var maxRowBytes = MaxNodeBytes + (count * (EntryKeyBytes - NodeOverheadBytesPerEntry));
        return count <= 1
            || (count <= MaxNodeEntries
                && Scan(StreamId.Min, StreamId.Max, count: count).CountBytes(maxRowBytes) <= maxRowBytes);
    }

    /// <summary>Returns whether the stream is non-empty and an entry at or after an ID was deleted.</summary>
    public bool HasTombstonesFrom(StreamId id) => Count > 0 && MaxDeletedId > StreamId.Min && MaxDeletedId >= id;

    /// <summary>Returns the encoded entry with an ID, or null if there is none.</summary>
    public ReadOnlyMemory<byte>? Get(StreamId id) => FindRow(id)?.Value;

    /// <summary>Returns whether an entry exists. Its fields do not count toward the transaction's read limit.</summary>
    public bool Contains(StreamId id) => FindRow(id) is { } row && GetIdOnly(row) == id;

    /// <summary>Appends an encoded entry, whose ID must be greater than <see cref="LastId"/>.</summary>
    public void Add(StreamId id, ReadOnlyMemory<byte> entry)
    {
        Collection.PutRow(StreamRow.CreateKey(EntryPrefix, id), entry, isNew: true);
        Metadata.Count++;
        Metadata.CountElements(1, entry.Length);
        Metadata.EntriesAdded++;
        LastId = id;
    }

    /// <summary>Deletes one entry and updates <see cref="MaxDeletedId"/>.</summary>
    /// <returns>False if there is no such entry.</returns>
    public bool Remove(StreamId id)
    {
        if (!Contains(id))
        {
            return false;
        }

        if (id == FindEndId(isNewest: false))
        {
            LowerBound = id.Next;
        }

        RemoveEntry(id);
        if (id > MaxDeletedId)
        {
            MaxDeletedId = id;
        }

        return true;
    }

    /// <summary>Deletes entries from the start of the stream.</summary>
    /// <param name="ids">The IDs of existing entries, in ascending order.</param>
    /// <param name="kept">The first entry that the trim skipped, which may precede some of the IDs, or null.</param>
    public void Trim(List<StreamId> ids, StreamId? kept = null)
    {
        ids.ForEach(RemoveEntry);
        if (ids is [.., var lastTrimmed])
        {
            LowerBound = kept < lastTrimmed ? kept.Value : lastTrimmed.Next;
        }
    }

    /// <summary>
    /// Returns how many entries a trim can still read and delete one by one. It stops there, and leaves an eighth of
    /// the limits to the rest of the transaction, because an error would make every later <c>XADD</c> fail too.
    /// </summary>
    public long GetMaxTrimmedCount()
    {
        ref var budget = ref Transaction.Budget;
        var readable = (budget.RemainingReadBytes - (budget.LimitBytes / 8)) / ReadBytesPerTrimmedRow;
        return Math.Max(Math.Min(readable, GetMaxDeletedRows()), 0);
    }

    /// <summary>Returns whether a trim can go on to delete a number of entries that it has read.</summary>
    public bool HasRoomToTrim(long count) =>
        count <= GetMaxDeletedRows() && Transaction.Budget.RemainingReadBytes > Transaction.Budget.LimitBytes / 16;

    /// <summary>Deletes the oldest entries. The cost is the lesser of deleting them and of copying the rest.</summary>
    /// <param name="count">At most the number of entries.</param>
    /// <returns>The number of deleted entries, which is lower if neither way fits into one transaction.</returns>
    public long TrimOldest(long count)
    {
        if (count >= MinRowsToRewrite
            && Collection.GetByRank(StreamRow.GetRange(EntryPrefix, LowerBound, StreamId.Max), count - 1) is { } row
            && GetIdOnly(row) is var lastId
            && TryRewriteWithout([StreamRow.GetRange(EntryPrefix, StreamId.Min, lastId)], count))
        {
            Metadata.Count -= count;
            LowerBound = lastId.Next;
            return count;
        }

        count = Math.Min(count, GetMaxTrimmedCount());
        Trim([.. Scan(StreamId.Min, StreamId.Max, count: count).Select(entry => GetIdOnly(entry))]);
        return count;
    }

    /// <summary>Returns the ID of a row just read, whose fields then do not count toward the read limit.</summary>
    public StreamId GetIdOnly(in Row row)
    {
        Collection.IgnoreValue(row);
        return StreamRow.GetId(row);
    }

    /// <summary>Deletes the rows with any of several prefixes, which must not be entries.</summary>
    /// <param name="prefixes">In ascending order. None starts with another.</param>
    public void RemoveRows(params byte[][] prefixes)
    {
        var ranges = Array.ConvertAll(prefixes, prefix => KeyRange.WithPrefix(prefix));
        var rowCount = ranges.Sum(range => Collection.Rows.Count(range));
        if (rowCount >= MinRowsToRewrite && TryRewriteWithout(ranges, rowCount))
        {
            return;
        }

        foreach (var key in ranges.SelectMany(range => Collection.Rows.Scan(range)).Select(row => row.Key).ToList())
        {
            Collection.RemoveRow(key);
        }
    }

    private static ByteString ToByteString(StreamId id) => UnsafeByteOperations.UnsafeWrap(id.ToBytes());

    // Moves all rows outside of some ascending ranges to a new ID, unless that would write more than deleting the rows
    // in them. The log can delete all rows of an ID at once, but not a range of them.
    private bool TryRewriteWithout(KeyRange[] ranges, long removedCount)
    {
        var gaps = new List<KeyRange>();
        var rest = KeyRange.All;
        foreach (var range in ranges)
        {
            gaps.Add(rest with { End = range.Start.ToArray() });
            rest = new KeyRange(range.End);
        }

        // The rest of the transaction keeps at least half of its read limit.
        var readBytesBefore = Transaction.Budget.RemainingReadBytes;
        var maxKeptBytes = Math.Min(removedCount * ExecutionBudget.ElementOverheadBytes, readBytesBefore / 2);
        var kept = new List<Row>();
        foreach (var row in gaps.Append(rest).SelectMany(gap => Collection.Rows.Scan(gap)))
        {
            if (readBytesBefore - Transaction.Budget.RemainingReadBytes > maxKeptBytes)
            {
                Transaction.Budget.RemainingReadBytes = readBytesBefore;
                return false;
            }

            kept.Add(row);
        }

        var entryCount = Count;
        Collection.Clear();
        Metadata.Count = entryCount;
        kept.ForEach(row => Collection.PutRow(row.Key, row.Value));
        foreach (var entry in kept.TakeWhile(static row => row.Key.Span.StartsWith(EntryPrefix)))
        {
            Metadata.CountElements(1, entry.Value.Length);
        }

        return true;
    }

    private void RemoveEntry(StreamId id)
    {
        var key = StreamRow.CreateKey(EntryPrefix, id);
        Metadata.Count--;
        Metadata.CountElements(-1, -Collection.Rows.GetValueLength(key));
        Collection.RemoveRow(key);
    }

    private long GetMaxDeletedRows() =>
        ((Transaction.Budget.LimitBytes / 8 * 7) - Transaction.Budget.ChargedWriteBytes) / WrittenBytesPerTrimmedRow;

    private Row? FindRow(StreamId id) => Collection.Rows.Find(StreamRow.CreateKey(EntryPrefix, id));
}
