using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>Members of a sorted set that stand side by side, by score or by name: from one border on, and before the other.</summary>
internal readonly record struct MemberRange(byte[] From, byte[] End);

/// <summary>
/// A sorted set in a transaction. Each member stands in two rows: one has its name, and holds its score; the other has both in its name, so
/// these rows are in the order of the scores.
/// </summary>
internal sealed class SortedSet : IScoredSet
{
    private const byte ByName = 0;
    private const byte ByScore = 1;
    private const int EndBytesMax = 64; // The head is written with each change, and a member may be long.

    private bool _isLowestGone;
    private bool _isHighestGone;

    public SortedSet(Collection rows) => (Rows, rows.Saving) = (rows, UpdateEnds);

    /// <inheritdoc cref="MemberSet.MemberPrefix"/>
    public static ReadOnlyMemory<byte> MemberPrefix { get; } = new[] { ByName };

    /// <summary>All members, in the order of their scores, and of their bytes where those are equal.</summary>
    public static MemberRange All { get; } = new([ByScore], [ByScore + 1]);

    /// <inheritdoc cref="MemberSet.Rows"/>
    public Collection Rows { get; }

    public long Count => Rows.Count;

    private CollectionHead Head => Rows.Head;

    /// <inheritdoc cref="Collection.Find"/>
    public static SortedSet? Find(Transaction keys, ReadOnlyMemory<byte> key) =>
        Collection.Find(keys, key, ValueKind.SortedSet) is { } rows ? new SortedSet(rows) : null;

    /// <inheritdoc cref="Collection.FindOrMake"/>
    public static SortedSet FindOrMake(Transaction keys, ReadOnlyMemory<byte> key) =>
        new(Collection.FindOrMake(keys, key, ValueKind.SortedSet));

    /// <summary>The border before all members with a score, or behind them.</summary>
    public static byte[] BorderOf(double score, bool isBehind)
    {
        var border = new byte[1 + Score.Bytes];
        border[0] = ByScore;
        BinaryPrimitives.WriteUInt64BigEndian(border.AsSpan(1), Score.OrderOf(score) + (isBehind ? 1UL : 0));
        return border;
    }

    /// <summary>The border before a member, or behind it, where they are in the order of their bytes.</summary>
    public static byte[] BorderOf(ReadOnlySpan<byte> member, bool isBehind) => isBehind ? [ByName, .. member, 0] : [ByName, .. member];

    /// <summary>The same before the first member, or behind the last one.</summary>
    public static byte[] BorderOfAll(bool isBehind) => [isBehind ? ByScore : ByName];

    public double? ScoreOf(ReadOnlySpan<byte> member) =>
        Rows.Get(BorderOf(member, isBehind: false)) is { } score ? Score.Read(score.Span) : null;

    public IEnumerable<Scored> Members() => Find(new MemberRange(BorderOfAll(isBehind: false), BorderOfAll(isBehind: true)));

    /// <summary>The members in a range, which are read as they are asked for.</summary>
    /// <param name="count">How many at most.</param>
    public IEnumerable<Scored> Find(MemberRange range, bool isReverse = false, long count = long.MaxValue)
    {
        var (from, end) = (range.From, range.End);
        if (from[0] == ByScore)
        {
            from = from.AsSpan().SequenceCompareTo(Head.From.Span) < 0 ? Head.From.ToByteArray() : from;
            end = end.AsSpan().SequenceCompareTo(Head.End.Span) > 0 ? Head.End.ToByteArray() : end;
        }

        return Rows.Between(from, end, isReverse, count).Select(row => row.Element.Span[0] == ByName
            ? new Scored(row.Element[1..], Score.Read(row.Value.Span))
            : new Scored(row.Element[(1 + Score.Bytes)..], Score.Read(row.Element.Span[1..])));
    }

    /// <summary>The members from one place to another, in the order of their scores. Places below zero count from the end.</summary>
    public IEnumerable<Scored> FindPlaces(long first, long last, bool isReverse = false)
    {
        first = Math.Max(first < 0 ? first + Count : first, 0);
        last = Math.Min(last < 0 ? last + Count : last, Count - 1);
        if (first > last)
        {
            return [];
        }

        // From the end that is nearer.
        var behind = Count - 1 - last;
        return first <= behind ? Find(All, isReverse, last + 1).Skip((int)first)
            : Find(All, !isReverse, Count - first).Skip((int)behind).Reverse();
    }

    /// <summary>How many members are before one; null when it is none.</summary>
    public long? PlaceOf(ReadOnlySpan<byte> member, bool isReverse)
    {
        if (ScoreOf(member) is not { } score)
        {
            return null;
        }

        var row = RowOf(member, score);
        return Find(isReverse ? All with { From = [.. row, 0] } : All with { End = row }).LongCount();
    }

    /// <summary>Adds a member, or gives it another score.</summary>
    /// <param name="old">The score that it has; null when it is new.</param>
    public void Put(ReadOnlySpan<byte> member, double score, double? old)
    {
        Remove(member, old);
        var row = RowOf(member, score);
        Rows.PutRow(BorderOf(member, isBehind: false), row.AsMemory(1, Score.Bytes));
        Rows.PutRow(row, default);
        Head.Count++;
        Head.From = Head.From.IsEmpty || row.AsSpan().SequenceCompareTo(Head.From.Span) < 0 ? StartOf(row) : Head.From;
        Head.End = row.AsSpan().SequenceCompareTo(Head.End.Span) >= 0 ? EndOf(row) : Head.End;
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
        Rows.RemoveRow(BorderOf(member, isBehind: false));
        Rows.RemoveRow(row);
        Head.Count--;
        _isLowestGone |= StartOf(row).Equals(Head.From);
        _isHighestGone |= EndOf(row).Equals(Head.End);
        return true;
    }

    private void UpdateEnds()
    {
        var one = Math.Min(Count, 1);
        if (_isLowestGone && Find(All, count: one).ToList() is [var lowest])
        {
            Head.From = StartOf(RowOf(lowest.Member.Span, lowest.Score));
        }

        if (_isHighestGone && Find(All, isReverse: true, one).ToList() is [var highest])
        {
            Head.End = EndOf(RowOf(highest.Member.Span, highest.Score));
        }

        (_isLowestGone, _isHighestGone) = (false, false);
    }

    private static byte[] RowOf(ReadOnlySpan<byte> member, double score) => [.. BorderOf(score, isBehind: false), .. member];

    // A name that is not behind a row, and one that is.
    private static ByteString StartOf(ReadOnlySpan<byte> row) => ByteString.CopyFrom(row[..Math.Min(row.Length, EndBytesMax)]);

    private static ByteString EndOf(ReadOnlySpan<byte> row) =>
        ByteString.CopyFrom(row.Length <= EndBytesMax ? [.. row, 0] : ElementRow.EndOf(row[..EndBytesMax]));
}
