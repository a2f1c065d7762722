namespace KvStore.Storage;

/// <summary>
/// A consumer group of a <see cref="RedisStream"/>. The group, each consumer and each item of its
/// <see cref="PendingEntryList"/> are element rows of the stream; see <see cref="StreamRow"/>.
/// </summary>
/// <remarks>A new group is not stored until <see cref="Save"/> is called.</remarks>
public sealed class ConsumerGroup(RedisStream stream, ReadOnlyMemory<byte> name, ConsumerGroupState state)
{
    private static readonly KeyRange AllGroups = KeyRange.WithPrefix((byte[])[StreamRow.GroupTag]);

    private readonly byte[] _consumerPrefix = StreamRow.CreatePrefix(StreamRow.ConsumerTag, name.Span);

    /// <summary>The group's name.</summary>
    public ReadOnlyMemory<byte> Name { get; } = name;

    /// <summary>The group's own row. Call <see cref="Save"/> after changing it.</summary>
    public ConsumerGroupState State { get; } = state;

    /// <summary>The entries that were delivered but not acknowledged.</summary>
    public PendingEntryList Pending => field ??= new PendingEntryList(stream, this);

    /// <summary>The ID of the last entry delivered to the group. Call <see cref="Save"/> after changing it.</summary>
    public StreamId LastDeliveredId
    {
        get => StreamId.Read(State.LastDeliveredId.Span);
        set => State.LastDeliveredId = UnsafeByteOperations.UnsafeWrap(value.ToBytes());
    }

    private StoredCollection Collection => stream.Collection;

    /// <summary>Counts a stream's groups, in O(log n).</summary>
    public static long Count(RedisStream stream) => stream.Collection.Rows.Count(AllGroups);

    /// <summary>Enumerates a stream's groups in the byte order of their names.</summary>
    public static IEnumerable<ConsumerGroup> GetAll(RedisStream stream) => stream.Collection.Rows
        .Scan(AllGroups)
        .Select(row => new ConsumerGroup(stream, row.Key[1..], ConsumerGroupState.Parser.ParseFrom(row.Value.Span)));

    /// <summary>Opens a group, or returns null if the stream has none with this name.</summary>
    public static ConsumerGroup? Find(RedisStream stream, ReadOnlyMemory<byte> name) =>
        stream.Collection.Get(GetGroupKey(name)) is { } state
            ? new ConsumerGroup(stream, name, ConsumerGroupState.Parser.ParseFrom(state.Span))
            : null;

    /// <summary>Writes <see cref="State"/> to the transaction.</summary>
    public void Save() => Collection.PutRow(GetGroupKey(Name), State.ToByteArray());

    /// <summary>Deletes the group with its consumers and its pending entries.</summary>
    public void Delete()
    {
        Collection.RemoveRow(GetGroupKey(Name));
        byte[] tags =
            [StreamRow.ConsumerTag, StreamRow.PendingTag, StreamRow.PendingByConsumerTag, StreamRow.PendingByTimeTag];
        stream.RemoveRows(Array.ConvertAll(tags, tag => StreamRow.CreatePrefix(tag, Name.Span)));
    }

    /// <summary>Counts the group's consumers, in O(log n).</summary>
    public long CountConsumers() => Collection.Rows.Count(KeyRange.WithPrefix(_consumerPrefix));

    /// <summary>Enumerates the group's consumers in the byte order of their names.</summary>
    public IEnumerable<(ReadOnlyMemory<byte> Name, ConsumerState State)> Consumers() => Collection.Rows
        .Scan(KeyRange.WithPrefix(_consumerPrefix))
        .Select(row => (row.Key[_consumerPrefix.Length..], ConsumerState.Parser.ParseFrom(row.Value.Span)));

    /// <summary>Returns whether the group has a consumer with this name.</summary>
    public bool HasConsumer(ReadOnlyMemory<byte> consumer) => Collection.Get(GetConsumerKey(consumer)) is not null;

    /// <summary>Updates a consumer's seen time, and creates the consumer with a keyspace event if necessary.</summary>
    /// <param name="isActive">Whether entries were delivered, which also updates the active time.</param>
    /// <returns>True if the consumer was created.</returns>
    public bool TouchConsumer(ReadOnlyMemory<byte> consumer, long nowMs, bool isActive)
    {
        var previous = Collection.Get(GetConsumerKey(consumer)) is { } stored
            ? ConsumerState.Parser.ParseFrom(stored.Span)
            : null;
        var activeTimeMs = isActive ? nowMs : previous?.ActiveTimeMs ?? 0;
        PutConsumer(consumer, new ConsumerState { SeenTimeMs = nowMs, ActiveTimeMs = activeTimeMs });
        if (previous is null)
        {
            stream.Transaction.Growth.HasAddedDelivery = true;
            stream.Transaction.Notify(KeyspaceEventFlags.Stream, "xgroup-createconsumer", Collection.Key);
        }

        return previous is null;
    }

    /// <summary>Adds a consumer, or replaces its state.</summary>
    public void PutConsumer(ReadOnlyMemory<byte> consumer, ConsumerState state) =>
        Collection.PutRow(GetConsumerKey(consumer), state.ToByteArray());

    /// <summary>Deletes a consumer and its pending entries.</summary>
    /// <returns>The number of pending entries that the consumer had.</returns>
    public long DeleteConsumer(ReadOnlyMemory<byte> consumer)
    {
        var pending = Pending.ScanConsumer(consumer).ToList();
        pending.ForEach(item => Pending.Remove(item.Id));
        Collection.RemoveRow(GetConsumerKey(consumer));
        return pending.Count;
    }

    private static byte[] GetGroupKey(ReadOnlyMemory<byte> name) => [StreamRow.GroupTag, .. name.Span];

    private byte[] GetConsumerKey(ReadOnlyMemory<byte> consumer) => [.. _consumerPrefix, .. consumer.Span];
}
