namespace KvStore.Storage;

/// <summary>
/// A Redis set in a transaction. Its n members occupy the slots 0 to n - 1 without gaps, and each has two rows: member
/// to slot, and slot to member. A uniformly random member can therefore be found with one read, also in a set that is
/// not in memory.
/// </summary>
/// <remarks>
/// A member's row can also hold its <see cref="InsertionOrder"/>, after the slot. As in Redis, a set is in numeric
/// order while it has received only integers, so sequence numbers start with the first other member.
/// </remarks>
public sealed class RedisSet(StoredCollection collection) : RedisCollection(collection), IScoredSet
{
    /// <summary>The length of a slot row's name, with which the value of a member's row starts.</summary>
    internal const int SlotElementBytes = 1 + sizeof(long);

    private const byte MemberTag = 0;
    private const byte SlotTag = 1;

    private static readonly KeyRange MemberRows = KeyRange.WithPrefix(new[] { MemberTag });

    /// <summary>The prefix of the element rows that are keyed by a member.</summary>
    public static ReadOnlyMemory<byte> MemberPrefix => MemberRows.Start;

    private bool HasSequences => Metadata.LastSequence > 0;

    private bool IsInInsertionOrder => HasSequences && Count <= InsertionOrder.MaxSetMembers;

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisSet? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, ValueKind.Set) is { } collection ? new RedisSet(collection) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisSet FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(StoredCollection.FindOrCreate(txn, key, ValueKind.Set));

    /// <summary>Extracts the member from a row with the <see cref="MemberPrefix"/>.</summary>
    public static ReadOnlyMemory<byte> GetMember(Row row) => row.Key[1..];

    /// <summary>Returns whether the set has a member.</summary>
    public bool Contains(ReadOnlySpan<byte> member) => Collection.Get(GetMemberElement(member)) is not null;

    /// <inheritdoc/>
    public double? GetScore(ReadOnlySpan<byte> member) => Contains(member) ? 1 : null;

    /// <inheritdoc/>
    public IEnumerable<ScoredMember> Members() => Enumerate().Select(member => new ScoredMember(member, 1));

    /// <summary>Enumerates the members, in the order of <see cref="EnumerateRows"/>.</summary>
    public IEnumerable<ReadOnlyMemory<byte>> Enumerate() => EnumerateRows().Select(GetMember);

    /// <summary>
    /// Enumerates the rows for <see cref="GetMember"/>. A small set has Redis's order. Any other set is enumerated
    /// lazily, in byte order.
    /// </summary>
    public ElementCursor EnumerateRows()
    {
        var rows = Collection.Rows.Scan(MemberRows, limit: Count);
        if (Count > (HasSequences ? InsertionOrder.MaxSetMembers : InsertionOrder.MaxIntegerSetMembers))
        {
            return new ElementCursor(rows);
        }

        return HasSequences && InsertionOrder.Sort(rows, Collection, SlotElementBytes, withValues: true) is { } sorted
            ? new ElementCursor(sorted, skipsSequence: false)
            : new ElementCursor(ReadInOrder());
    }

    /// <summary>Lazily enumerates the members in byte order.</summary>
    /// <inheritdoc cref="OrderedRows.Scan"/>
    internal IEnumerable<ReadOnlyMemory<byte>> Scan(long skip = 0, long limit = long.MaxValue, bool isReverse = false)
    {
        foreach (var row in Collection.ScanByRank(MemberRows, skip, limit, isReverse))
        {
            yield return GetMember(row);
        }
    }

    /// <summary>Returns whether Redis would keep these members in an intset.</summary>
    public bool FitsIntset() => Count <= InsertionOrder.MaxIntegerSetMembers
        && Scan().All(static member => IntegerText.TryParse(member.Span, out _));

    /// <summary>Returns whether Redis would keep these members in a listpack, unless they fit an intset.</summary>
    public bool FitsListpack() => Count <= InsertionOrder.MaxSetMembers
        && Scan().All(static member => member.Length <= InsertionOrder.MaxListpackValueBytes);

    /// <summary>Returns the member in a slot, or null if the slot is not in use.</summary>
    public ReadOnlyMemory<byte>? GetAt(long slot) => Collection.Get(GetSlotElement(slot));

    /// <summary>Adds a member.</summary>
    /// <returns>False if the set already contains it.</returns>
    public bool Add(ReadOnlyMemory<byte> member)
    {
        if (Contains(member.Span))
        {
            return false;
        }

        AddNew(member);
        return true;
    }

    /// <summary>Adds a member that the caller knows to be absent, which saves a read.</summary>
    public void AddNew(ReadOnlyMemory<byte> member)
    {
        Transaction.Budget.CheckMemberLength(member.Length);
        var slotElement = GetSlotElement(Count);
        var hasSequence = Count < InsertionOrder.MaxSetMembers
            && (HasSequences || !IntegerText.TryParse(member.Span, out _));
        Metadata.Count++;
        Metadata.CountElements(1, 2 * member.Length);
        AssignSlot(member, slotElement, hasSequence ? ++Metadata.LastSequence : 0);
    }

    /// <summary>Removes a member.</summary>
    /// <returns>False if the set does not contain it.</returns>
    public bool Remove(ReadOnlySpan<byte> member)
    {
        var memberElement = GetMemberElement(member);
        if (Collection.Get(memberElement) is not { } memberValue)
        {
            return false;
        }

        // The member in the last slot moves into the freed one, so that no gap remains.
        Metadata.Count--;
        Metadata.CountElements(-1, -2 * member.Length);
        var lastSlotElement = GetSlotElement(Count);
        var freedSlotElement = memberValue[..Math.Min(SlotElementBytes, memberValue.Length)];
        if (!freedSlotElement.Span.SequenceEqual(lastSlotElement))
        {
            var moved = Collection.Get(lastSlotElement) ?? default;
            var movedValue = IsInInsertionOrder ? Collection.Get(GetMemberElement(moved.Span)) : null;
            AssignSlot(moved, freedSlotElement, GetSequence(movedValue ?? default));
        }

        Collection.RemoveRow(lastSlotElement);
        Collection.RemoveRow(memberElement);
        return true;
    }

    private static byte[] GetMemberElement(ReadOnlySpan<byte> member) => [MemberTag, .. member];

    private static byte[] GetSlotElement(long slot) => BigEndian.Encode(slot, before: [SlotTag]);

    private static long GetSequence(ReadOnlyMemory<byte> memberValue) =>
        memberValue.Length > SlotElementBytes ? InsertionOrder.Decode(memberValue.Span[SlotElementBytes..], out _) : 0;

    // Members without a sequence number come first: integers by value, then any others in byte order.
    private ArraySegment<Row> ReadInOrder()
    {
        var members = new Row[Count];
        var sortKeys = new (long Group, long Value)[members.Length];
        var count = 0;
        foreach (var row in Collection.Rows.Scan(MemberRows, limit: Count))
        {
            members[count] = row;
            sortKeys[count] = GetSequence(row.Value) is > 0 and var sequence ? (2, sequence)
                : IntegerText.TryParse(GetMember(row).Span, out var number) ? (0, number)
                : (1, count);
            count++;
        }

        Array.Sort(sortKeys, members, 0, count);
        return new ArraySegment<Row>(members, 0, count);
    }

    private void AssignSlot(ReadOnlyMemory<byte> member, ReadOnlyMemory<byte> slotElement, long sequence)
    {
        var value = sequence > 0 ? InsertionOrder.Encode(slotElement.Span, sequence, after: default) : slotElement;
        Collection.PutRow(GetMemberElement(member.Span), value);
        Collection.PutRow(slotElement, member);
    }
}
