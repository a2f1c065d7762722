using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>Converts between stored values and <see cref="RdbValue"/>, for <c>DUMP</c> and <c>RESTORE</c>.</summary>
public static class RdbConverter
{
    /// <summary>Reads a key's whole value into memory, or returns null if the key does not exist.</summary>
    public static RdbValue? Dump(Transaction txn, ReadOnlyMemory<byte> key)
    {
        var row = txn.Use(key.Span);
        if (row.Value is null)
        {
            return null;
        }

        if (row.IsString)
        {
            return new RdbValue(DataType.String, [new RdbElement(txn.GetString(row).GetValueOrDefault())]);
        }

        if (row.Type == DataType.Stream)
        {
            return new RdbValue(DataType.Stream, [], DumpStream(RedisStream.Find(txn, key)!));
        }

        var clock = txn.Catalog.Clock;
        IEnumerable<RdbElement> elements = row.Type switch
        {
            DataType.Hash => RedisHash.Find(txn, key)!.Fields()
                .Select(field =>
                    new RdbElement(field.Key, field.Value, ExpiresAtMs: clock.ToUnixMs(field.ExpiresAtMs))),
            DataType.Set => RedisSet.Find(txn, key)!.Enumerate().Select(member => new RdbElement(member)),
            DataType.SortedSet => RedisSortedSet.Find(txn, key)!.Members()
                .Select(scored => new RdbElement(scored.Member, Score: scored.Score)),
            _ => CollectionElements.Enumerate(txn, key).Select(element => new RdbElement(element)),
        };
        return new RdbValue(row.Type, [.. elements]);
    }

    /// <summary>Stores a value under a key, replacing whatever the key held.</summary>
    /// <param name="expiresAtMs">The key's expiry in cluster time, or 0 for no TTL.</param>
    public static void Restore(Transaction txn, ReadOnlyMemory<byte> key, RdbValue value, long expiresAtMs)
    {
        if (value.Type == DataType.String)
        {
            txn.Put(key, value.Elements[0].Name, expiresAtMs);
            return;
        }

        var collection = StoredCollection.Create(txn, key, value.Type, expiresAtMs);
        switch (value.Type)
        {
            case DataType.Hash:
                RestoreHash(new RedisHash(collection), value.Elements, txn);
                break;
            case DataType.List:
                var list = new RedisList(collection);
                value.Elements.ForEach(element => list.Push(element.Name, isLeft: false));
                break;
            case DataType.Set:
                var set = new RedisSet(collection);
                value.Elements.ForEach(member => set.AddNew(member.Name));
                break;
            case DataType.SortedSet:
                var sortedSet = new RedisSortedSet(collection);
                value.Elements.ForEach(member => sortedSet.Put(member.Name.Span, member.Score, oldScore: null));
                break;
            default:
                RestoreStream(new RedisStream(collection), value.Stream!);
                break;
        }

        // A stream can be empty, and a hash whose fields have all expired must still delete the key.
        collection.MarkModified();
        collection.Save();
    }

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

    private static void RestoreHash(RedisHash hash, List<RdbElement> fields, Transaction txn)
    {
        // Fields with equal expiries are listed last added first, so adding them in reverse preserves their order.
        var expiring = fields.Where(field => field.ExpiresAtMs > txn.UnixStartTimeMs).Reverse();
        foreach (var field in fields.Where(field => field.ExpiresAtMs == 0).Concat(expiring))
        {
            hash.AddNew(field.Name, field.Value, txn.Catalog.Clock.ToClusterMs(field.ExpiresAtMs));
        }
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
}
