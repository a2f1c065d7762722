using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// A Redis sorted set in a transaction. Each member has two element rows. The member row is keyed by the member and
/// holds its score. The score row is empty and keyed by the score and the member, so these rows sort by score.
/// </summary>
internal sealed class RedisSortedSet : IScoredSet
{
    private const byte MemberTag = 0;
    private const byte ScoreTag = 1;

    // The metadata stores a lower and an upper bound of the live score rows, so that scans can skip tombstones. The
    // bounds are truncated to this length, because the metadata is rewritten on every change.
    private const int MaxBoundBytes = 64;

    private bool _isLowerBoundStale;
    private bool _isUpperBoundStale;

    public RedisSortedSet(StoredCollection collection)
    {
        Collection = collection;
        collection.BeforeFlush = TightenBounds;
    }

    /// <inheritdoc cref="RedisSet.MemberPrefix"/>
    public static ReadOnlyMemory<byte> MemberPrefix { get; } = new[] { MemberTag };

    /// <summary>The range of all members, ordered by score and then by their bytes.</summary>
    public static MemberRange All { get; } = new([ScoreTag], [ScoreTag + 1]);

    /// <summary>The underlying rows and metadata.</summary>
    public StoredCollection Collection { get; }

    public long Count => Collection.Count;

    private CollectionMetadata Metadata => Collection.Metadata;

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisSortedSet? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, DataType.SortedSet) is { } collection ? new RedisSortedSet(collection) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisSortedSet FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(StoredCollection.FindOrCreate(txn, key, DataType.SortedSet));

    /// <summary>Returns the range bound just before, or just after, all members with a score.</summary>
    public static byte[] ScoreBound(double score, bool isAfter)
    {
        var bound = new byte[1 + Score.Bytes];
        bound[0] = ScoreTag;
        BinaryPrimitives.WriteUInt64BigEndian(bound.AsSpan(1), Score.ToSortable(score) + (isAfter ? 1UL : 0));
        return bound;
    }

    /// <summary>Returns the lexicographic range bound just before, or just after, a member.</summary>
    public static byte[] LexBound(ReadOnlySpan<byte> member, bool isAfter) =>
        isAfter ? [MemberTag, .. member, 0] : [MemberTag, .. member];

    /// <summary>Returns the lexicographic range bound before all members (<c>-</c>) or after them (<c>+</c>).</summary>
    public static byte[] InfiniteLexBound(bool isAfter) => [isAfter ? ScoreTag : MemberTag];

    public double? GetScore(ReadOnlySpan<byte> member) =>
        Collection.Get(GetMemberElement(member)) is { } score ? Score.Read(score.Span) : null;

    public IEnumerable<ScoredMember> Members() =>
        Range(new MemberRange(InfiniteLexBound(isAfter: false), InfiniteLexBound(isAfter: true)));

    /// <summary>Lazily enumerates up to <paramref name="count"/> members in a score or lexicographic range.</summary>
    public IEnumerable<ScoredMember> Range(MemberRange range, bool isReverse = false, long count = long.MaxValue)
    {
        var (start, end) = range;
        if (start[0] == ScoreTag)
        {
            // Skip the tombstones that popping members leaves at both ends.
            if (start.AsSpan().SequenceCompareTo(Metadata.ScoreLowerBound.Span) < 0)
            {
                start = Metadata.ScoreLowerBound.ToByteArray();
            }

            if (end.AsSpan().SequenceCompareTo(Metadata.ScoreUpperBound.Span) > 0)
            {
                end = Metadata.ScoreUpperBound.ToByteArray();
            }
        }

        return Collection.Between(start, end, isReverse, count).Select(row => row.Element.Span[0] == MemberTag
            ? new ScoredMember(row.Element[1..], Score.Read(row.Value.Span))
            : new ScoredMember(row.Element[(1 + Score.Bytes)..], Score.Read(row.Element.Span[1..])));
    }

    /// <summary>
    /// Enumerates the members in an inclusive range of ranks, scanning from the nearer end of the set. Negative ranks
    /// count from the end.
    /// </summary>
    public IEnumerable<ScoredMember> RangeByRank(long first, long last, bool isReverse = false)
    {
        first = Math.Max(first < 0 ? first + Count : first, 0);
        last = Math.Min(last < 0 ? last + Count : last, Count - 1);
        if (first > last)
        {
            return [];
        }

        var countAfterLast = Count - 1 - last;
        return first <= countAfterLast
            ? Range(All, isReverse, last + 1).Skip((int)first)
            : Range(All, !isReverse, Count - first).Skip((int)countAfterLast).Reverse();
    }

    /// <summary>Returns a member's zero-based rank, or null if it is not a member. The cost is O(rank).</summary>
    public long? GetRank(ReadOnlySpan<byte> member, bool isReverse)
    {
        if (GetScore(member) is not { } score)
        {
            return null;
        }

        var element = GetScoreElement(member, score);
        return Range(isReverse ? All with { Start = [.. element, 0] } : All with { End = element }).LongCount();
    }

    /// <summary>Adds a member or changes its score.</summary>
    /// <param name="oldScore">The member's current score, or null if it is not a member.</param>
    public void Put(ReadOnlySpan<byte> member, double score, double? oldScore)
    {
        Remove(member, oldScore);
        var element = GetScoreElement(member, score);
        Collection.PutRow(GetMemberElement(member), element.AsMemory(1, Score.Bytes));
        Collection.PutRow(element, default);
        Metadata.Count++;

        if (Metadata.ScoreLowerBound.IsEmpty || element.AsSpan().SequenceCompareTo(Metadata.ScoreLowerBound.Span) < 0)
        {
            Metadata.ScoreLowerBound = ToLowerBound(element);
        }

        if (element.AsSpan().SequenceCompareTo(Metadata.ScoreUpperBound.Span) >= 0)
        {
            Metadata.ScoreUpperBound = ToUpperBound(element);
        }
    }

    /// <summary>Removes a member.</summary>
    /// <param name="score">The member's current score, or null if it is not a member.</param>
    /// <returns>False if <paramref name="score"/> is null.</returns>
    public bool Remove(ReadOnlySpan<byte> member, double? score)
    {
        if (score is not { } currentScore)
        {
            return false;
        }

        var element = GetScoreElement(member, currentScore);
        Collection.RemoveRow(GetMemberElement(member));
        Collection.RemoveRow(element);
        Metadata.Count--;
        _isLowerBoundStale |= ToLowerBound(element).Equals(Metadata.ScoreLowerBound);
        _isUpperBoundStale |= ToUpperBound(element).Equals(Metadata.ScoreUpperBound);
        return true;
    }

    private static byte[] GetMemberElement(ReadOnlySpan<byte> member) => [MemberTag, .. member];

    private static byte[] GetScoreElement(ReadOnlySpan<byte> member, double score) =>
        [.. ScoreBound(score, isAfter: false), .. member];

    // Returns a short bound that sorts at or before the score row.
    private static ByteString ToLowerBound(ReadOnlySpan<byte> element) =>
        ByteString.CopyFrom(element[..Math.Min(element.Length, MaxBoundBytes)]);

    // Returns a short bound that sorts after the score row.
    private static ByteString ToUpperBound(ReadOnlySpan<byte> element) => ByteString.CopyFrom(
        element.Length <= MaxBoundBytes ? [.. element, 0] : ElementRow.GetUpperBound(element[..MaxBoundBytes]));

    // Moves the bounds to the new lowest and highest members, once per command rather than once per removal.
    private void TightenBounds()
    {
        var limit = Math.Min(Count, 1);
        if (_isLowerBoundStale && Range(All, count: limit).ToList() is [var lowest])
        {
            Metadata.ScoreLowerBound = ToLowerBound(GetScoreElement(lowest.Member.Span, lowest.Score));
        }

        if (_isUpperBoundStale && Range(All, isReverse: true, limit).ToList() is [var highest])
        {
            Metadata.ScoreUpperBound = ToUpperBound(GetScoreElement(highest.Member.Span, highest.Score));
        }

        _isLowerBoundStale = false;
        _isUpperBoundStale = false;
    }
}
