using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The list commands. Those that pop or move elements are in <see cref="ListPopCommands"/>.</summary>
internal static class ListCommands
{
    public static DataCommand[] All { get; } =
    [
        new("llen", arity: 2, ReadOnly | Fast, AclCategories.List, KeySpec.One(KeyAccess.None), LLen),
        new("lindex", arity: 3, ReadOnly, AclCategories.List, KeySpec.One(KeyAccess.Read), LIndex),
        new("lrange", arity: 4, ReadOnly, AclCategories.List, KeySpec.One(KeyAccess.Read), LRange),
        new("lpos", arity: -3, ReadOnly, AclCategories.List, KeySpec.One(KeyAccess.Read), LPos),
        new("lpush", arity: -3, Write | DenyOom | Fast, AclCategories.List, KeySpec.One(KeyAccess.Write),
            (txn, request) => Push(RedisList.FindOrCreate(txn, request[1]), request, isLeft: true)),
        new("rpush", arity: -3, Write | DenyOom | Fast, AclCategories.List, KeySpec.One(KeyAccess.Write),
            (txn, request) => Push(RedisList.FindOrCreate(txn, request[1]), request, isLeft: false)),
        new("lpushx", arity: -3, Write | DenyOom | Fast, AclCategories.List, KeySpec.One(KeyAccess.Write),
            (txn, request) => Push(RedisList.Find(txn, request[1]), request, isLeft: true)),
        new("rpushx", arity: -3, Write | DenyOom | Fast, AclCategories.List, KeySpec.One(KeyAccess.Write),
            (txn, request) => Push(RedisList.Find(txn, request[1]), request, isLeft: false)),
        new("lset", arity: 4, Write | DenyOom, AclCategories.List, KeySpec.One(KeyAccess.Write), LSet),
        new("linsert", arity: 5, Write | DenyOom, AclCategories.List, KeySpec.One(KeyAccess.Write), LInsert),
        new("lrem", arity: 4, Write, AclCategories.List, KeySpec.One(KeyAccess.Write), LRem),
        new("ltrim", arity: 4, Write, AclCategories.List, KeySpec.One(KeyAccess.Write), LTrim),
    ];

    /// <summary>Returns consecutive elements as an array, or an error if that reply would be too large.</summary>
    /// <inheritdoc cref="RedisList.Scan"/>
    public static Reply ReadElements(RedisList list, long skip, long limit, bool isReverse = false)
    {
        var reply = new BulkArrayBuilder();
        foreach (var row in list.Scan(skip, limit, isReverse))
        {
            reply.Add(row.Value);
        }

        return reply.Build();
    }

    /// <summary><c>LLEN key</c></summary>
    private static Reply LLen(Transaction txn, Arguments request) => RedisList.Find(txn, request[1])?.Count ?? 0;

    /// <summary><c>LINDEX key index</c></summary>
    private static Reply LIndex(Transaction txn, Arguments request) =>
        RedisList.Find(txn, request[1]) is { } list && ResolveIndex(list, request.GetInteger(2)) is { } index
            ? list.Get(index)
            : Reply.Null;

    /// <summary><c>LRANGE key start stop</c></summary>
    private static Reply LRange(Transaction txn, Arguments request)
    {
        var range = request.GetRange(2);
        var list = RedisList.Find(txn, request[1]);
        var (first, last) = range.Resolve(list?.Count ?? 0);
        return list is not null && first <= last ? ReadElements(list, first, last - first + 1) : Array.Empty<Reply>();
    }

