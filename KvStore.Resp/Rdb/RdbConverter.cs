using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Resp.Rdb;

/// <summary>The way between what keys hold and what Redis writes.</summary>
internal static class RdbConverter
{
    /// <summary>What a key holds; null for nothing.</summary>
    public static RdbValue? Dump(Transaction txn, ReadOnlyMemory<byte> key) => txn.Read(key.Span) switch
    {
        { Value: null } => null,
        { Type: DataType.String, Value: { } text } => new(DataType.String, [new(text)]),
        { Type: DataType.Hash } => new(DataType.Hash,
            [
                .. RedisHash.Find(txn, key)!
                    .Fields()
                    .Select(field => new RdbElement(field.Field, field.Value, ExpiresAtMs: field.EndsAtMs))
            ]),
        { Type: DataType.SortedSet } => new(DataType.SortedSet,
            [
                .. RedisSortedSet.Find(txn, key)!
                    .Members()
                    .Select(member => new RdbElement(member.Member, Score: member.Score))
            ]),
        { Type: DataType.Stream } => new(DataType.Stream, [], Describe(RedisStream.Find(txn, key)!)),
        { Type: var kind } =>
            new(kind, [.. CollectionElements.Enumerate(txn, key).Select(element => new RdbElement(element))]),
    };

    /// <summary>Puts a value under a key, in place of what that holds.</summary>
    /// <param name="expiresAtMs">0 for never.</param>
    public static void Restore(Transaction txn, ReadOnlyMemory<byte> key, RdbValue value, long expiresAtMs)
    {
        if (value.Type == DataType.String)
        {
            txn.Put(key, value.Elements[0].Name, expiresAtMs);
            return;
        }

        var rows = StoredCollection.Create(txn, key, value.Type, expiresAtMs);
        switch (value.Type)
        {
            case DataType.Hash:
                Fill(
                    new RedisHash(txn, key, rows),
                    value.Elements.Where(field => field.ExpiresAtMs == 0 || field.ExpiresAtMs > txn.StartTimeMs));
                rows.MarkModified(); // If all have ended, the key goes.
                break;
            case DataType.List:
                var list = new RedisList(rows);
                value.Elements.ForEach(element => list.Push(element.Name, isLeft: false));
                break;
            case DataType.Set:
                var set = new RedisSet(rows);
                value.Elements.ForEach(member => set.AddNew(member.Name));
                break;
            case DataType.SortedSet:
                var scored = new RedisSortedSet(rows);
                value.Elements.ForEach(member => scored.Put(member.Name.Span, member.Score, oldScore: null));
                break;
            default:
                Fill(new RedisStream(rows), value.Stream!);
                break;
        }

        rows.Flush();
    }

    private static RdbStream Describe(RedisStream stream) => new(
        [.. stream.Entries().Select(entry => (entry.Id, entry.Entry!))],
        stream.LastId,
        stream.MaxDeletedId,
        stream.Collection.Metadata.EntriesAdded,
        [.. ConsumerGroup.GetAll(stream).Select(group => new RdbConsumerGroup(
            group.Name,
            group.State,
            group.PendingEntries().ToDictionary(given => given.Id, given => given.Entry),
            [.. group.Consumers()]))]);

    private static void Fill(RedisHash hash, IEnumerable<RdbElement> fields)
    {
        foreach (var field in fields)
        {
            if (field.ExpiresAtMs > 0)
            {
                hash.Put(field.Name.Span, field.Value, field.ExpiresAtMs);
                continue;
            }

            hash.Collection.PutRow(field.Name.Span, field.Value); // It is new: nobody need look.
            hash.Collection.Metadata.Count++;
        }
    }

    private static void Fill(RedisStream stream, RdbStream value)
    {
        value.Entries.ForEach(entry => stream.Add(entry.Id, entry.Entry));
        stream.LastId = value.LastId;
        stream.MaxDeletedId = value.MaxDeletedId;
        stream.Collection.Metadata.EntriesAdded = value.EntriesAdded ?? value.Entries.Count;
        stream.Collection.MarkModified();
        foreach (var (name, state, given, consumers) in value.Groups)
        {
            var group = ConsumerGroup.Create(stream, name, state);
            group.State.EntriesRead = value.EntriesAdded is null
                ? stream.CountUpTo(group.LastDeliveredId) ?? -1
                : state.EntriesRead;
            group.Save();
            consumers.ForEach(consumer => group.PutConsumer(consumer.Name, consumer.State));
            foreach (var (id, entry) in given)
            {
                group.PutPending(id, entry);
            }
        }
    }
}
