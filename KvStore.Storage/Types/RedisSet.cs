using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// A Redis set in a transaction. The members occupy the slots 0 to <see cref="Count"/> - 1 without gaps, and each has
/// two rows: member to slot, and slot to member. A uniformly random member can therefore be found with one read.
/// </summary>
internal sealed class RedisSet(StoredCollection collection) : IScoredSet
{
    private const byte MemberTag = 0;
    private const byte SlotTag = 1;
    private const int MaxSampledByLookup = 100_000; // For a larger sample, one full scan is faster.

    /// <summary>The prefix of the element rows that are keyed by a member.</summary>
    public static ReadOnlyMemory<byte> MemberPrefix { get; } = new[] { MemberTag };

    /// <summary>The underlying rows and metadata.</summary>
    public StoredCollection Collection { get; } = collection;

    public long Count => Collection.Count;

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisSet? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, DataType.Set) is { } collection ? new RedisSet(collection) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisSet FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(StoredCollection.FindOrCreate(txn, key, DataType.Set));

    public bool Contains(ReadOnlySpan<byte> member) => Collection.Get(GetMemberElement(member)) is not null;

    public double? GetScore(ReadOnlySpan<byte> member) => Contains(member) ? 1 : null;

    public IEnumerable<ScoredMember> Members() =>
        Collection.Elements(MemberPrefix).Select(row => new ScoredMember(row.Element[1..], 1));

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
        if (Collection.Get(GetMemberElement(member)) is not { } freedSlotElement)
        {
            return false;
        }

        // The member in the last slot moves into the freed one, so that no gap remains.
        Collection.Metadata.Count--;
        var lastSlotElement = GetSlotElement(Count);
        AssignSlot(Collection.Get(lastSlotElement) ?? default, freedSlotElement);
        Collection.RemoveRow(lastSlotElement);
        Collection.RemoveRow(GetMemberElement(member));
        return true;
    }

    /// <summary>Returns a uniform sample of distinct members, or all members if the set has no more.</summary>
    public IReadOnlyList<ReadOnlyMemory<byte>> GetRandomMembers(long count)
    {
        if (count >= Count || count > MaxSampledByLookup)
        {
            var members = Members().Select(scored => scored.Member).ToArray();
            if (count >= members.Length)
            {
                return members;
            }

            Random.Shared.Shuffle(members);
            return members[..(int)count];
        }

        // R. Floyd's sampling algorithm (1987).
        var slots = new HashSet<long>();
        for (var maxSlot = Count - count; maxSlot < Count; maxSlot++)
        {
            var slot = Random.Shared.NextInt64(maxSlot + 1);
            slots.Add(slots.Contains(slot) ? maxSlot : slot);
        }

        return [.. slots.Select(GetMemberAt)];
    }

    /// <summary>Returns a uniformly random member.</summary>
    public ReadOnlyMemory<byte> GetRandomMember() => GetMemberAt(Random.Shared.NextInt64(Count));

    private static byte[] GetMemberElement(ReadOnlySpan<byte> member) => [MemberTag, .. member];

    private static byte[] GetSlotElement(long slot)
    {
        var element = new byte[1 + sizeof(long)];
        element[0] = SlotTag;
        BinaryPrimitives.WriteInt64BigEndian(element.AsSpan(1), slot);
        return element;
    }

    private ReadOnlyMemory<byte> GetMemberAt(long slot) => Collection.Get(GetSlotElement(slot)) ?? default;

    private void AssignSlot(ReadOnlyMemory<byte> member, ReadOnlyMemory<byte> slotElement)
    {
        Collection.PutRow(GetMemberElement(member.Span), slotElement);
        Collection.PutRow(slotElement.Span, member);
    }
}
