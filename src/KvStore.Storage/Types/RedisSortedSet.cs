namespace KvStore.Storage;

/// <summary>
/// A Redis sorted set in a transaction. Each member has two element rows. The member row is keyed by the member and
/// holds its score. The score row is empty and keyed by the score and the member, so a member's rank is the number of
/// score rows before its own.
/// </summary>
/// <remarks>
/// <para>
/// A range of members is a <see cref="KeyRange"/> whose bounds either both come from <see cref="ScoreBound"/>, or both
/// from <see cref="LexBound"/> and <see cref="InfiniteLexBound"/>.
/// </para>
/// <para>
/// The metadata bounds the score rows, so that loading a queue from disk skips the tombstones at its ends. The bounds
/// take one byte each until the lowest or the highest member is removed.
/// </para>
/// </remarks>
public sealed class RedisSortedSet(StoredCollection collection) : RedisCollection(collection), IScoredSet
{
    private const byte MemberTag = 0;
    private const byte ScoreTag = 1;
    private const int ScorePrefixBytes = 1 + Score.Bytes;

    // The bounds are truncated to this length, because the metadata is rewritten on every change.
    private const int MaxBoundBytes = 64;

    private static readonly KeyRange MemberRows = KeyRange.WithPrefix(new[] { MemberTag });
    private static readonly KeyRange ScoreRows = KeyRange.WithPrefix(new[] { ScoreTag });

