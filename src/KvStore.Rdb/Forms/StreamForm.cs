using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>A stream's entries, groups and counters, which an <see cref="RdbStream"/> holds.</summary>
internal sealed class StreamForm : CollectionForm
{
    private const int ActiveTimeVersion = 11; // Redis 7.2.

    public override string AddCommand => "XADD";

    public override string LengthCommand => "XLEN";

    internal override bool HasFeatures => true;

    public override long GetLength(RdbValue value) => value.Stream!.Entries.Count;

    internal override ValueSource Describe(RdbValue value) =>
        new(this, GetLength(value), []) { Stream = StreamSource.Of(value.Stream!) };

    internal override byte GetEncoding(ValueSource value, RdbFormat format) => value.Stream! switch
    {
        var stream when stream.Features.HasFlag(RdbFeatures.ReleasedEntries) => RdbType.Stream5,
        { Idempotency: not null } => RdbType.Stream4,
        { EntriesAdded: null } => RdbType.Stream,
        _ => format.Version >= ActiveTimeVersion ? RdbType.Stream3 : RdbType.Stream2,
    };

    internal override long Write(RdbWriter output, byte type, ValueSource value) =>
        WriteStream(output, type, value.Count, value.Stream!);

    protected override void Fill(StoredCollection collection, RdbValue value) =>
        RestoreStream(new RedisStream(collection), value.Stream!);

    protected override ValueSource Describe(CollectionView collection, ClockSteps clock) =>
        new(this, collection.Metadata.Count, []) { Stream = StreamSource.Of(collection, clock) };

    private protected override RdbValue Dump(Transaction txn, ReadOnlyMemory<byte> key, ReadResult row) =>
        new(row.Kind, [], DumpStream(RedisStream.Find(txn, key)!));

    private static RdbStream DumpStream(RedisStream stream) => new(
        [.. stream.Entries()],
        stream.LastId,
        stream.MaxDeletedId,
        stream.Collection.Metadata.EntriesAdded,
        [.. ConsumerGroup.GetAll(stream).Select(group => DumpGroup(group, stream.Transaction.Catalog.Clock))],
        RdbIdempotency.Create(stream.Collection.Metadata, new IdempotentProducers(stream).GetAll()));

    private static RdbConsumerGroup DumpGroup(ConsumerGroup group, ClockSteps clock)
    {
        var pending = group.Pending.Scan().ToDictionary(item => item.Id, item => item.Entry.Shift(clock.OffsetMs));
        var consumers = group.Consumers().Select(consumer => (consumer.Name, consumer.State.Shift(clock.OffsetMs)));
        return new RdbConsumerGroup(group.Name, group.State, pending, [.. consumers]);
    }

    private static void RestoreStream(RedisStream stream, RdbStream value)
    {
        value.Entries.ForEach(item => stream.Add(item.Id, item.Entry.ToByteArray()));
        stream.LastId = value.LastId;
        stream.MaxDeletedId = value.MaxDeletedId;
        stream.Collection.Metadata.EntriesAdded = value.EntriesAdded ?? value.Entries.Count;
        if (value.Idempotency is { } idempotency)
        {
            var metadata = stream.Collection.Metadata;
            metadata.IdmpDurationSeconds = (int)idempotency.DurationSeconds;
            metadata.IdmpMaxSize = (int)idempotency.MaxSize;
            metadata.IdmpAdded = idempotency.AddedCount;
            metadata.IdmpDuplicates = idempotency.DuplicateCount;
            new IdempotentProducers(stream).Restore(idempotency.Ids);
        }

        var offsetMs = -stream.Transaction.Catalog.Clock.OffsetMs;
        foreach (var (name, state, pending, consumers) in value.Groups)
        {
            var group = new ConsumerGroup(stream, name, state);
            if (value.EntriesAdded is null)
            {
                // The encoding of Redis 5 and 6 has no read counters, so derive them where possible.
                group.State.EntriesRead = stream.CountUpTo(group.LastDeliveredId) ?? -1;
            }

            group.Save();
            consumers.ForEach(consumer => group.PutConsumer(consumer.Name, consumer.State.Shift(offsetMs)));
            foreach (var (id, entry) in pending)
            {
                group.Pending.Put(id, entry.Shift(offsetMs));
            }
        }
    }

