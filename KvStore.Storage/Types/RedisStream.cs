using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// A stream in a transaction: entries in the order of their ids, and beside them the rows of its groups
/// (<see cref="ConsumerGroup"/>).
/// </summary>
internal sealed class RedisStream(StoredCollection rows)
{
    private const byte Entry = 0;

    /// <summary>The rows that it stands in.</summary>
    public StoredCollection Collection { get; } = rows;

    public long Count => Collection.Count;

    /// <summary>The id of the last entry that it ever had, or what was set instead.</summary>
    public StreamId LastId
    {
        get => StreamId.Read(Collection.Metadata.LastId.Span);
        set => (Collection.Metadata.LastId, FirstId) = (Wrap(value), value < FirstId ? StreamId.Min : FirstId);
    }

    /// <summary>The highest id that a client has deleted.</summary>
    public StreamId MaxDeletedId
    {
        get => StreamId.Read(Collection.Metadata.MaxDeletedId.Span);
        set => Collection.Metadata.MaxDeletedId = Wrap(value);
    }

    // What stands before it is deleted, and whoever reads from the beginning would go through all that.
    private StreamId FirstId
    {
        get => StreamId.Read(Collection.Metadata.FirstId.Span);
        set => Collection.Metadata.FirstId = Wrap(value);
    }

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisStream? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, DataType.Stream) is { } rows ? new RedisStream(rows) : null;

    /// <summary>Finds it, or begins one, which is there once it is saved.</summary>
    /// <exception cref="WrongTypeException">The key holds another kind of value.</exception>
    public static RedisStream FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(StoredCollection.FindOrCreate(txn, key, DataType.Stream));

    /// <summary>
    /// The entries from one id up to another, read as they are asked for. None is null, as deleted ones are elsewhere.
    /// </summary>
    public IEnumerable<(StreamId Id, StreamEntry? Entry)> Entries(
        StreamId from, StreamId to, bool isReverse = false, long count = long.MaxValue)
    {
        from = from < FirstId ? FirstId : from;
        return from > to ? [] : Collection.Between(RowOf(from), [.. RowOf(to), 0], isReverse, count).Select(row =>
            (StreamId.Read(row.Element.Span[1..]), (StreamEntry?)StreamEntry.Parser.ParseFrom(row.Value.Span)));
    }

    /// <summary>All entries, or so many of the first or the last.</summary>
    public IEnumerable<(StreamId Id, StreamEntry? Entry)> Entries(bool isReverse = false, long count = long.MaxValue) =>
        Entries(StreamId.Min, StreamId.Max, isReverse, count);

    /// <summary>
    /// How many entries the stream had up to an id, deleted ones too; null where deletions have left no way to tell.
    /// </summary>
    public long? CountUpTo(StreamId id)
    {
        var first = Entries(count: 1).Select(entry => entry.Id).FirstOrDefault(StreamId.Max);
        return Collection.Metadata.EntriesAdded == 0 ? 0
            : id == LastId || (Count == 0 && id < LastId) ? Collection.Metadata.EntriesAdded
            : id > LastId || id > first || MaxDeletedId >= first || (id > StreamId.Min && id < MaxDeletedId) ? null
            : Collection.Metadata.EntriesAdded - Count + (id == first ? 1 : 0);
    }

    /// <summary>Whether a client has deleted entries from an id on.</summary>
    public bool HasTombstonesFrom(StreamId id) => Count > 0 && MaxDeletedId > StreamId.Min && MaxDeletedId >= id;

    public StreamEntry? Get(StreamId id) =>
        Collection.Get(RowOf(id)) is { } entry ? StreamEntry.Parser.ParseFrom(entry.Span) : null;

    /// <summary>Adds an entry behind all others.</summary>
    public void Add(StreamId id, StreamEntry entry)
    {
        Collection.PutRow(RowOf(id), entry.ToByteArray());
        Collection.Metadata.Count++;
        Collection.Metadata.EntriesAdded++;
        LastId = id;
    }

    /// <returns>Whether it was there.</returns>
    public bool Remove(StreamId id)
    {
        if (!Collection.Remove(RowOf(id)))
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

    /// <summary>Takes the first entries away.</summary>
    /// <param name="kept">The first one that stays, though it may stand between them; null when none does.</param>
    public void Trim(List<StreamId> first, StreamId? kept = null)
    {
        first.ForEach(id => Collection.RemoveRow(RowOf(id)));
        Collection.Metadata.Count -= first.Count;
        FirstId = first.Count == 0 ? FirstId : kept < first[^1] ? kept.Value : first[^1].Next;
    }

    private static ByteString Wrap(StreamId id) => UnsafeByteOperations.UnsafeWrap(id.ToBytes());

    private static byte[] RowOf(StreamId id) => [Entry, .. id.ToBytes()];
}