    /// <inheritdoc cref="RedisSet.MemberPrefix"/>
    public static ReadOnlyMemory<byte> MemberPrefix => MemberRows.Start;

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisSortedSet? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, ValueKind.SortedSet) is { } collection ? new RedisSortedSet(collection) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisSortedSet FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(StoredCollection.FindOrCreate(txn, key, ValueKind.SortedSet));

    /// <summary>Returns whether Redis would keep these members in a listpack.</summary>
    public bool FitsListpack() => Count <= InsertionOrder.MaxSetMembers
        && ScanByRank().All(static scored => scored.Member.Length <= InsertionOrder.MaxListpackValueBytes);

    /// <summary>Returns the range bound just before, or just after, all members with a score.</summary>
    public static byte[] ScoreBound(double score, bool isAfter) =>
        GetScoreElement(Score.ToSortable(score) + (isAfter ? 1UL : 0), member: default);

    /// <summary>Returns the lexicographic range bound just before, or just after, a member.</summary>
    public static byte[] LexBound(ReadOnlySpan<byte> member, bool isAfter) =>
        isAfter ? [MemberTag, .. member, 0] : GetMemberElement(member);

    /// <summary>Returns the lexicographic range bound before all members (<c>-</c>) or after them (<c>+</c>).</summary>
    public static byte[] InfiniteLexBound(bool isAfter) => [isAfter ? ScoreTag : MemberTag];

    /// <summary>Decodes a member row or a score row.</summary>
    internal static ScoredMember Decode(in Row row)
    {
        var key = row.Key.Span;
        return key[0] == MemberTag
            ? new ScoredMember(row.Key[1..], Score.Read(row.Value.Span))
            : new ScoredMember(row.Key[ScorePrefixBytes..], Score.Read(key[1..]));
    }

    /// <inheritdoc/>
    public double? GetScore(ReadOnlySpan<byte> member) =>
        Collection.Get(GetMemberElement(member)) is { } score ? Score.Read(score.Span) : null;

    /// <inheritdoc/>
    public IEnumerable<ScoredMember> Members() => Scan(MemberRows);

    /// <summary>Returns the member with a rank, or null if there is none, in O(log n).</summary>
    public ScoredMember? GetAt(long rank) =>
        Collection.GetByRank(Narrow(ScoreRows), rank) is { } row ? Decode(row) : null;

    /// <summary>Lazily enumerates the members in a score or lexicographic range.</summary>
    /// <inheritdoc cref="OrderedRows.Scan"/>
    public MemberCursor Scan(KeyRange range, bool isReverse = false, long skip = 0, long limit = long.MaxValue)
    {
        var maxCount = Math.Clamp(Count - skip, 0, limit);
        return new MemberCursor(Collection.Rows.Scan(Narrow(range), isReverse, skip, maxCount));
    }

    /// <summary>Lazily enumerates the members by score, and those with the same score in byte order.</summary>
    /// <inheritdoc cref="OrderedRows.Scan"/>
    public MemberCursor ScanByRank(long skip = 0, long limit = long.MaxValue, bool isReverse = false) =>
        new(Collection.ScanByRank(Narrow(ScoreRows), skip, limit, isReverse));

    /// <summary>Counts the members in a score or lexicographic range, in O(log n).</summary>
    public long CountRange(KeyRange range) => Collection.Rows.Count(Narrow(range));

    /// <summary>Returns the zero-based rank of a member of the set, in O(log n).</summary>
    public long GetRank(ScoredMember member, bool isReverse)
    {
        var element = GetScoreElement(member);
        return isReverse
            ? CountRange(ScoreRows with { Start = element }) - 1
            : CountRange(ScoreRows with { End = element });
    }

    /// <summary>Adds a member or changes its score.</summary>
    /// <param name="oldScore">The member's current score, or null if it is not a member.</param>
    public void Put(ReadOnlySpan<byte> member, double score, double? oldScore)
    {
        Transaction.Budget.CheckMemberLength(member.Length);
        if (Count == 0)
        {
            Metadata.ScoreLowerBound = UnsafeByteOperations.UnsafeWrap(ScoreRows.Start);
            Metadata.ScoreUpperBound = UnsafeByteOperations.UnsafeWrap(ScoreRows.End);
        }

        if (oldScore is { } replaced)
        {
            Collection.RemoveRow(GetScoreElement(Score.ToSortable(replaced), member));
        }
        else
        {
            Metadata.Count++;
            Metadata.CountElements(1, 2 * member.Length);
        }

        var element = GetScoreElement(Score.ToSortable(score), member);
        Collection.PutRow(GetMemberElement(member), element.AsMemory(1, Score.Bytes), isNew: oldScore is null);
        Collection.PutRow(element, default, isNew: true);
        if (element.AsSpan().SequenceCompareTo(Metadata.ScoreLowerBound.Span) < 0)
        {
            Metadata.ScoreLowerBound = ToLowerBound(element);
        }

        if (element.AsSpan().SequenceCompareTo(Metadata.ScoreUpperBound.Span) >= 0)
        {
            Metadata.ScoreUpperBound = ToUpperBound(element);
        }
    }

    /// <summary>Removes distinct members of the set, which must have their current scores.</summary>
    public void Remove(List<ScoredMember> members)
    {
        if (members.Count == 0)
        {
            return;
        }

        if (members.Count == Count)
        {
            Collection.Clear();
            return;
        }

        var removesLowest = GetAt(0)?.CompareTo(members.Min()) == 0;
        var removesHighest = GetAt(Count - 1)?.CompareTo(members.Max()) == 0;
        foreach (var member in members)
        {
            Collection.RemoveRow(GetMemberElement(member.Member.Span));
            Collection.RemoveRow(GetScoreElement(member));
            Metadata.CountElements(-1, -2 * member.Member.Length);
        }

        Metadata.Count -= members.Count;
        if (removesLowest && GetAt(0) is { } lowest)
        {
            Metadata.ScoreLowerBound = ToLowerBound(GetScoreElement(lowest));
        }

        if (removesHighest && GetAt(Count - 1) is { } highest)
        {
            Metadata.ScoreUpperBound = ToUpperBound(GetScoreElement(highest));
        }
    }

    private static byte[] GetMemberElement(ReadOnlySpan<byte> member) => [MemberTag, .. member];

    private static byte[] GetScoreElement(ScoredMember member) =>
        GetScoreElement(Score.ToSortable(member.Score), member.Member.Span);

    private static byte[] GetScoreElement(ulong sortableScore, ReadOnlySpan<byte> member) =>
        BigEndian.Encode((long)sortableScore, before: [ScoreTag], after: member);

    // Returns a short bound that sorts at or before the score row.
    private static ByteString ToLowerBound(byte[] element) =>
        UnsafeByteOperations.UnsafeWrap(element.Length <= MaxBoundBytes ? element : element[..MaxBoundBytes]);

    // Returns a short bound that sorts after the score row.
    private static ByteString ToUpperBound(byte[] element) => UnsafeByteOperations.UnsafeWrap(
        element.Length <= MaxBoundBytes
            ? KeyRange.Successor(element)
            : KeyRange.WithPrefix(element.AsMemory(0, MaxBoundBytes)).End);

    // Limits a range of score rows to the bounds in the metadata.
    private KeyRange Narrow(KeyRange range)
    {
        if (range.Start.Span[0] != ScoreTag)
        {
            return range;
        }

        var lower = Metadata.ScoreLowerBound;
        var upper = Metadata.ScoreUpperBound;
        return new KeyRange(
            lower.Span.SequenceCompareTo(range.Start.Span) > 0 ? lower.Memory : range.Start,
            KeyRange.IsBefore(upper.Span, range.End) ? upper.ToByteArray() : range.End);
    }
}
