using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Node.Redis.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>The commands that read, count, store or remove a range of a sorted set.</summary>
internal static class SortedSetRangeCommands
{
    public static DataCommand[] All { get; } =
    [
        new("zcount", arity: 4, ReadOnly | Fast, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read), ZCount),
        new("zlexcount", arity: 4, ReadOnly | Fast, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read), ZLexCount),
        new("zrange", arity: -4, ReadOnly, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read), ZRange),
        new("zrevrange", arity: -4, ReadOnly, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read), ZRevRange),
        new("zrangebyscore", arity: -4, ReadOnly, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read), ZRangeByScore),
        new("zrevrangebyscore", arity: -4, ReadOnly, AclCategories.SortedSet,
            KeySpec.One(KeyAccess.Read), ZRevRangeByScore),
        new("zrangebylex", arity: -4, ReadOnly, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read), ZRangeByLex),
        new("zrevrangebylex", arity: -4, ReadOnly, AclCategories.SortedSet,
            KeySpec.One(KeyAccess.Read), ZRevRangeByLex),
        new("zrangestore", arity: -5, Write | DenyOom, AclCategories.SortedSet,
            KeySpec.Range(1, 2, KeyAccess.Write, KeyAccess.Read), ZRangeStore),
        new("zremrangebyrank", arity: 4, Write, AclCategories.SortedSet, KeySpec.One(KeyAccess.Write), ZRemRangeByRank),
        new("zremrangebyscore", arity: 4, Write, AclCategories.SortedSet,
            KeySpec.One(KeyAccess.Write), ZRemRangeByScore),
        new("zremrangebylex", arity: 4, Write, AclCategories.SortedSet, KeySpec.One(KeyAccess.Write), ZRemRangeByLex),
    ];

    /// <summary><c>ZCOUNT key min max</c></summary>
    private static Reply ZCount(Transaction txn, Arguments request) => CountRange(txn, request, RangeKind.Score);

    /// <summary><c>ZLEXCOUNT key min max</c></summary>
    private static Reply ZLexCount(Transaction txn, Arguments request) => CountRange(txn, request, RangeKind.Lex);

    /// <summary><c>ZRANGE key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]</c></summary>
    private static Reply ZRange(Transaction txn, Arguments request) =>
        GetRange(txn, request, kind: null, isReverse: false);

    /// <summary><c>ZREVRANGE key start stop [WITHSCORES]</c></summary>
    private static Reply ZRevRange(Transaction txn, Arguments request) =>
        GetRange(txn, request, RangeKind.Rank, isReverse: true);

    /// <summary><c>ZRANGEBYSCORE key min max [WITHSCORES] [LIMIT offset count]</c></summary>
    private static Reply ZRangeByScore(Transaction txn, Arguments request) =>
        GetRange(txn, request, RangeKind.Score, isReverse: false);

    /// <summary><c>ZREVRANGEBYSCORE key max min [WITHSCORES] [LIMIT offset count]</c></summary>
    private static Reply ZRevRangeByScore(Transaction txn, Arguments request) =>
        GetRange(txn, request, RangeKind.Score, isReverse: true);

    /// <summary><c>ZRANGEBYLEX key min max [LIMIT offset count]</c></summary>
    private static Reply ZRangeByLex(Transaction txn, Arguments request) =>
        GetRange(txn, request, RangeKind.Lex, isReverse: false);

    /// <summary><c>ZREVRANGEBYLEX key max min [LIMIT offset count]</c></summary>
    private static Reply ZRevRangeByLex(Transaction txn, Arguments request) =>
        GetRange(txn, request, RangeKind.Lex, isReverse: true);

    /// <summary><c>ZRANGESTORE destination source min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]</c></summary>
    private static Reply ZRangeStore(Transaction txn, Arguments request)
    {
        var range = RangeRequest.Parse(request, boundsIndex: 3);
        CommandException.ThrowIf(range.WithScores);
        var members = range.Select(RedisSortedSet.Find(txn, request[2])).ToList();
        return SortedSetCommands.Store(txn, request[1], members, "zrangestore");
    }

    /// <summary><c>ZREMRANGEBYRANK key start stop</c></summary>
    private static Reply ZRemRangeByRank(Transaction txn, Arguments request) =>
        RemoveRange(txn, request, RangeKind.Rank, "zremrangebyrank");

    /// <summary><c>ZREMRANGEBYSCORE key min max</c></summary>
    private static Reply ZRemRangeByScore(Transaction txn, Arguments request) =>
        RemoveRange(txn, request, RangeKind.Score, "zremrangebyscore");

    /// <summary><c>ZREMRANGEBYLEX key min max</c></summary>
    private static Reply ZRemRangeByLex(Transaction txn, Arguments request) =>
        RemoveRange(txn, request, RangeKind.Lex, "zremrangebylex");

    private static long CountRange(Transaction txn, Arguments request, RangeKind kind)
    {
        var range = RangeRequest.Parse(request, boundsIndex: 2, kind);
        return RedisSortedSet.Find(txn, request[1])?.CountRange(range.Bounds) ?? 0;
    }

    private static Reply GetRange(Transaction txn, Arguments request, RangeKind? kind, bool isReverse)
    {
        var range = RangeRequest.Parse(request, boundsIndex: 2, kind, isReverse);
        var members = range.Select(RedisSortedSet.Find(txn, request[1]));
        var reply = new MemberReplyBuilder(range.WithScores);
        foreach (var member in members)
        {
            reply.Add(member);
        }

        return reply.Build();
    }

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
