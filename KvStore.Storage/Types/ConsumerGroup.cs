namespace KvStore.Storage.Types;

/// <summary>
/// A consumer group of a <see cref="RedisStream"/>. The group, each consumer and each item of the pending entries list
/// (PEL) are element rows of the stream, distinguished by their first byte.
/// </summary>
internal sealed class ConsumerGroup
{
    private const byte GroupTag = 1;
    private const byte ConsumerTag = 2;
    private const byte PendingTag = 3;

    private readonly StoredCollection _collection;
    private readonly byte[] _consumerPrefix;
    private readonly byte[] _pendingPrefix;

    private ConsumerGroup(RedisStream stream, ReadOnlyMemory<byte> name, ConsumerGroupState state)
    {
        _collection = stream.Collection;
        Name = name;
        State = state;

        // The length keeps groups apart when one name is a prefix of another.
        var nameLength = new byte[sizeof(short)];
        BinaryPrimitives.WriteInt16BigEndian(nameLength, (short)name.Length);
        _consumerPrefix = [ConsumerTag, .. nameLength, .. name.Span];
        _pendingPrefix = [PendingTag, .. nameLength, .. name.Span];
    }

    public ReadOnlyMemory<byte> Name { get; }

    /// <summary>The group's own row. Call <see cref="Save"/> after changing it.</summary>
    public ConsumerGroupState State { get; }

    /// <summary>The ID of the last entry delivered to the group. Call <see cref="Save"/> after changing it.</summary>
    public StreamId LastDeliveredId
    {
        get => StreamId.Read(State.LastDeliveredId.Span);
        set => State.LastDeliveredId = UnsafeByteOperations.UnsafeWrap(value.ToBytes());
    }

    /// <summary>Enumerates a stream's groups in the byte order of their names.</summary>
    public static IEnumerable<ConsumerGroup> GetAll(RedisStream stream) => stream.Collection
        .Elements((byte[])[GroupTag])
        .Select(row =>
            new ConsumerGroup(stream, row.Element[1..], ConsumerGroupState.Parser.ParseFrom(row.Value.Span)));

    /// <summary>Opens a group, or returns null if the stream has none with this name.</summary>
    public static ConsumerGroup? Find(RedisStream stream, ReadOnlyMemory<byte> name) =>
        stream.Collection.Get([GroupTag, .. name.Span]) is { } state
            ? new ConsumerGroup(stream, name, ConsumerGroupState.Parser.ParseFrom(state.Span))
            : null;

    /// <summary>Creates a group, which is not stored until <see cref="Save"/> is called.</summary>
    public static ConsumerGroup Create(
        RedisStream stream, ReadOnlyMemory<byte> name, ConsumerGroupState? state = null) =>
        new(stream, name, state ?? new ConsumerGroupState());

    /// <summary>Writes <see cref="State"/> to the transaction.</summary>
    public void Save() => _collection.PutRow([GroupTag, .. Name.Span], State.ToByteArray());

    /// <summary>Deletes the group with its consumers and its PEL.</summary>
    public void Delete()
    {
        _collection.RemoveRow([GroupTag, .. Name.Span]);
        var rows = _collection.Elements(_consumerPrefix).Concat(_collection.Elements(_pendingPrefix)).ToList();
        rows.ForEach(row => _collection.RemoveRow(row.Element.Span));
    }

    /// <summary>Enumerates the group's consumers in the byte order of their names.</summary>
    public IEnumerable<(ReadOnlyMemory<byte> Name, ConsumerState State)> Consumers() => _collection
        .Elements(_consumerPrefix)
        .Select(row => (row.Element[_consumerPrefix.Length..], ConsumerState.Parser.ParseFrom(row.Value.Span)));

    public bool HasConsumer(ReadOnlyMemory<byte> consumer) =>
        _collection.Get([.. _consumerPrefix, .. consumer.Span]) is not null;

    /// <summary>Updates a consumer's seen time, creating the consumer if necessary.</summary>
    /// <param name="isActive">Whether entries were delivered, which also updates the active time.</param>
    /// <returns>True if the consumer was created.</returns>
    public bool TouchConsumer(ReadOnlyMemory<byte> consumer, long nowMs, bool isActive)
    {
        var previous = _collection.Get([.. _consumerPrefix, .. consumer.Span]) is { } stored
            ? ConsumerState.Parser.ParseFrom(stored.Span)
            : null;
        var activeTimeMs = isActive ? nowMs : previous?.ActiveTimeMs ?? 0;
        PutConsumer(consumer, new ConsumerState { SeenTimeMs = nowMs, ActiveTimeMs = activeTimeMs });
        return previous is null;
    }

    public void PutConsumer(ReadOnlyMemory<byte> consumer, ConsumerState state) =>
        _collection.PutRow([.. _consumerPrefix, .. consumer.Span], state.ToByteArray());

    /// <summary>Deletes a consumer and its pending entries.</summary>
    /// <returns>The number of pending entries that the consumer had.</returns>
    public long DeleteConsumer(ReadOnlyMemory<byte> consumer)
    {
        var pending = PendingEntries(consumer: consumer).ToList();
        pending.ForEach(item => Acknowledge(item.Id));
        _collection.RemoveRow([.. _consumerPrefix, .. consumer.Span]);
        return pending.Count;
    }

    /// <summary>Enumerates the PEL in ID order, within an inclusive range.</summary>
    /// <param name="to">The highest ID, or null for no limit.</param>
    /// <param name="consumer">Restricts the result to one consumer. The whole range is still scanned.</param>
    public IEnumerable<(StreamId Id, PendingEntry Entry)> PendingEntries(
        StreamId from = default, StreamId? to = null, ReadOnlyMemory<byte>? consumer = null) => _collection
        .Between(GetPendingElement(from), [.. GetPendingElement(to ?? StreamId.Max), 0])
        .Select(row => (
            Id: StreamId.Read(row.Element.Span[_pendingPrefix.Length..]),
            Entry: PendingEntry.Parser.ParseFrom(row.Value.Span)))
        .Where(item => consumer is not { } owner || item.Entry.Consumer.Span.SequenceEqual(owner.Span));

    /// <summary>Returns the PEL item for an ID, or null if the entry is not pending.</summary>
    public PendingEntry? FindPending(StreamId id) =>
        _collection.Get(GetPendingElement(id)) is { } stored ? PendingEntry.Parser.ParseFrom(stored.Span) : null;

    /// <summary>Adds or replaces the PEL item for an ID.</summary>
    public void PutPending(StreamId id, PendingEntry entry) =>
        _collection.PutRow(GetPendingElement(id), entry.ToByteArray());

    /// <summary>Removes an ID from the PEL.</summary>
    /// <returns>True if the entry was pending.</returns>
    public bool Acknowledge(StreamId id)
    {
        var element = GetPendingElement(id);
        var isPending = _collection.Get(element) is not null;
        if (isPending)
        {
            _collection.RemoveRow(element);
        }

        return isPending;
    }

    private byte[] GetPendingElement(StreamId id) => [.. _pendingPrefix, .. id.ToBytes()];
}
