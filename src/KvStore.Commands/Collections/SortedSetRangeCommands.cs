using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands that read, count, store or remove a range of a sorted set.</summary>
internal static class SortedSetRangeCommands
{
    public static DataCommand[] All { get; } =
    [
        new("zcount", arity: 4, ReadOnly | Fast, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read),
            (txn, request) => CountRange(txn, request, RangeKind.Score)),
        new("zlexcount", arity: 4, ReadOnly | Fast, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read),
            (txn, request) => CountRange(txn, request, RangeKind.Lex)),
        new("zrange", arity: -4, ReadOnly, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetRange(txn, request, kind: null, isReverse: false)),
        new("zrevrange", arity: -4, ReadOnly, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetRange(txn, request, RangeKind.Rank, isReverse: true)),
        new("zrangebyscore", arity: -4, ReadOnly, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetRange(txn, request, RangeKind.Score, isReverse: false)),
        new("zrevrangebyscore", arity: -4, ReadOnly, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetRange(txn, request, RangeKind.Score, isReverse: true)),
        new("zrangebylex", arity: -4, ReadOnly, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetRange(txn, request, RangeKind.Lex, isReverse: false)),
        new("zrevrangebylex", arity: -4, ReadOnly, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetRange(txn, request, RangeKind.Lex, isReverse: true)),
        new("zrangestore", arity: -5, Write | DenyOom, AclCategories.SortedSet,
            KeySpec.Range(1, 2, KeyAccess.Write, KeyAccess.Read), ZRangeStore),
        new("zremrangebyrank", arity: 4, Write, AclCategories.SortedSet, KeySpec.One(KeyAccess.Write),
            (txn, request) => RemoveRange(txn, request, RangeKind.Rank, "zremrangebyrank")),
        new("zremrangebyscore", arity: 4, Write, AclCategories.SortedSet, KeySpec.One(KeyAccess.Write),
            (txn, request) => RemoveRange(txn, request, RangeKind.Score, "zremrangebyscore")),
        new("zremrangebylex", arity: 4, Write, AclCategories.SortedSet, KeySpec.One(KeyAccess.Write),
            (txn, request) => RemoveRange(txn, request, RangeKind.Lex, "zremrangebylex")),
    ];

    /// <summary><c>ZRANGESTORE destination source min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]</c></summary>
    private static Reply ZRangeStore(Transaction txn, Arguments request)
    {
        var range = RangeRequest.Parse(request, boundsIndex: 3);
        CommandException.ThrowIf(range.WithScores);
        var members = range.Select(RedisSortedSet.Find(txn, request[2])).ToList();
        return SortedSetCommands.Store(txn, request[1], members, "zrangestore");
    }

    /// <summary><c>ZCOUNT key min max</c>, and likewise <c>ZLEXCOUNT</c>.</summary>
    private static long CountRange(Transaction txn, Arguments request, RangeKind kind)
    {
        var range = RangeRequest.Parse(request, boundsIndex: 2, kind);
        return RedisSortedSet.Find(txn, request[1])?.CountRange(range.Bounds) ?? 0;
    }

    /// <summary>
    /// <c>ZRANGE key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]</c>, and the commands such as
    /// <c>ZREVRANGEBYSCORE</c>, whose names imply the kind of range and its direction.
    /// </summary>
    private static Reply GetRange(Transaction txn, Arguments request, RangeKind? kind, bool isReverse)
    {
        var range = RangeRequest.Parse(request, boundsIndex: 2, kind, isReverse);
        return SortedSetCommands.ToReply(range.Select(RedisSortedSet.Find(txn, request[1])), range.WithScores);
    }

    /// <summary>
    /// <c>ZREMRANGEBYRANK key start stop</c>, and likewise <c>ZREMRANGEBYSCORE</c> and <c>ZREMRANGEBYLEX</c>.
    /// </summary>
    private static int RemoveRange(Transaction txn, Arguments request, RangeKind kind, string eventName)
    {
        var range = RangeRequest.Parse(request, boundsIndex: 2, kind);
        if (RedisSortedSet.Find(txn, request[1]) is not { } set)
        {
            return 0;
        }

        var members = range.Select(set).ToList();
        set.Remove(members);
        set.Collection.Notify(eventName);
        return members.Count;
    }
}
