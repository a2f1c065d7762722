namespace KvStore.Storage;

/// <summary>
/// A collection in a <see cref="StateView"/>. Unlike a <see cref="StoredCollection"/>, it keeps no rows in memory, so a
/// collection of any size can be read once. Every enumeration is lazy, and reads the disk again.
/// </summary>
/// <param name="row">One of the view's <see cref="StateView.Rows"/> that is no string.</param>
public sealed class CollectionView(StateView view, StateRow row)
{
    /// <summary>The metadata. A hash's count includes its expired fields.</summary>
    public CollectionMetadata Metadata { get; } = CollectionMetadata.Parser.ParseFrom(row.Value.Span);

    /// <summary>Enumerates a hash's fields that have not expired. A small hash is in insertion order.</summary>
    public IEnumerable<Row> Fields() => InInsertionOrder(Scan([]), InsertionOrder.MaxHashFields, offset: 0)
        .Select(stored => RedisHash.Decode(stored, Metadata, out _));

    /// <summary>Enumerates a list's elements from its head.</summary>
    public IEnumerable<ReadOnlyMemory<byte>> ListElements() => Scan([]).Select(element => element.Value);

    /// <summary>Enumerates a set's members. A small set is in insertion order.</summary>
    public IEnumerable<ReadOnlyMemory<byte>> SetMembers() =>
        InInsertionOrder(Scan(RedisSet.MemberPrefix.Span), InsertionOrder.MaxSetMembers, RedisSet.SlotElementBytes)
            .Select(RedisSet.GetMember);

    /// <summary>Enumerates a sorted set's members in byte order.</summary>
    public IEnumerable<ScoredMember> ScoredMembers() =>
        Scan(RedisSortedSet.MemberPrefix.Span).Select(member => RedisSortedSet.Decode(member));

    /// <summary>Enumerates a stream's entries in the order of their IDs.</summary>
    public IEnumerable<(StreamId Id, StreamEntry Entry)> StreamEntries() =>
        Scan([StreamRow.EntryTag]).Select(RedisStream.Decode);

    /// <inheritdoc cref="ConsumerGroup.GetAll"/>
    public IEnumerable<(ReadOnlyMemory<byte> Name, ConsumerGroupState State)> Groups() => Scan([StreamRow.GroupTag])
        .Select(group => (group.Key[1..], ConsumerGroupState.Parser.ParseFrom(group.Value.Span)));

    /// <inheritdoc cref="ConsumerGroup.Consumers"/>
    public IEnumerable<(ReadOnlyMemory<byte> Name, ConsumerState State)> Consumers(ReadOnlyMemory<byte> group)
    {
        var prefix = StreamRow.CreatePrefix(StreamRow.ConsumerTag, group.Span);
        return Scan(prefix)
            .Select(consumer => (consumer.Key[prefix.Length..], ConsumerState.Parser.ParseFrom(consumer.Value.Span)));
    }

    /// <summary>Enumerates a group's pending entries list in the order of the IDs.</summary>
    public IEnumerable<(StreamId Id, PendingEntry Entry)> PendingEntries(ReadOnlyMemory<byte> group) =>
        Scan(StreamRow.CreatePrefix(StreamRow.PendingTag, group.Span)).Select(PendingEntryList.Decode);

    /// <summary>Enumerates the IDs of one consumer's pending entries, in order.</summary>
    /// <param name="consumer">Empty for the entries that <c>XNACK</c> has released.</param>
    public IEnumerable<StreamId> PendingIds(
        ReadOnlyMemory<byte> group, ConsumerGroupState state, ReadOnlyMemory<byte> consumer) =>
        PendingEntryList.HasConsumerIndex(state)
            ? Scan(StreamRow.CreateConsumerPrefix(group.Span, consumer.Span)).Select(StreamRow.GetId)
            : PendingEntries(group)
                .Where(pending => pending.Entry.Consumer.Span.SequenceEqual(consumer.Span))
                .Select(pending => pending.Id);

    /// <inheritdoc cref="IdempotentProducers.GetAll()"/>
    public List<IdempotentId> GetIdempotentIds() =>
        IdempotentProducers.GetAll(Scan([StreamRow.IdempotentLookupTag]), Metadata, view.NowMs, view.Catalog.Clock);

    /// <summary>Enumerates the element rows whose names have a prefix.</summary>
    internal IEnumerable<Row> Scan(ReadOnlySpan<byte> prefix) =>
        view.Scan(KeyRange.WithPrefix(ElementRow.CreateKey(Metadata.Id.Span, prefix)))
            .Select(element => new Row(ElementRow.GetElement(element.Key), element.Value, element.ExpiresAtMs));

    // Redis keeps no order in a collection with a large element either, so such a one need not fit into memory.
    private IEnumerable<Row> InInsertionOrder(IEnumerable<Row> rows, int maxCount, int offset)
    {
        const int MaxRowBytes = 4 * InsertionOrder.MaxListpackValueBytes;
        var small = new List<Row>();
        var isSmall = Metadata.LastSequence > 0 && Metadata.Count <= maxCount;
        foreach (var next in rows)
        {
            isSmall &= next.Key.Length + next.Value.Length <= MaxRowBytes;
            if (isSmall)
            {
                small.Add(next);
            }
            else
            {
                yield return next;
            }
        }

        foreach (var next in small.OrderBy(stored => InsertionOrder.Decode(stored.Value.Span[offset..], out _)))
        {
            yield return next;
        }
    }
}
