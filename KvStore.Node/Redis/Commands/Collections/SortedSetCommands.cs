using KvStore.Node.Redis.Commands.Keys;
using KvStore.Node.Redis.Commands.Strings;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Collections;

/// <summary>The commands for sorted sets.</summary>
internal static class SortedSetCommands
{
    public static DataCommand[] All { get; } =
    [
        new("zadd", -4, StringCommands.Writes, 1, Add),
        new("zincrby", 4, StringCommands.Writes, 1, (keys, request) => AddOne(keys, request, 2, options: default)),
        new("zrem", -3, "write fast", 1, Remove),
        new("zscore", 3, StringCommands.Reads, 1, (keys, request) =>
            ReplyOf(Find(keys, request)?.GetScore(request[2].Span))),
        new("zmscore", -3, StringCommands.Reads, 1, (keys, request) =>
            Find(keys, request) is var set
                ? Reply.Array(request.Rest.Skip(1).Select(member => ReplyOf(set?.GetScore(member.Span)))) : default),
        new("zcard", 2, StringCommands.Reads, 1, (keys, request) => Find(keys, request)?.Count ?? 0),
        new("zrank", -3, StringCommands.Reads, 1, (keys, request) => PlaceOf(keys, request, isReverse: false)),
        new("zrevrank", -3, StringCommands.Reads, 1, (keys, request) => PlaceOf(keys, request, isReverse: true)),
        new("zcount", 4, StringCommands.Reads, 1, (keys, request) => InRange(keys, request, RangeKind.Scores).Count()),
        new("zlexcount", 4, StringCommands.Reads, 1, (keys, request) =>
            InRange(keys, request, RangeKind.Names).Count()),
        new("zrange", -4, "readonly", 1, (keys, request) => Range(keys, request)),
        new("zrevrange", -4, "readonly", 1, (keys, request) => Range(keys, request, RangeKind.Places, isReverse: true)),
        new("zrangebyscore", -4, "readonly", 1, (keys, request) => Range(keys, request, RangeKind.Scores)),
        new("zrevrangebyscore", -4, "readonly", 1, (keys, request) =>
            Range(keys, request, RangeKind.Scores, isReverse: true)),
        new("zrangebylex", -4, "readonly", 1, (keys, request) => Range(keys, request, RangeKind.Names)),
        new("zrevrangebylex", -4, "readonly", 1, (keys, request) =>
            Range(keys, request, RangeKind.Names, isReverse: true)),
        new("zrangestore", -5, "write denyoom", 2, StoreRange),
        new("zremrangebyrank", 4, "write", 1, (keys, request) => RemoveRange(keys, request, RangeKind.Places)),
        new("zremrangebyscore", 4, "write", 1, (keys, request) => RemoveRange(keys, request, RangeKind.Scores)),
        new("zremrangebylex", 4, "write", 1, (keys, request) => RemoveRange(keys, request, RangeKind.Names)),
        new("zpopmin", -2, "write fast", 1, (keys, request) => Pop(keys, request, isReverse: false)),
        new("zpopmax", -2, "write fast", 1, (keys, request) => Pop(keys, request, isReverse: true)),
        new("zmpop", -4, "write movablekeys", 2, (keys, request) => PopSome(keys, request, keysAt: 1)) { FirstKey = 2 },
        new BlockingCommand(
            "bzpopmin",
            -3,
            $"{ListCommands.Waits} fast",
            -2,
            (keys, request) => PopFirst(keys, request, isReverse: false),
            static request => KeyWait.ForKeys(DataType.SortedSet, request)),
        new BlockingCommand(
            "bzpopmax",
            -3,
            $"{ListCommands.Waits} fast",
            -2,
            (keys, request) => PopFirst(keys, request, isReverse: true),
            static request => KeyWait.ForKeys(DataType.SortedSet, request)),
        new BlockingCommand(
            "bzmpop",
            -5,
            $"{ListCommands.Waits} movablekeys",
            3,
            (keys, request) => PopSome(keys, request, keysAt: 2),
            static request => KeyWait.ForCountedKeys(DataType.SortedSet, request)) { FirstKey = 3 },
        new("zrandmember", -2, "readonly", 1, (keys, request) =>
            HashCommands.Pick(
                request,
                (Find(keys, request)?.Members() ?? []).Select(one => (one.Member, ReplyOf(one.Score))),
                "WITHSCORES"u8)),
        new("zscan", -3, "readonly", 1, (keys, request) =>
            ScanRequest.Scan(
                () => Find(keys, request)?.Collection,
                request,
                static (member, score) => [member, Score.Format(Score.Read(score.Span))],
                RedisSortedSet.MemberPrefix)),
    ];

