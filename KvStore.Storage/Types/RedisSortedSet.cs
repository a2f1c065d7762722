using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// Members of a sorted set that stand side by side, by score or by name: from one border on, and before the other.
/// </summary>
internal readonly record struct MemberRange(byte[] Start, byte[] End);

/// <summary>
/// A sorted set in a transaction. Each member stands in two rows: one has its name, and holds its score; the other has
/// both in its name, so these rows are in the order of the scores.
/// </summary>
internal sealed class RedisSortedSet : IScoredSet
{
    private const byte ByName = 0;
    private const byte ByScore = 1;
    private const int EndBytesMax = 64; // The head is written with each change, and a member may be long.

    private bool _isLowestGone;
    private bool _isHighestGone;

    public RedisSortedSet(StoredCollection rows)
    {
        Collection = rows;
        rows.Saving = UpdateEnds;
    }

    /// <inheritdoc cref="RedisSet.MemberPrefix"/>
    public static ReadOnlyMemory<byte> MemberPrefix { get; } = new[] { ByName };

    /// <summary>All members, in the order of their scores, and of their bytes where those are equal.</summary>
    public static MemberRange All { get; } = new([ByScore], [ByScore + 1]);

    /// <inheritdoc cref="RedisSet.Collection"/>
    public StoredCollection Collection { get; }

    public long Count => Collection.Count;

    private CollectionMetadata Head => Collection.Metadata;

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisSortedSet? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, DataType.SortedSet) is { } rows ? new RedisSortedSet(rows) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisSortedSet FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(StoredCollection.FindOrCreate(txn, key, DataType.SortedSet));

    /// <summary>The border before all members with a score, or behind them.</summary>
    public static byte[] ScoreBound(double score, bool isAfter)
    {
        var border = new byte[1 + Score.Bytes];
        border[0] = ByScore;
        BinaryPrimitives.WriteUInt64BigEndian(border.AsSpan(1), Score.ToSortable(score) + (isAfter ? 1UL : 0));
        return border;
    }

    /// <summary>The border before a member, or behind it, where they are in the order of their bytes.</summary>
    public static byte[] LexBound(ReadOnlySpan<byte> member, bool isAfter) =>
        isAfter ? [ByName, .. member, 0] : [ByName, .. member];

    /// <summary>The same before the first member, or behind the last one.</summary>
    public static byte[] InfiniteLexBound(bool isAfter) => [isAfter ? ByScore : ByName];

    public double? GetScore(ReadOnlySpan<byte> member) =>
        Collection.Get(LexBound(member, isAfter: false)) is { } score ? Score.Read(score.Span) : null;

    public IEnumerable<ScoredMember> Members() =>
        Range(new MemberRange(InfiniteLexBound(isAfter: false), InfiniteLexBound(isAfter: true)));

    /// <summary>The members in a range, which are read as they are asked for.</summary>
    /// <param name="count">How many at most.</param>
    public IEnumerable<ScoredMember> Range(MemberRange range, bool isReverse = false, long count = long.MaxValue)
    {
        var from = range.Start;
        var end = range.End;
        if (from[0] == ByScore)
        {
            from = from.AsSpan().SequenceCompareTo(Head.ScoreLowerBound.Span) < 0
                ? Head.ScoreLowerBound.ToByteArray()
                : from;
            end = end.AsSpan().SequenceCompareTo(Head.ScoreUpperBound.Span) > 0
                ? Head.ScoreUpperBound.ToByteArray()
                : end;
        }

        return Collection.Between(from, end, isReverse, count).Select(row => row.Element.Span[0] == ByName
            ? new ScoredMember(row.Element[1..], Score.Read(row.Value.Span))
            : new ScoredMember(row.Element[(1 + Score.Bytes)..], Score.Read(row.Element.Span[1..])));
    }

    /// <summary>
    /// The members from one place to another, in the order of their scores. Places below zero count from the end.
    /// </summary>
    public IEnumerable<ScoredMember> RangeByRank(long first, long last, bool isReverse = false)
    {
        first = Math.Max(first < 0 ? first + Count : first, 0);
        last = Math.Min(last < 0 ? last + Count : last, Count - 1);
        if (first > last)
        {
            return [];
        }

        // From the end that is nearer.
        var behind = Count - 1 - last;
        return first <= behind ? Range(All, isReverse, last + 1).Skip((int)first)
            : Range(All, !isReverse, Count - first).Skip((int)behind).Reverse();
    }

    /// <summary>How many members are before one; null when it is none.</summary>
    public long? GetRank(ReadOnlySpan<byte> member, bool isReverse)
    {
        if (GetScore(member) is not { } score)
        {
            return null;
        }

        var row = RowOf(member, score);
        return Range(isReverse ? All with { Start = [.. row, 0] } : All with { End = row }).LongCount();
    }

    /// <summary>Adds a member, or gives it another score.</summary>
    /// <param name="oldScore">The score that it has; null when it is new.</param>
    public void Put(ReadOnlySpan<byte> member, double score, double? oldScore)
    {
        Remove(member, oldScore);
        var row = RowOf(member, score);
        Collection.PutRow(LexBound(member, isAfter: false), row.AsMemory(1, Score.Bytes));
        Collection.PutRow(row, default);
        Head.Count++;
        Head.ScoreLowerBound = Head.ScoreLowerBound.IsEmpty
            || row.AsSpan().SequenceCompareTo(Head.ScoreLowerBound.Span) < 0 ? StartOf(row) : Head.ScoreLowerBound;
        Head.ScoreUpperBound = row.AsSpan().SequenceCompareTo(Head.ScoreUpperBound.Span) >= 0
            ? EndOf(row)
            : Head.ScoreUpperBound;
    }

    /// <summary>Takes out a member.</summary>
    /// <param name="score">The one that it has; null when it is no member.</param>
    /// <returns>Whether it was there.</returns>
    public bool Remove(ReadOnlySpan<byte> member, double? score)
    {
        if (score is not { } known)
        {
            return false;
        }

        var row = RowOf(member, known);
        Collection.RemoveRow(LexBound(member, isAfter: false));
        Collection.RemoveRow(row);
        Head.Count--;
        _isLowestGone |= StartOf(row).Equals(Head.ScoreLowerBound);
        _isHighestGone |= EndOf(row).Equals(Head.ScoreUpperBound);
        return true;
    }

    private void UpdateEnds()
    {
        var one = Math.Min(Count, 1);
        if (_isLowestGone && Range(All, count: one).ToList() is [var lowest])
        {
            Head.ScoreLowerBound = StartOf(RowOf(lowest.Member.Span, lowest.Score));
        }

        if (_isHighestGone && Range(All, isReverse: true, one).ToList() is [var highest])
        {
            Head.ScoreUpperBound = EndOf(RowOf(highest.Member.Span, highest.Score));
        }

        _isLowestGone = false;
        _isHighestGone = false;
    }

    private static byte[] RowOf(ReadOnlySpan<byte> member, double score) =>
        [.. ScoreBound(score, isAfter: false), .. member];

    // A name that is not behind a row, and one that is.
    private static ByteString StartOf(ReadOnlySpan<byte> row) =>
        ByteString.CopyFrom(row[..Math.Min(row.Length, EndBytesMax)]);

    private static ByteString EndOf(ReadOnlySpan<byte> row) =>
        ByteString.CopyFrom(row.Length <= EndBytesMax ? [.. row, 0] : ElementRow.GetUpperBound(row[..EndBytesMax]));
}
