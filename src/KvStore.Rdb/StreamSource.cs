using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>The stream of a <see cref="ValueSource"/>. Creating it takes one pass over the entries.</summary>
internal sealed class StreamSource
{
    // A node is built in memory, so it ends after this many bytes at the latest.
    private const int MaxNodeBytes = 1 << 20;

    private readonly IEnumerable<(StreamId Id, StreamEntry Entry)> _entries;

    private StreamSource(
        IEnumerable<(StreamId Id, StreamEntry Entry)> entries, IEnumerable<Group> groups, RdbIdempotency? idempotency)
    {
        _entries = entries;
        Groups = groups;
        Idempotency = idempotency;
        foreach (var node in Nodes())
        {
            if (NodeCount++ == 0)
            {
                FirstId = node[0].Id;
            }

            var strings = node.SelectMany(item => item.Entry.FieldsAndValues);
            if (strings.Any(text => ListPackWriter.HasAmbiguousBacklen(text.Length)))
            {
                Features |= RdbFeatures.AmbiguousBacklen;
            }
        }

        Features |= idempotency is null ? RdbFeatures.None : RdbFeatures.Idempotency;
        Features |= groups.Any(group => group.ReleasedIds().Any()) ? RdbFeatures.ReleasedEntries : RdbFeatures.None;
    }

    public IEnumerable<Group> Groups { get; }

    public RdbIdempotency? Idempotency { get; }

    public RdbFeatures Features { get; }

    /// <summary>The number of <see cref="Nodes"/>.</summary>
    public long NodeCount { get; }

    /// <summary>The ID of the first entry; 0-0 if there is none.</summary>
    public StreamId FirstId { get; }

    public StreamId LastId { get; private init; }

    public StreamId MaxDeletedId { get; private init; }

    /// <summary>The number of entries ever added; null if that and the other counters of Redis 7 are unknown.</summary>
    public long? EntriesAdded { get; private init; }

    public static StreamSource Of(RdbStream stream)
    {
        return new(stream.Entries, stream.Groups.ConvertAll(ToGroup), stream.Idempotency)
        {
            LastId = stream.LastId,
            MaxDeletedId = stream.MaxDeletedId,
            EntriesAdded = stream.EntriesAdded,
        };

        static Group ToGroup(RdbConsumerGroup group)
        {
            var pending = group.PendingEntries.Select(item => (item.Key, item.Value)).OrderBy(item => item.Key);
            var ids = pending.ToLookup(item => item.Value.Consumer.Memory, item => item.Key, KeyComparer.Instance);
            return new Group(group.Name, group.State, [.. pending], group.Consumers, consumer => ids[consumer]);
        }
    }

    public static StreamSource Of(CollectionView stream, ClockSteps clock)
    {
        var groups = stream.Groups().Select(group => new Group(
            group.Name,
            group.State,
            stream.PendingEntries(group.Name).Select(pending => (pending.Id, pending.Entry.Shift(clock.OffsetMs))),
            stream.Consumers(group.Name).Select(consumer => (consumer.Name, consumer.State.Shift(clock.OffsetMs))),
            consumer => stream.PendingIds(group.Name, group.State, consumer)));
        return new(stream.StreamEntries(), groups, RdbIdempotency.Create(stream.Metadata, stream.GetIdempotentIds()))
        {
            LastId = StreamId.Read(stream.Metadata.LastId.Span),
            MaxDeletedId = StreamId.Read(stream.Metadata.MaxDeletedId.Span),
            EntriesAdded = stream.Metadata.EntriesAdded,
        };
    }

    /// <summary>Lazily divides the entries among the listpacks in which Redis stores them.</summary>
    public IEnumerable<List<(StreamId Id, StreamEntry Entry)>> Nodes()
    {
        var node = new List<(StreamId Id, StreamEntry Entry)>();
        var bytes = 0L;
        foreach (var item in _entries)
        {
            node.Add(item);
            bytes += item.Entry.CalculateSize();
            if (node.Count == RedisStream.MaxNodeEntries || bytes >= MaxNodeBytes)
            {
                yield return node;
                node = [];
                bytes = 0;
            }
        }

        if (node.Count > 0)
        {
            yield return node;
        }
    }

    /// <summary>A consumer group.</summary>
    /// <param name="Pending">Its pending entries list, in the order of the IDs.</param>
    /// <param name="GetPendingIds">Returns the IDs in that list that have a consumer's name.</param>
    public sealed record Group(
        ReadOnlyMemory<byte> Name,
        ConsumerGroupState State,
        IEnumerable<(StreamId Id, PendingEntry Entry)> Pending,
        IEnumerable<(ReadOnlyMemory<byte> Name, ConsumerState State)> Consumers,
        Func<ReadOnlyMemory<byte>, IEnumerable<StreamId>> GetPendingIds)
    {
        /// <summary>Enumerates the pending IDs that no consumer has.</summary>
        public IEnumerable<StreamId> ReleasedIds() =>
            Consumers.Any(consumer => consumer.Name.IsEmpty) ? [] : GetPendingIds(default);
    }
}