    /// <summary>Replies with members, and with their scores if a client asks for them.</summary>
    public static Reply ReplyOf(IEnumerable<ScoredMember> members, bool withScores) =>
        withScores
            ? Reply.Array(members.SelectMany(member => new[] { member.Member, ReplyOf(member.Score) }))
                .As(ReplyKind.Pairs)
            : Reply.Array(members.Select(member => (Reply)member.Member));

    public static double ScoreAt(Arguments request, int at, string fault = CommandException.NotAFloat) =>
        Score.TryParse(request[at].Span, out var score) ? score : throw new CommandException(fault);

    /// <summary>Adds members, or gives them other scores.</summary>
    public static Reply AddAll(
        Transaction keys, ReadOnlyMemory<byte> key, List<ScoredMember> members, RequestOptions options)
    {
        var set = RedisSortedSet.FindOrCreate(keys, key);
        var before = set.Count;
        var changed = members.Count(member =>
            Put(set, member.Member.Span, member.Score, options) is (var old, { } score) && score != old);
        return options.Has("CH") ? changed : set.Count - before;
    }

    /// <summary>Puts members under a key, in place of what it holds.</summary>
    public static Reply Store(Transaction keys, ReadOnlyMemory<byte> key, List<ScoredMember> members)
    {
        keys.Delete(key);
        var set = RedisSortedSet.FindOrCreate(keys, key);
        members.ForEach(member => set.Put(member.Member.Span, member.Score, oldScore: null));
        return members.Count;
    }

    private static Reply ReplyOf(double? score) =>
        score is { } number ? Reply.Double(Score.Format(number)) : Reply.Null;

    private static RedisSortedSet? Find(Transaction keys, Arguments request) => RedisSortedSet.Find(keys, request[1]);

    private static Reply Add(Transaction keys, Arguments request)
    {
        var options = new RequestOptions(request, 2, "NX", "XX", "GT", "LT", "CH", "INCR");
        var at = options.NextIndex;
        var isNew = options.Has("NX");
        var isGreater = options.Has("GT");
        var isLess = options.Has("LT");
        CommandException.ThrowIf(at == request.Count || (request.Count - at) % 2 != 0);
        CommandException.ThrowIf(
            isNew && options.Has("XX"), "ERR XX and NX options at the same time are not compatible");
        CommandException.ThrowIf(
            (isGreater && isLess) || (isNew && (isGreater || isLess)),
            "ERR GT, LT, and/or NX options at the same time are not compatible");
        CommandException.ThrowIf(
            options.Has("INCR") && request.Count - at > 2, "ERR INCR option supports a single increment-element pair");
        return options.Has("INCR") ? AddOne(keys, request, at, options)
            : AddAll(keys, request[1], [.. Enumerable.Range(0, (request.Count - at) / 2).Select(MemberAt)], options);

        ScoredMember MemberAt(int i) => new(request[at + (2 * i) + 1], ScoreAt(request, at + (2 * i)));
    }

    private static Reply AddOne(Transaction keys, Arguments request, int at, RequestOptions options)
    {
        var by = ScoreAt(request, at);
        var set = RedisSortedSet.FindOrCreate(keys, request[1]);
        var (_, score) = Put(set, request[at + 1].Span, by, options, isIncrement: true);
        return ReplyOf(score);
    }