    // Each encoding adds fields to the one before it, and has a higher number.
    private static long WriteStream(RdbWriter output, byte type, long length, StreamSource stream)
    {
        var count = 0L;
        output.WriteLength(stream.NodeCount);
        foreach (var node in stream.Nodes())
        {
            count += node.Count;
            WriteStreamNode(output, node);
        }

        output.WriteLength(length);
        output.WriteId(stream.LastId);
        if (type >= RdbType.Stream2)
        {
            output.WriteId(stream.FirstId);
            output.WriteId(stream.MaxDeletedId);
            output.WriteLength(stream.EntriesAdded ?? length);
        }

        output.WriteLength(stream.Groups.LongCount());
        foreach (var group in stream.Groups)
        {
            WriteConsumerGroup(output, type, group, stream.EntriesAdded ?? length);
        }

        if (type >= RdbType.Stream4)
        {
            WriteIdempotency(output, stream.Idempotency ?? RdbIdempotency.Default);
        }

        return count;
    }

    private static void WriteStreamNode(RdbWriter output, List<(StreamId Id, StreamEntry Entry)> entries)
    {
        var masterId = entries[0].Id;
        var pack = new ListPackWriter();
        pack.Add(entries.Count);
        pack.Add(0); // The number of deleted entries.
        pack.Add(0); // The number of master fields.
        pack.Add(0); // The master entry's terminator.
        foreach (var (id, entry) in entries)
        {
            pack.Add(0); // No flags.
            pack.Add((long)(id.Ms - masterId.Ms));
            pack.Add((long)(id.Sequence - masterId.Sequence));
            pack.Add(entry.FieldsAndValues.Count / 2);
            foreach (var item in entry.FieldsAndValues)
            {
                pack.Add(item.Span);
            }

            pack.Add(entry.FieldsAndValues.Count + 4); // The entry's element count, for backward traversal.
        }

        output.WriteString(masterId.ToBytes());
        output.WriteString(pack.ToBytes());
    }

    private static void WriteConsumerGroup(RdbWriter output, byte type, StreamSource.Group group, long entriesAdded)
    {
        output.WriteString(group.Name.Span);
        output.WriteId(StreamId.Read(group.State.LastDeliveredId.Span));
        if (type >= RdbType.Stream2)
        {
            // XSETID can lower the number of added entries, but no group can have read more.
            output.WriteLength(Math.Min(group.State.EntriesRead, entriesAdded));
        }

        output.WriteLength(group.Pending.LongCount());
        foreach (var (id, entry) in group.Pending)
        {
            output.Write(id.ToBytes());
            output.WriteInt64(entry.DeliveryTimeMs);
            output.WriteLength(entry.DeliveryCount);
        }

        output.WriteLength(group.Consumers.LongCount());
        foreach (var (name, state) in group.Consumers)
        {
            output.WriteString(name.Span);
            output.WriteInt64(state.SeenTimeMs);
            if (type >= RdbType.Stream3)
            {
                output.WriteInt64(state.ActiveTimeMs == 0 ? -1 : state.ActiveTimeMs);
            }

            WriteRawIds(output, group.GetPendingIds(name));
        }

        if (type >= RdbType.Stream5)
        {
            WriteRawIds(output, group.ReleasedIds());
        }
    }

    private static void WriteRawIds(RdbWriter output, IEnumerable<StreamId> ids)
    {
        output.WriteLength(ids.LongCount());
        foreach (var id in ids)
        {
            output.Write(id.ToBytes());
        }
    }

    private static void WriteIdempotency(RdbWriter output, RdbIdempotency idempotency)
    {
        var producers = idempotency.GroupByProducer();
        output.WriteLength(idempotency.DurationSeconds);
        output.WriteLength(idempotency.MaxSize);
        output.WriteLength(producers.Count);
        foreach (var producer in producers)
        {
            output.WriteString(producer.Key.Span);
            output.WriteLength(producer.Count());
            foreach (var id in producer)
            {
                output.WriteString(id.Id.Span);
                output.WriteId(id.EntryId);
            }
        }

        output.WriteLength(idempotency.AddedCount);
        output.WriteLength(idempotency.DuplicateCount);
    }
}
