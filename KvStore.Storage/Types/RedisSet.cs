using KvStore.Storage.Transactions;
using KvStore.Storage.Trees;

namespace KvStore.Storage.Types;

/// <summary>
/// A Redis set in a transaction. The members occupy the slots 0 to <see cref="Count"/> - 1 without gaps, and each has
/// two rows: member to slot, and slot to member. A uniformly random member can therefore be found with one read, also
/// in a set that is not in memory.
/// </summary>
internal sealed class RedisSet(StoredCollection collection) : IScoredSet
{
    private const byte MemberTag = 0;
    private const byte SlotTag = 1;

    private static readonly KeyRange MemberRows = KeyRange.WithPrefix(new[] { MemberTag });

    /// <summary>The prefix of the element rows that are keyed by a member.</summary>
    public static ReadOnlyMemory<byte> MemberPrefix => MemberRows.Start;

    /// <summary>The underlying rows and metadata.</summary>
    public StoredCollection Collection { get; } = collection;

    public long Count => Collection.Count;

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisSet? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, DataType.Set) is { } collection ? new RedisSet(collection) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisSet FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(StoredCollection.FindOrCreate(txn, key, DataType.Set));

    /// <summary>Extracts the member from a row of <see cref="Scan"/>.</summary>
    public static ReadOnlyMemory<byte> GetMember(Row row) => row.Key[1..];

    public bool Contains(ReadOnlySpan<byte> member) => Collection.Get(GetMemberElement(member)) is not null;

    public double? GetScore(ReadOnlySpan<byte> member) => Contains(member) ? 1 : null;

    public IEnumerable<ScoredMember> Members() => Scan().Select(row => new ScoredMember(GetMember(row), 1));

    /// <summary>Lazily enumerates the member rows in byte order. See <see cref="GetMember"/>.</summary>
    /// <inheritdoc cref="OrderedRows.Scan"/>
    public RowCursor Scan(long skip = 0, long limit = long.MaxValue, bool isReverse = false) =>
        Collection.ScanByRank(MemberRows, skip, limit, isReverse);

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
        var slotElement = GetSlotElement(Count);
        Collection.Metadata.Count++;
        AssignSlot(member, slotElement);
    }

    /// <summary>Removes a member.</summary>
    /// <returns>False if the set does not contain it.</returns>
    public bool Remove(ReadOnlySpan<byte> member)
    {
        var memberElement = GetMemberElement(member);
        if (Collection.Get(memberElement) is not { } freedSlotElement)
        {
            return false;
        }

        // The member in the last slot moves into the freed one, so that no gap remains.
        Collection.Metadata.Count--;
        var lastSlotElement = GetSlotElement(Count);
        if (!freedSlotElement.Span.SequenceEqual(lastSlotElement))
        {
            AssignSlot(Collection.Get(lastSlotElement) ?? default, freedSlotElement);
        }

        Collection.RemoveRow(lastSlotElement);
        Collection.RemoveRow(memberElement);
        return true;
    }

    private static byte[] GetMemberElement(ReadOnlySpan<byte> member) => [MemberTag, .. member];

    private static byte[] GetSlotElement(long slot)
    {
        var element = new byte[1 + sizeof(long)];
        element[0] = SlotTag;
        BinaryPrimitives.WriteInt64BigEndian(element.AsSpan(1), slot);
        return element;
    }

    private void AssignSlot(ReadOnlyMemory<byte> member, ReadOnlyMemory<byte> slotElement)
    {
        Collection.PutRow(GetMemberElement(member.Span), slotElement);
        Collection.PutRow(slotElement, member);
    }
}
