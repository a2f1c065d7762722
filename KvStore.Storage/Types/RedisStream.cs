using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// A Redis stream in a transaction. Each entry is an element row keyed by its ID. The rows of
/// <see cref="ConsumerGroup"/> and <see cref="IdempotentProducers"/> share the collection under other tag bytes.
/// </summary>
internal sealed class RedisStream(StoredCollection collection)
{
    private const byte EntryTag = 0;

    /// <summary>The underlying rows and metadata.</summary>
    public StoredCollection Collection { get; } = collection;

    /// <summary>The number of entries.</summary>
    public long Count => Collection.Count;

    /// <summary>The ID of the last entry ever added, unless <c>XSETID</c> has changed it.</summary>
    public StreamId LastId
    {
        get => StreamId.Read(Metadata.LastId.Span);
        set
        {
            Metadata.LastId = ToByteString(value);

            // When the last ID moves backward, new entries can fall below the current lower bound.
            FirstId = value < FirstId ? StreamId.Min : FirstId;
        }
    }

    /// <summary>The highest ID that was deleted explicitly, rather than by trimming.</summary>
    public StreamId MaxDeletedId
    {
        get => StreamId.Read(Metadata.MaxDeletedId.Span);
        set => Metadata.MaxDeletedId = ToByteString(value);
    }

    private CollectionMetadata Metadata => Collection.Metadata;

    // A lower bound on the remaining IDs. Scans start here to skip the tombstones of trimmed entries.
    private StreamId FirstId
    {
        get => StreamId.Read(Metadata.FirstId.Span);
        set => Metadata.FirstId = ToByteString(value);
    }

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisStream? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, DataType.Stream) is { } collection ? new RedisStream(collection) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisStream FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(StoredCollection.FindOrCreate(txn, key, DataType.Stream));

    /// <summary>
    /// Lazily enumerates the entries in an inclusive ID range. No entry is null; the type is nullable to match reads of
    /// a pending entries list, which can refer to deleted entries.
    /// </summary>
    public IEnumerable<(StreamId Id, StreamEntry? Entry)> Entries(
        StreamId from, StreamId to, bool isReverse = false, long count = long.MaxValue)
    {
        var start = from < FirstId ? FirstId : from;
        if (start > to)
        {
            return [];
        }

        return Collection.Between(GetElement(start), [.. GetElement(to), 0], isReverse, count).Select(row =>
            (StreamId.Read(row.Element.Span[1..]), (StreamEntry?)StreamEntry.Parser.ParseFrom(row.Value.Span)));
    }

    /// <summary>Lazily enumerates up to <paramref name="count"/> entries from either end of the stream.</summary>
    public IEnumerable<(StreamId Id, StreamEntry? Entry)> Entries(bool isReverse = false, long count = long.MaxValue) =>
        Entries(StreamId.Min, StreamId.Max, isReverse, count);

    /// <summary>
    /// Returns how many entries were ever added up to and including an ID, which is the value of a consumer group's
    /// <c>entries-read</c> counter at that ID.
    /// </summary>
    /// <returns>Null if the number cannot be derived from the metadata.</returns>
    public long? CountUpTo(StreamId id)
    {
        var firstId = Entries(count: 1).Select(entry => entry.Id).FirstOrDefault(StreamId.Max);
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

    /// <summary>Returns whether the stream is non-empty and an entry at or after an ID was deleted.</summary>
    public bool HasTombstonesFrom(StreamId id) => Count > 0 && MaxDeletedId > StreamId.Min && MaxDeletedId >= id;

    /// <summary>Returns the entry with an ID, or null if there is none.</summary>
    public StreamEntry? Get(StreamId id) =>
        Collection.Get(GetElement(id)) is { } entry ? StreamEntry.Parser.ParseFrom(entry.Span) : null;

    /// <summary>Appends an entry, whose ID must be greater than <see cref="LastId"/>.</summary>
    public void Add(StreamId id, StreamEntry entry)
    {
        Collection.PutRow(GetElement(id), entry.ToByteArray());
        Metadata.Count++;
        Metadata.EntriesAdded++;
        LastId = id;
    }

    /// <summary>Deletes one entry and updates <see cref="MaxDeletedId"/>.</summary>
    /// <returns>False if there is no such entry.</returns>
    public bool Remove(StreamId id)
    {
        if (!Collection.Remove(GetElement(id)))
        {
            return false;
        }

        MaxDeletedId = id > MaxDeletedId ? id : MaxDeletedId;
        if (!Entries(StreamId.Min, id, count: 1).Any())
        {
            FirstId = id.Next;
        }

        return true;
    }

    /// <summary>Deletes entries from the start of the stream.</summary>
    /// <param name="ids">The IDs of existing entries, in ascending order.</param>
    /// <param name="kept">The first entry that the trim skipped, which may precede some of the IDs, or null.</param>
    public void Trim(List<StreamId> ids, StreamId? kept = null)
    {
        ids.ForEach(id => Collection.RemoveRow(GetElement(id)));
        Metadata.Count -= ids.Count;
        var firstId = FirstId;
        if (ids is [.., var lastTrimmed])
        {
            firstId = kept < lastTrimmed ? kept.Value : lastTrimmed.Next;
        }

        FirstId = firstId;
    }

    private static ByteString ToByteString(StreamId id) => UnsafeByteOperations.UnsafeWrap(id.ToBytes());

    private static byte[] GetElement(StreamId id) => [EntryTag, .. id.ToBytes()];
}
