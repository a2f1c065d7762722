using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Resp.Rdb;

/// <summary>The way between what keys hold and what Redis writes.</summary>
internal static class StoredValue
{
    /// <summary>What a key holds; null for nothing.</summary>
    public static RdbValue? Find(Transaction keys, ReadOnlyMemory<byte> key) => keys.Read(key.Span) switch
    {
        { Value: null } => null,
        { Kind: ValueKind.String, Value: { } text } => new(ValueKind.String, [new(text)]),
        { Kind: ValueKind.Hash } => new(ValueKind.Hash,
            [.. HashValue.Find(keys, key)!.Fields().Select(field => new RdbElement(field.Field, field.Value, EndsAtMs: field.EndsAtMs))]),
        { Kind: ValueKind.SortedSet } => new(ValueKind.SortedSet,
            [.. SortedSet.Find(keys, key)!.Members().Select(member => new RdbElement(member.Member, Score: member.Score))]),
        { Kind: ValueKind.Stream } => new(ValueKind.Stream, [], Describe(EntryStream.Find(keys, key)!)),
        { Kind: var kind } => new(kind, [.. Elements.Of(keys, key).Select(element => new RdbElement(element))]),
    };

    /// <summary>Puts a value under a key, in place of what that holds.</summary>
    /// <param name="endsAtMs">0 for never.</param>
    public static void Put(Transaction keys, ReadOnlyMemory<byte> key, RdbValue value, long endsAtMs)
    {
        if (value.Kind == ValueKind.String)
        {
            keys.Put(key, value.Elements[0].Name, endsAtMs);
            return;
        }

        var rows = Collection.Make(keys, key, value.Kind, endsAtMs);
        switch (value.Kind)
        {
            case ValueKind.Hash:
                Fill(new HashValue(keys, key, rows), value.Elements.Where(field => field.EndsAtMs == 0 || field.EndsAtMs > keys.BeganAtMs));
                rows.MarkChanged(); // If all have ended, the key goes.
                break;
            case ValueKind.List:
                var list = new ListValue(rows);
                value.Elements.ForEach(element => list.Push(element.Name, isLeft: false));
                break;
            case ValueKind.Set:
                var set = new MemberSet(rows);
                value.Elements.ForEach(member => set.AddNew(member.Name));
                break;
            case ValueKind.SortedSet:
                var scored = new SortedSet(rows);
                value.Elements.ForEach(member => scored.Put(member.Name.Span, member.Score, old: null));
                break;
            default:
                Fill(new EntryStream(rows), value.Stream!);
                break;
        }

        rows.Save();
    }

    private static RdbStream Describe(EntryStream stream) => new(
        [.. stream.Entries().Select(entry => (entry.Id, entry.Entry!))], stream.LastId, stream.DeletedId, stream.Rows.Head.Added,
        [.. ConsumerGroup.All(stream).Select(group => new RdbGroup(
            group.Name, group.State, group.Given().ToDictionary(given => given.Id, given => given.Entry), [.. group.Consumers()]))]);

    private static void Fill(HashValue hash, IEnumerable<RdbElement> fields)
    {
        foreach (var field in fields)
        {
            if (field.EndsAtMs > 0)
            {
                hash.Put(field.Name.Span, field.Value, field.EndsAtMs);
                continue;
            }

            hash.Rows.PutRow(field.Name.Span, field.Value); // It is new: nobody need look.
            hash.Rows.Head.Count++;
        }
    }

    private static void Fill(EntryStream stream, RdbStream value)
    {
        value.Entries.ForEach(entry => stream.Add(entry.Id, entry.Entry));
        (stream.LastId, stream.DeletedId) = (value.LastId, value.DeletedId);
        stream.Rows.Head.Added = value.Added ?? value.Entries.Count;
        stream.Rows.MarkChanged();
        foreach (var (name, state, given, consumers) in value.Groups)
        {
            var group = ConsumerGroup.Make(stream, name, state);
            group.State.Read = value.Added is null ? stream.CountUpTo(group.LastId) ?? -1 : state.Read;
            group.Save();
            consumers.ForEach(consumer => group.Put(consumer.Name, consumer.State));
            foreach (var (id, entry) in given)
            {
                group.Give(id, entry);
            }
        }
    }
}