    /// <summary><c>LPOS key element [RANK rank] [COUNT num-matches] [MAXLEN len]</c></summary>
    private static Reply LPos(Transaction txn, Arguments request)
    {
        var options = request.ParseOptions(3, "RANK 1", "COUNT 1", "MAXLEN 1");
        var rank = options.GetInteger("RANK", min: -long.MaxValue) ?? 1;
        CommandException.ThrowIf(
            rank == 0,
            "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... "
            + "or use negative to start from the end of the list");
        var count = options.GetInteger("COUNT", "ERR COUNT can't be negative", min: 0);
        var maxLength = options.GetInteger("MAXLEN", "ERR MAXLEN can't be negative", min: 0) ?? 0;

        var list = RedisList.Find(txn, request[1]);
        var length = list?.Count ?? 0;
        var fromTail = rank < 0;
        txn.Budget.IsSearching = count is null;
        var searched = list?.Scan(limit: maxLength == 0 ? length : maxLength, isReverse: fromTail) ?? default;
        var positions = searched
            .Index()
            .Where(element => element.Item.Value.Span.SequenceEqual(request[2].Span))
            .Select(element => (Reply)(fromTail ? length - 1 - element.Index : element.Index))
            .Skip(int.CreateSaturating(Math.Abs(rank) - 1));
        if (count is null)
        {
            return positions.FirstOrDefault(Reply.Null);
        }

        return Reply.Array(count == 0 ? positions : positions.Take(int.CreateSaturating(count.Value)));
    }

    /// <summary><c>LSET key index element</c></summary>
    private static Reply LSet(Transaction txn, Arguments request)
    {
        var list = RedisList.Find(txn, request[1]) ?? throw new CommandException("ERR no such key");
        var index = ResolveIndex(list, request.GetInteger(2)) ?? throw new CommandException("ERR index out of range");
        list.Set(index, request[3]);
        list.Collection.Notify("lset");
        return Reply.Ok;
    }

    /// <summary><c>LINSERT key BEFORE | AFTER pivot element</c></summary>
    private static Reply LInsert(Transaction txn, Arguments request)
    {
        var isBefore = request.GetChoice(2, "BEFORE"u8, "AFTER"u8);
        txn.Budget.IsSearching = true;
        if (RedisList.Find(txn, request[1]) is not { } list)
        {
            return 0;
        }

        var isInserted = list.Insert(request[3].Span, request[4], isBefore);
        list.Collection.Notify("linsert");
        return isInserted ? list.Count : -1;
    }

    /// <summary><c>LREM key count element</c></summary>
    private static Reply LRem(Transaction txn, Arguments request)
    {
        var count = request.GetInteger(2, min: -long.MaxValue);
        var list = RedisList.Find(txn, request[1]);
        txn.Budget.IsSearching = true;
        var removed = list?.Remove(request[3], count) ?? 0;
        list?.Collection.Notify("lrem");
        return removed;
    }

    /// <summary><c>LTRIM key start stop</c></summary>
    private static Reply LTrim(Transaction txn, Arguments request)
    {
        var range = request.GetRange(2);
        if (RedisList.Find(txn, request[1]) is { } list)
        {
            var (first, last) = range.Resolve(list.Count);
            var isEmpty = first > last;
            list.Trim(isEmpty ? 0 : first, count: isEmpty ? 0 : last - first + 1);

            // Even if nothing is removed, Redis has the event and counts the key as changed, which needs a write here.
            list.Collection.MarkModified();
            list.Collection.Notify("ltrim");
        }

        return Reply.Ok;
    }

    /// <summary><c>LPUSH key element [element ...]</c>, and likewise <c>RPUSH</c>.</summary>
    /// <param name="list">Null if <c>LPUSHX</c> or <c>RPUSHX</c> finds no list.</param>
    private static long Push(RedisList? list, Arguments request, bool isLeft)
    {
        if (list is null)
        {
            return 0;
        }

        for (var i = 2; i < request.Count; i++)
        {
            list.Push(request[i], isLeft);
        }

        list.Collection.Notify(isLeft ? "lpush" : "rpush");
        return list.Count;
    }

    // A negative index counts from the tail. Returns null if the index is out of range.
    private static long? ResolveIndex(RedisList list, long index)
    {
        var fromHead = index < 0 ? index + list.Count : index;
        return fromHead >= 0 && fromHead < list.Count ? fromHead : null;
    }
}