    // The score before and afterwards; the second is null when the options forbid it.
    private static (double? Old, double? Score) Put(
        RedisSortedSet set, ReadOnlySpan<byte> member, double score, RequestOptions options, bool isIncrement = false)
    {
        var old = set.GetScore(member);
        score += isIncrement ? old ?? 0 : 0;
        if (options.Has(old is null ? "XX" : "NX")
            || (options.Has("GT") && score <= old)
            || (options.Has("LT") && score >= old))
        {
            return (old, null);
        }

        CommandException.ThrowIf(double.IsNaN(score), "ERR resulting score is not a number (NaN)");
        if (score != old)
        {
            set.Put(member, score, old);
        }

        return (old, score);
    }

    private static Reply Remove(Transaction keys, Arguments request)
    {
        var set = Find(keys, request);
        return request.Rest.Skip(1).Count(member => set?.Remove(member.Span, set.GetScore(member.Span)) == true);
    }

    private static Reply PlaceOf(Transaction keys, Arguments request, bool isReverse)
    {
        var withScore = request.ParseOptions(3, "WITHSCORE").Has("WITHSCORE");
        var set = Find(keys, request);
        return set?.GetRank(request[2].Span, isReverse) is not { } place ? withScore ? Reply.NullArray : Reply.Null
            : withScore ? new[] { place, ReplyOf(set.GetScore(request[2].Span)) }
            : place;
    }

    private static IEnumerable<ScoredMember> InRange(Transaction keys, Arguments request, RangeKind kind) =>
        RangeRequest.Parse(request, 2, kind).Find(Find(keys, request));

    private static Reply Range(Transaction keys, Arguments request, RangeKind? kind = null, bool isReverse = false)
    {
        var range = RangeRequest.Parse(request, 2, kind, isReverse);
        return ReplyOf(range.Find(Find(keys, request)), range.WithScores);
    }

    private static Reply StoreRange(Transaction keys, Arguments request)
    {
        var range = RangeRequest.Parse(request, 3);
        CommandException.ThrowIf(range.WithScores);
        return Store(keys, request[1], [.. range.Find(RedisSortedSet.Find(keys, request[2]))]);
    }

    private static Reply RemoveRange(Transaction keys, Arguments request, RangeKind kind)
    {
        var members = InRange(keys, request, kind).ToList();
        return RemoveAll(Find(keys, request), members, members.Count);
    }

    private static Reply Pop(Transaction keys, Arguments request, bool isReverse)
    {
        CommandException.ThrowIf(request.Count > 3);
        var count = request.Count == 3 ? request.GetInteger(2, CommandException.NotPositive, min: 0) : 1;
        var set = Find(keys, request);
        var members = set?.Range(RedisSortedSet.All, isReverse, count).ToList() ?? [];
        var reply = ReplyOf(members, withScores: true);
        // One that was not counted is no pair.
        return RemoveAll(set, members, request.Count == 2 ? reply.Items! : reply);
    }

    private static Reply PopFirst(Transaction keys, Arguments request, bool isReverse) => KeyWait.PopFromFirst(
        request.Rest.SkipLast(1), key => RedisSortedSet.Find(keys, key), (key, set) =>
        {
            var first = set.Range(RedisSortedSet.All, isReverse, 1).First();
            return RemoveAll(set, [first], new[] { key, first.Member, ReplyOf(first.Score) });
        });

    private static Reply PopSome(Transaction keys, Arguments request, int keysAt)
    {
        var names = request.GetKeys(keysAt, CommandException.InvalidNumKeys);
        var at = keysAt + names.Length + 1;
        CommandException.ThrowIf(at == request.Count);
        var isReverse = request.Is(at, "MAX"u8);
        CommandException.ThrowIf(!isReverse && !request.Is(at, "MIN"u8));
        var count =
            request.ParseOptions(at + 1, "COUNT 1").GetInteger("COUNT", CommandException.InvalidCount, min: 1) ?? 1;
        return KeyWait.PopFromFirst(names, key => RedisSortedSet.Find(keys, key), (key, set) =>
        {
            var members = set.Range(RedisSortedSet.All, isReverse, count).ToList();
            var pairs = Reply.Array(members.Select(member => (Reply)new[] { member.Member, ReplyOf(member.Score) }));
            return RemoveAll(set, members, pairs.Kind == ReplyKind.Error ? pairs : new[] { key, pairs });
        });
    }

