using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>How the bounds of a sorted set range are interpreted.</summary>
internal enum RangeKind
{
    Rank,
    Score,
    Lex,
}

/// <summary>The bounds and options of <c>ZRANGE</c> and the related commands.</summary>
/// <param name="ranks">Null for a score or lexicographic range.</param>
internal readonly struct RangeRequest(
    IndexRange? ranks, KeyRange bounds, bool isReverse, long offset, long limit, bool withScores)
{
    /// <summary>The <c>WITHSCORES</c> option.</summary>
    public bool WithScores => withScores;

    /// <summary>The bounds of a score or lexicographic range.</summary>
    public KeyRange Bounds => bounds;

    /// <summary>Parses two bounds and the options after them.</summary>
    /// <param name="kind">
    /// The kind that the command's name implies, or null if <c>BYSCORE</c>, <c>BYLEX</c> and <c>REV</c> are allowed.
    /// </param>
    /// <exception cref="CommandException">A bound or an option is invalid.</exception>
    public static RangeRequest Parse(Arguments request, int boundsIndex, RangeKind? kind = null, bool isReverse = false)
    {
        var options = kind is null
            ? request.ParseOptions(boundsIndex + 2, "WITHSCORES", "LIMIT 2", "BYSCORE", "BYLEX", "REV")
            : request.ParseOptions(boundsIndex + 2, "WITHSCORES", "LIMIT 2");
        CommandException.ThrowIf(options.Count("BYSCORE") + options.Count("BYLEX") > 1 || options.Count("REV") > 1);
        kind ??= options.Has("BYLEX") ? RangeKind.Lex : options.Has("BYSCORE") ? RangeKind.Score : RangeKind.Rank;
        isReverse |= options.Has("REV");
        var withScores = options.Has("WITHSCORES");
        var limitIndex = options.ArgumentIndex("LIMIT");
        var offset = limitIndex > 0 ? request.GetInteger(limitIndex) : 0;
        var count = limitIndex > 0 ? request.GetInteger(limitIndex + 1) : -1;
        CommandException.ThrowIf(
            count != -1 && kind == RangeKind.Rank,
            "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
        CommandException.ThrowIf(
            withScores && kind == RangeKind.Lex,
            "ERR syntax error, WITHSCORES not supported in combination with BYLEX");

        if (kind == RangeKind.Rank)
        {
            var indexes = request.GetRange(boundsIndex);
            return new RangeRequest(indexes, bounds: default, isReverse, offset: 0, limit: 0, withScores);
        }

        // A reverse range lists its maximum first.
        var min = request[isReverse ? boundsIndex + 1 : boundsIndex].Span;
        var max = request[isReverse ? boundsIndex : boundsIndex + 1].Span;
        var range = kind == RangeKind.Score
            ? new KeyRange(ParseScoreBound(min, isUpper: false), ParseScoreBound(max, isUpper: true))
            : new KeyRange(ParseLexBound(min, isUpper: false), ParseLexBound(max, isUpper: true));
        return new RangeRequest(ranks: null, range, isReverse, offset, count < 0 ? long.MaxValue : count, withScores);
    }

    /// <summary>Lazily enumerates the members of a set that are in the range. A null set is empty.</summary>
    public MemberCursor Select(RedisSortedSet? set)
    {
        if (set is null || offset < 0)
        {
            return default;
        }

        if (ranks is not { } indexes)
        {
            return set.Scan(bounds, isReverse, offset, limit);
        }

        var (first, last) = indexes.Resolve(set.Count);
        return first <= last ? set.ScanByRank(first, last - first + 1, isReverse) : default;
    }

    // An exclusive lower bound and an inclusive upper bound both lie just after the members that they name.
    private static byte[] ParseScoreBound(ReadOnlySpan<byte> text, bool isUpper)
    {
        var isExclusive = text is [(byte)'(', ..];
        return Score.TryParse(isExclusive ? text[1..] : text, out var score)
            ? RedisSortedSet.ScoreBound(score, isAfter: isExclusive != isUpper)
            : throw new CommandException("ERR min or max is not a float");
    }

    private static byte[] ParseLexBound(ReadOnlySpan<byte> text, bool isUpper) => text switch
    {
        [(byte)'[', .. var member] => RedisSortedSet.LexBound(member, isAfter: isUpper),
        [(byte)'(', .. var member] => RedisSortedSet.LexBound(member, isAfter: !isUpper),
        [(byte)'-'] => RedisSortedSet.InfiniteLexBound(isAfter: false),
        [(byte)'+'] => RedisSortedSet.InfiniteLexBound(isAfter: true),
        _ => throw new CommandException("ERR min or max not valid string range item"),
    };
}
