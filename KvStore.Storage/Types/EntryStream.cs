using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// A stream in a transaction: entries in the order of their ids, and beside them the rows of its groups (<see cref="ConsumerGroup"/>).
/// </summary>
internal sealed class EntryStream(Collection rows)
{
    private const byte Entry = 0;

    /// <summary>The rows that it stands in.</summary>
    public Collection Rows { get; } = rows;

    public long Count => Rows.Count;

    /// <summary>The id of the last entry that it ever had, or what was set instead.</summary>
    public StreamId LastId
    {
        get => StreamId.Read(Rows.Head.LastId.Span);
        set => (Rows.Head.LastId, FirstId) = (Wrap(value), value < FirstId ? StreamId.Min : FirstId);
    }

    /// <summary>The highest id that a client has deleted.</summary>
    public StreamId DeletedId
    {
        get => StreamId.Read(Rows.Head.DeletedId.Span);
        set => Rows.Head.DeletedId = Wrap(value);
    }

    // What stands before it is deleted, and whoever reads from the beginning would go through all that.
    private StreamId FirstId
    {
        get => StreamId.Read(Rows.Head.FirstId.Span);
        set => Rows.Head.FirstId = Wrap(value);
    }

    /// <inheritdoc cref="Collection.Find"/>
    public static EntryStream? Find(Transaction keys, ReadOnlyMemory<byte> key) =>
        Collection.Find(keys, key, ValueKind.Stream) is { } rows ? new EntryStream(rows) : null;

    /// <summary>Finds it, or begins one, which is there once it is saved.</summary>
    /// <exception cref="WrongKindException">The key holds another kind of value.</exception>
    public static EntryStream FindOrMake(Transaction keys, ReadOnlyMemory<byte> key) =>
        new(Collection.FindOrMake(keys, key, ValueKind.Stream));

    /// <summary>The entries from one id up to another, read as they are asked for. None is null, as deleted ones are elsewhere.</summary>
    public IEnumerable<(StreamId Id, StreamEntry? Entry)> Entries(
        StreamId from, StreamId to, bool isReverse = false, long count = long.MaxValue)
    {
        from = from < FirstId ? FirstId : from;
        return from > to ? [] : Rows.Between(RowOf(from), [.. RowOf(to), 0], isReverse, count).Select(row =>
            (StreamId.Read(row.Element.Span[1..]), (StreamEntry?)StreamEntry.Parser.ParseFrom(row.Value.Span)));
    }

    /// <summary>All entries, or so many of the first or the last.</summary>
    public IEnumerable<(StreamId Id, StreamEntry? Entry)> Entries(bool isReverse = false, long count = long.MaxValue) =>
        Entries(StreamId.Min, StreamId.Max, isReverse, count);

    /// <summary>How many entries the stream had up to an id, deleted ones too; null where deletions have left no way to tell.</summary>
    public long? CountUpTo(StreamId id)
    {
        var first = Entries(count: 1).Select(entry => entry.Id).FirstOrDefault(StreamId.Max);
        return Rows.Head.Added == 0 ? 0
            : id == LastId || (Count == 0 && id < LastId) ? Rows.Head.Added
            : id > LastId || id > first || DeletedId >= first || (id > StreamId.Min && id < DeletedId) ? null
            : Rows.Head.Added - Count + (id == first ? 1 : 0);
    }

    /// <summary>Whether a client has deleted entries from an id on.</summary>
    public bool HasGapsFrom(StreamId id) => Count > 0 && DeletedId > StreamId.Min && DeletedId >= id;

    public StreamEntry? Get(StreamId id) =>
        Rows.Get(RowOf(id)) is { } entry ? StreamEntry.Parser.ParseFrom(entry.Span) : null;

    /// <summary>Adds an entry behind all others.</summary>
    public void Add(StreamId id, StreamEntry entry)
    {
        Rows.PutRow(RowOf(id), entry.ToByteArray());
        Rows.Head.Count++;
        Rows.Head.Added++;
        LastId = id;
    }

    /// <returns>Whether it was there.</returns>
    public bool Remove(StreamId id)
    {
        if (!Rows.Remove(RowOf(id)))
        {
            return false;
        }

        DeletedId = id > DeletedId ? id : DeletedId;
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
        first.ForEach(id => Rows.RemoveRow(RowOf(id)));
        Rows.Head.Count -= first.Count;
        FirstId = first.Count == 0 ? FirstId : kept < first[^1] ? kept.Value : first[^1].Next;
    }

    private static ByteString Wrap(StreamId id) => UnsafeByteOperations.UnsafeWrap(id.ToBytes());

    private static byte[] RowOf(StreamId id) => [Entry, .. id.ToBytes()];
}
