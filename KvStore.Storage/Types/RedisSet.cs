using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// A set in a transaction. Its members are numbered without gaps, and each stands in two rows, by its name and by its
/// number: so one that is picked at random is found at once, and all are equally likely.
/// </summary>
internal sealed class RedisSet(StoredCollection rows) : IScoredSet
{
    private const byte ByName = 0;
    private const byte ByNumber = 1;
    private const int PickedMax = 100_000; // From here on it is better to read all.

    /// <summary>What the names of the rows begin with that are named by a member.</summary>
    public static ReadOnlyMemory<byte> MemberPrefix { get; } = new[] { ByName };

    /// <summary>The rows that it stands in.</summary>
    public StoredCollection Collection { get; } = rows;

    public long Count => Collection.Count;

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisSet? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, DataType.Set) is { } rows ? new RedisSet(rows) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisSet FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(StoredCollection.FindOrCreate(txn, key, DataType.Set));

    public bool Contains(ReadOnlySpan<byte> member) => Collection.Get(RowOf(member)) is not null;

    public double? GetScore(ReadOnlySpan<byte> member) => Contains(member) ? 1 : null;

    public IEnumerable<ScoredMember> Members() =>
        Collection.Elements(MemberPrefix).Select(row => new ScoredMember(row.Element[1..], 1));

    /// <returns>Whether it is new.</returns>
    public bool Add(ReadOnlyMemory<byte> member)
    {
        if (Contains(member.Span))
        {
            return false;
        }

        AddNew(member);
        return true;
    }

    /// <summary>Adds one that is not there, without a look.</summary>
    public void AddNew(ReadOnlyMemory<byte> member) => Place(member, RowOf(Collection.Metadata.Count++));

    /// <returns>Whether it was there.</returns>
    public bool Remove(ReadOnlySpan<byte> member)
    {
        if (Collection.Get(RowOf(member)) is not { } place)
        {
            return false;
        }

        // The last one takes its number.
        var last = RowOf(--Collection.Metadata.Count);
        Place(Collection.Get(last) ?? default, place);
        Collection.RemoveRow(last);
        Collection.RemoveRow(RowOf(member));
        return true;
    }

    /// <summary>Some members at random, none of them twice; all if there are no more.</summary>
    public IReadOnlyList<ReadOnlyMemory<byte>> GetRandomMembers(long count)
    {
        if (count >= Count || count > PickedMax)
        {
            var all = Members().Select(member => member.Member).ToArray();
            if (count >= all.Length)
            {
                return all;
            }

            Random.Shared.Shuffle(all);
            return all[..(int)count];
        }

        // Each selection is as likely as any other (R. Floyd, 1987).
        var numbers = new HashSet<long>();
        for (var last = Count - count; last < Count; last++)
        {
            var number = Random.Shared.NextInt64(last + 1);
            numbers.Add(numbers.Contains(number) ? last : number);
        }

        return [.. numbers.Select(At)];
    }

    /// <summary>Any member, as likely as any other.</summary>
    public ReadOnlyMemory<byte> GetRandomMember() => At(Random.Shared.NextInt64(Count));

    private static byte[] RowOf(ReadOnlySpan<byte> member) => [ByName, .. member];

    private static byte[] RowOf(long number)
    {
        var row = new byte[1 + sizeof(long)];
        row[0] = ByNumber;
        BinaryPrimitives.WriteInt64BigEndian(row.AsSpan(1), number);
        return row;
    }

    private ReadOnlyMemory<byte> At(long number) => Collection.Get(RowOf(number)) ?? default;

    private void Place(ReadOnlyMemory<byte> member, ReadOnlyMemory<byte> place)
    {
        Collection.PutRow(RowOf(member.Span), place);
        Collection.PutRow(place.Span, member);
    }
}
