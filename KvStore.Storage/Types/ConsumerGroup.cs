namespace KvStore.Storage.Types;

/// <summary>
/// Consumers of a stream who share its entries. The group, each consumer, and each entry that one of them was given and
/// has not acknowledged are rows of the stream.
/// </summary>
internal sealed class ConsumerGroup
{
    private const byte Group = 1;
    private const byte Consumer = 2;
    private const byte Pending = 3;

    private readonly StoredCollection _rows;
    private readonly byte[] _consumers;
    private readonly byte[] _pending;

    private ConsumerGroup(RedisStream stream, ReadOnlyMemory<byte> name, ConsumerGroupState state)
    {
        _rows = stream.Collection;
        Name = name;
        State = state;
        var length = new byte[sizeof(short)]; // One name may begin like another.
        BinaryPrimitives.WriteInt16BigEndian(length, (short)name.Length);
        _consumers = [Consumer, .. length, .. name.Span];
        _pending = [Pending, .. length, .. name.Span];
    }

    public ReadOnlyMemory<byte> Name { get; }

    /// <summary>What <see cref="Save"/> writes.</summary>
    public ConsumerGroupState State { get; }

    /// <summary>The last entry that a consumer was given; those behind it are new.</summary>
    public StreamId LastDeliveredId
    {
        get => StreamId.Read(State.LastDeliveredId.Span);
        set => State.LastDeliveredId = UnsafeByteOperations.UnsafeWrap(value.ToBytes());
    }

    /// <summary>All groups of a stream, in the order of their names' bytes.</summary>
    public static IEnumerable<ConsumerGroup> GetAll(RedisStream stream) => stream.Collection.Elements((byte[])[Group])
        .Select(row =>
            new ConsumerGroup(stream, row.Element[1..], ConsumerGroupState.Parser.ParseFrom(row.Value.Span)));

    public static ConsumerGroup? Find(RedisStream stream, ReadOnlyMemory<byte> name) =>
        stream.Collection.Get([Group, .. name.Span]) is { } state
            ? new ConsumerGroup(stream, name, ConsumerGroupState.Parser.ParseFrom(state.Span)) : null;

    /// <summary>Begins one, which is there once it is saved.</summary>
    public static ConsumerGroup Create(
        RedisStream stream, ReadOnlyMemory<byte> name, ConsumerGroupState? state = null) =>
        new(stream, name, state ?? new ConsumerGroupState());

    public void Save() => _rows.PutRow([Group, .. Name.Span], State.ToByteArray());

    /// <summary>Takes it away, with its consumers and what they were given.</summary>
    public void Delete()
    {
        _rows.RemoveRow([Group, .. Name.Span]);
        _rows
            .Elements(_consumers)
            .Concat(_rows.Elements(_pending))
            .ToList()
            .ForEach(row => _rows.RemoveRow(row.Element.Span));
    }

    public IEnumerable<(ReadOnlyMemory<byte> Name, ConsumerState State)> Consumers() => _rows.Elements(_consumers)
        .Select(row => (row.Element[_consumers.Length..], ConsumerState.Parser.ParseFrom(row.Value.Span)));

    /// <summary>Whether it has a consumer of this name.</summary>
    public bool HasConsumer(ReadOnlyMemory<byte> consumer) => _rows.Get([.. _consumers, .. consumer.Span]) is not null;

    /// <summary>Notes that a consumer is there now.</summary>
    /// <param name="isActive">Whether it was given something.</param>
    /// <returns>Whether it is new.</returns>
    public bool TouchConsumer(ReadOnlyMemory<byte> consumer, long nowMs, bool isActive)
    {
        var old = _rows.Get([.. _consumers, .. consumer.Span]) is { } found
            ? ConsumerState.Parser.ParseFrom(found.Span)
            : null;
        PutConsumer(
            consumer,
            new ConsumerState { SeenTimeMs = nowMs, ActiveTimeMs = isActive ? nowMs : old?.ActiveTimeMs ?? 0 });
        return old is null;
    }

    public void PutConsumer(ReadOnlyMemory<byte> consumer, ConsumerState state) =>
        _rows.PutRow([.. _consumers, .. consumer.Span], state.ToByteArray());

    /// <summary>Takes a consumer away, and what it was given.</summary>
    /// <returns>How many entries that were.</returns>
    public long DeleteConsumer(ReadOnlyMemory<byte> consumer)
    {
        var given = PendingEntries(consumer: consumer).ToList();
        given.ForEach(entry => Acknowledge(entry.Id));
        _rows.RemoveRow([.. _consumers, .. consumer.Span]);
        return given.Count;
    }

    /// <summary>The entries that were given and not acknowledged, in the order of their ids.</summary>
    /// <param name="consumer">To whom; null for all.</param>
    public IEnumerable<(StreamId Id, PendingEntry Entry)> PendingEntries(
        StreamId from = default, StreamId? to = null, ReadOnlyMemory<byte>? consumer = null) =>
        _rows.Between(RowOf(from), [.. RowOf(to ?? StreamId.Max), 0])
            .Select(row =>
                (Id: StreamId.Read(row.Element.Span[_pending.Length..]),
                    Entry: PendingEntry.Parser.ParseFrom(row.Value.Span)))
            .Where(given => consumer is not { } one || given.Entry.Consumer.Span.SequenceEqual(one.Span));

    public PendingEntry? FindPending(StreamId id) =>
        _rows.Get(RowOf(id)) is { } given ? PendingEntry.Parser.ParseFrom(given.Span) : null;

    /// <summary>Notes that a consumer has an entry.</summary>
    public void PutPending(StreamId id, PendingEntry entry) => _rows.PutRow(RowOf(id), entry.ToByteArray());

    /// <returns>Whether it was given to a consumer.</returns>
    public bool Acknowledge(StreamId id)
    {
        var row = RowOf(id);
        var isGiven = _rows.Get(row) is not null;
        if (isGiven)
        {
            _rows.RemoveRow(row);
        }

        return isGiven;
    }

    private byte[] RowOf(StreamId id) => [.. _pending, .. id.ToBytes()];
}