    // Unless the client cannot be told of them.
    private static Reply RemoveAll(RedisSortedSet? set, List<ScoredMember> members, Reply reply)
    {
        if (reply.Kind != ReplyKind.Error)
        {
            members.ForEach(member => set!.Remove(member.Member.Span, member.Score));
        }

        return reply;
    }
}

/// <summary>What the bounds of a range are.</summary>
internal enum RangeKind
{
    Places,
    Scores,
    Names,
}

/// <summary>What <c>ZRANGE</c> and the like are told: two bounds, and options behind them.</summary>
/// <param name="Find">Finds its members, which are read as they are asked for; none where there is no set.</param>
internal sealed record RangeRequest(bool WithScores, Func<RedisSortedSet?, IEnumerable<ScoredMember>> Find)
{
    /// <param name="boundsAt">Where the first bound stands.</param>
    /// <param name="kind">Null when an option may say it, and the direction.</param>
    /// <exception cref="CommandException">It is none.</exception>
    public static RangeRequest Parse(Arguments request, int boundsAt, RangeKind? kind = null, bool isReverse = false)
    {
        var options = kind is null
            ? request.ParseOptions(boundsAt + 2, "WITHSCORES", "LIMIT 2", "BYSCORE", "BYLEX", "REV")
            : request.ParseOptions(boundsAt + 2, "WITHSCORES", "LIMIT 2");
        var withScores = options.Has("WITHSCORES");
        var limit = options.ArgumentIndex("LIMIT");
        isReverse |= options.Has("REV");
        kind ??= options.Has("BYLEX") ? RangeKind.Names : options.Has("BYSCORE") ? RangeKind.Scores : RangeKind.Places;
        var (skipped, count) = limit > 0 ? (request.GetInteger(limit), request.GetInteger(limit + 1)) : (0, -1);
        CommandException.ThrowIf(
            count != -1 && kind == RangeKind.Places,
            "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
        CommandException.ThrowIf(
            withScores && kind == RangeKind.Names,
            "ERR syntax error, WITHSCORES not supported in combination with BYLEX");
        if (kind == RangeKind.Places)
        {
            var first = request.GetInteger(boundsAt);
            var last = request.GetInteger(boundsAt + 1);
            return new(withScores, set => set?.RangeByRank(first, last, isReverse) ?? []);
        }

        // Backwards the greater one comes first.
        var from = request[boundsAt + (isReverse ? 1 : 0)];
        var to = request[boundsAt + (isReverse ? 0 : 1)];
        var range =
            new MemberRange(BorderOf(from.Span, kind.Value, isEnd: false), BorderOf(to.Span, kind.Value, isEnd: true));
        var end = count < 0 || skipped > long.MaxValue - count ? long.MaxValue : skipped + count;
        return new(withScores, set =>
            skipped < 0 ? [] : set?.Range(range, isReverse, end).Skip((int)Math.Min(skipped, int.MaxValue)) ?? []);
    }

    private static byte[] BorderOf(ReadOnlySpan<byte> text, RangeKind kind, bool isEnd)
    {
        var isOpen = text is [(byte)'(', ..];
        if (kind == RangeKind.Scores)
        {
            return Score.TryParse(isOpen ? text[1..] : text, out var score)
                ? RedisSortedSet.ScoreBound(score, isAfter: isOpen != isEnd)
                : throw new CommandException("ERR min or max is not a float");
        }

        return isOpen || text is [(byte)'[', ..] ? RedisSortedSet.LexBound(text[1..], isAfter: isOpen != isEnd)
            : text is [(byte)'-'] or [(byte)'+'] ? RedisSortedSet.InfiniteLexBound(isAfter: text[0] == '+')
            : throw new CommandException("ERR min or max not valid string range item");
    }
}
