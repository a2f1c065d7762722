using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>
/// The sorted set commands for individual members, and the helpers that all commands on sorted sets share.
/// </summary>
/// <seealso cref="SortedSetRangeCommands"/>
/// <seealso cref="SortedSetPopCommands"/>
internal static class SortedSetCommands
{
    private const int ScoreBufferBytes = 8 * Score.MaxTextBytes;
    private const int TypicalPairItems = 20;

    public static DataCommand[] All { get; } =
    [
        new("zadd", arity: -4, Write | DenyOom | Fast, AclCategories.SortedSet, KeySpec.One(KeyAccess.Write), ZAdd),
        new("zincrby", arity: 4, Write | DenyOom | Fast, AclCategories.SortedSet,
            KeySpec.One(KeyAccess.ReadWrite), ZIncrBy),
        new("zrem", arity: -3, Write | Fast, AclCategories.SortedSet, KeySpec.One(KeyAccess.Write), ZRem),
        new("zscore", arity: 3, ReadOnly | Fast, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read), ZScore),
        new("zmscore", arity: -3, ReadOnly | Fast, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read), ZMScore),
        new("zcard", arity: 2, ReadOnly | Fast, AclCategories.SortedSet, KeySpec.One(KeyAccess.None), ZCard),
        new("zrank", arity: -3, ReadOnly | Fast, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetRank(txn, request, isReverse: false)),
        new("zrevrank", arity: -3, ReadOnly | Fast, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetRank(txn, request, isReverse: true)),
        new("zrandmember", arity: -2, ReadOnly, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read), ZRandMember),
        new("zscan", arity: -3, ReadOnly, AclCategories.SortedSet, KeySpec.One(KeyAccess.Read), ZScan),
    ];

    /// <summary>Converts a score to a double reply, and null to nil.</summary>
    public static Reply ToReply(double? score)
    {
        if (score is not { } number)
        {
            return Reply.Null;
        }

        Span<byte> text = stackalloc byte[Score.MaxTextBytes];
        return new Reply(ReplyKind.Double, Text: text[..Score.Format(number, text)].ToArray());
    }

    /// <summary>Converts members to an array of names, or of name and score pairs.</summary>
    /// <param name="members">An enumerator before its first member. A struct, so that it is not boxed.</param>
    public static Reply ToReply<TMembers>(TMembers members, bool withScores)
        where TMembers : struct, IEnumerator<ScoredMember>
    {
        if (!withScores)
        {
            var names = new BulkArrayBuilder();
            while (members.MoveNext())
            {
                names.Add(members.Current.Member);
            }

            return names.Build();
        }

        var pairs = new List<Reply>(TypicalPairItems);
        Memory<byte> scoreBuffer = default; // The unused rest of an array that the texts of many scores share.
        while (members.MoveNext())
        {
            if (scoreBuffer.Length < Score.MaxTextBytes)
            {
                scoreBuffer = new byte[ScoreBufferBytes];
            }

            var (member, score) = members.Current;
            var length = Score.Format(score, scoreBuffer.Span);
            pairs.Add(member);
            pairs.Add(new Reply(ReplyKind.Double, Text: scoreBuffer[..length]));
            scoreBuffer = scoreBuffer[length..];
        }

        return Reply.Array(pairs).As(ReplyKind.Pairs);
    }

    /// <summary>Parses an argument as a score, which can be infinite.</summary>
    /// <exception cref="CommandException">The argument is not a number.</exception>
    public static double ParseScore(Arguments request, int index, string error = CommandException.NotAFloat) =>
        Score.TryParse(request[index].Span, out var score) ? score : throw new CommandException(error);

    /// <summary>Adds or updates members, subject to <c>NX</c>, <c>XX</c>, <c>GT</c> and <c>LT</c>.</summary>
    /// <returns>The number of members added or, with the option <c>CH</c>, added or changed.</returns>
    public static long AddMembers(
        Transaction txn, ReadOnlyMemory<byte> key, List<ScoredMember> members, RequestOptions options)
    {
        var set = RedisSortedSet.FindOrCreate(txn, key);
        var oldCount = set.Count;
        var changed = 0;
        foreach (var (member, score) in members)
        {
            var oldScore = set.GetScore(member.Span);
            if (TrySetScore(set, member.Span, oldScore, score, options) && score != oldScore)
            {
                changed++;
            }
        }

        set.Collection.Notify("zadd");
        return options.Has("CH") ? changed : set.Count - oldCount;
    }

    /// <summary>Replaces a key's value with a sorted set of distinct members, and returns their number.</summary>
    /// <param name="eventName">The keyspace event, unless there are no members and the key is deleted.</param>
    public static long Store(Transaction txn, ReadOnlyMemory<byte> key, List<ScoredMember> members, string eventName) =>
        StoredCollection.Store(txn, key, ValueKind.SortedSet, eventName, collection =>
        {
            var set = new RedisSortedSet(collection);
            members.ForEach(member => set.Put(member.Member.Span, member.Score, oldScore: null));
        });

    /// <summary><c>ZADD key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]</c></summary>
    private static Reply ZAdd(Transaction txn, Arguments request)
    {
        var options = new RequestOptions(request, 2, "NX", "XX", "GT", "LT", "CH", "INCR");
        var argumentCount = request.Count - options.NextIndex;
        var hasNx = options.Has("NX");
        var hasGt = options.Has("GT");
        var hasLt = options.Has("LT");
        CommandException.ThrowIf(argumentCount == 0 || argumentCount % 2 != 0);
        CommandException.ThrowIf(
            hasNx && options.Has("XX"), "ERR XX and NX options at the same time are not compatible");
        CommandException.ThrowIf(
            (hasGt && hasLt) || (hasNx && (hasGt || hasLt)),
            "ERR GT, LT, and/or NX options at the same time are not compatible");
        if (options.Has("INCR"))
        {
            CommandException.ThrowIf(argumentCount > 2, "ERR INCR option supports a single increment-element pair");
            return IncrementScore(txn, request, options.NextIndex, options);
        }

        // Every score is parsed before the first write, so an invalid one leaves the set unchanged.
        var members = new List<ScoredMember>(argumentCount / 2);
        for (var i = options.NextIndex; i < request.Count; i += 2)
        {
            members.Add(new ScoredMember(request[i + 1], ParseScore(request, i)));
        }

        return AddMembers(txn, request[1], members, options);
    }

    /// <summary><c>ZINCRBY key increment member</c></summary>
    private static Reply ZIncrBy(Transaction txn, Arguments request) =>
        IncrementScore(txn, request, incrementIndex: 2, options: default);

    /// <summary><c>ZREM key member [member ...]</c></summary>
    private static Reply ZRem(Transaction txn, Arguments request)
    {
        if (RedisSortedSet.Find(txn, request[1]) is not { } set)
        {
            return 0;
        }

        var members = new List<ScoredMember>();
        foreach (var member in request.Rest.Skip(1).Distinct<ReadOnlyMemory<byte>>(KeyComparer.Instance))
        {
            if (set.GetScore(member.Span) is { } score)
            {
                members.Add(new ScoredMember(member, score));
            }
        }

        set.Remove(members);
        set.Collection.Notify("zrem");
        return members.Count;
    }

    /// <summary><c>ZSCORE key member</c></summary>
    private static Reply ZScore(Transaction txn, Arguments request) =>
        ToReply(RedisSortedSet.Find(txn, request[1])?.GetScore(request[2].Span));

    /// <summary><c>ZMSCORE key member [member ...]</c></summary>
    private static Reply ZMScore(Transaction txn, Arguments request)
    {
        var set = RedisSortedSet.Find(txn, request[1]);
        return Reply.Array(request.Rest.Skip(1).Select(member => ToReply(set?.GetScore(member.Span))));
    }

    /// <summary><c>ZCARD key</c></summary>
    private static Reply ZCard(Transaction txn, Arguments request) => RedisSortedSet.Find(txn, request[1])?.Count ?? 0;

    /// <summary><c>ZRANDMEMBER key [count [WITHSCORES]]</c></summary>
    private static Reply ZRandMember(Transaction txn, Arguments request)
    {
        var set = RedisSortedSet.Find(txn, request[1]);
        var count = RandomSampling.ParseCount(request, "WITHSCORES"u8, out var withScores);
        var members = set is null
            ? []
            : RandomSampling.Draw<ScoredMember>(txn, new(set.Members, set.Count, set.Count, set.GetAt), count ?? 1);
        if (count is null)
        {
            return members is [var only] ? only.Member : Reply.Null;
        }

        return ToReply(members.GetEnumerator(), withScores);
    }

    /// <summary><c>ZSCAN key cursor [MATCH pattern] [COUNT count]</c></summary>
    private static Reply ZScan(Transaction txn, Arguments request) => ScanRequest.ScanCollection(txn, request, () =>
        RedisSortedSet.Find(txn, request[1]) is { } set
            ? new(
                set.Collection,
                RedisSortedSet.MemberPrefix,
                static row => ToScanElement(row.Key[RedisSortedSet.MemberPrefix.Length..], Score.Read(row.Value.Span)),
                set.FitsListpack,
                () => set.ScanByRank().Select(static scored => ToScanElement(scored.Member, scored.Score)))
            : null);

    private static Row ToScanElement(ReadOnlyMemory<byte> member, double score) =>
        new(member, Encoding.ASCII.GetBytes(Score.Format(score)));

    // Replies with the new score, or with nil if the options prevent the update.
    private static Reply IncrementScore(Transaction txn, Arguments request, int incrementIndex, RequestOptions options)
    {
        var increment = ParseScore(request, incrementIndex);
        var member = request[incrementIndex + 1].Span;
        var set = RedisSortedSet.FindOrCreate(txn, request[1]);
        var oldScore = set.GetScore(member);
        var newScore = increment + (oldScore ?? 0);
        var isAllowed = TrySetScore(set, member, oldScore, newScore, options);
        set.Collection.Notify("zincr");
        return isAllowed ? ToReply(newScore) : Reply.Null;
    }

    // Returns false if NX, XX, GT or LT prevents the update. The old score is null for a new member.
    private static bool TrySetScore(
        RedisSortedSet set, ReadOnlySpan<byte> member, double? oldScore, double newScore, RequestOptions options)
    {
        if (options.Has(oldScore is null ? "XX" : "NX")
            || (options.Has("GT") && newScore <= oldScore)
            || (options.Has("LT") && newScore >= oldScore))
        {
            return false;
        }

        CommandException.ThrowIf(double.IsNaN(newScore), "ERR resulting score is not a number (NaN)");
        if (newScore != oldScore)
        {
            set.Put(member, newScore, oldScore);
        }

        return true;
    }

    /// <summary><c>ZRANK key member [WITHSCORE]</c>, and likewise <c>ZREVRANK</c>.</summary>
    private static Reply GetRank(Transaction txn, Arguments request, bool isReverse)
    {
        CommandException.ThrowIfWrongArity(request.Count > 4, request);
        var withScore = request.ParseOptions(3, "WITHSCORE").Has("WITHSCORE");
        var set = RedisSortedSet.Find(txn, request[1]);
        if (set?.GetScore(request[2].Span) is not { } score)
        {
            return withScore ? Reply.NullArray : Reply.Null;
        }

        var rank = set.GetRank(new ScoredMember(request[2], score), isReverse);
        return withScore ? new[] { rank, ToReply(score) } : rank;
    }
}
