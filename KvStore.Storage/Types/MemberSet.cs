using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// A set in a transaction. Its members are numbered without gaps, and each stands in two rows, by its name and by its number: so one that
/// is picked at random is found at once, and all are equally likely.
/// </summary>
internal sealed class MemberSet(Collection rows) : IScoredSet
{
    private const byte ByName = 0;
    private const byte ByNumber = 1;
    private const int PickedMax = 100_000; // From here on it is better to read all.

    /// <summary>What the names of the rows begin with that are named by a member.</summary>
    public static ReadOnlyMemory<byte> MemberPrefix { get; } = new[] { ByName };

    /// <summary>The rows that it stands in.</summary>
    public Collection Rows { get; } = rows;

    public long Count => Rows.Count;

    /// <inheritdoc cref="Collection.Find"/>
    public static MemberSet? Find(Transaction keys, ReadOnlyMemory<byte> key) =>
        Collection.Find(keys, key, ValueKind.Set) is { } rows ? new MemberSet(rows) : null;

    /// <inheritdoc cref="Collection.FindOrMake"/>
    public static MemberSet FindOrMake(Transaction keys, ReadOnlyMemory<byte> key) => new(Collection.FindOrMake(keys, key, ValueKind.Set));

    public bool Contains(ReadOnlySpan<byte> member) => Rows.Get(RowOf(member)) is not null;

    public double? ScoreOf(ReadOnlySpan<byte> member) => Contains(member) ? 1 : null;

    public IEnumerable<Scored> Members() => Rows.Elements(MemberPrefix).Select(row => new Scored(row.Element[1..], 1));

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
    public void AddNew(ReadOnlyMemory<byte> member) => Place(member, RowOf(Rows.Head.Count++));

    /// <returns>Whether it was there.</returns>
    public bool Remove(ReadOnlySpan<byte> member)
    {
        if (Rows.Get(RowOf(member)) is not { } place)
        {
            return false;
        }

        // The last one takes its number.
        var last = RowOf(--Rows.Head.Count);
        Place(Rows.Get(last) ?? default, place);
        Rows.RemoveRow(last);
        Rows.RemoveRow(RowOf(member));
        return true;
    }

    /// <summary>Some members at random, none of them twice; all if there are no more.</summary>
    public IReadOnlyList<ReadOnlyMemory<byte>> Pick(long count)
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
    public ReadOnlyMemory<byte> PickOne() => At(Random.Shared.NextInt64(Count));

    private static byte[] RowOf(ReadOnlySpan<byte> member) => [ByName, .. member];

    private static byte[] RowOf(long number)
    {
        var row = new byte[1 + sizeof(long)];
        row[0] = ByNumber;
        BinaryPrimitives.WriteInt64BigEndian(row.AsSpan(1), number);
        return row;
    }

    private ReadOnlyMemory<byte> At(long number) => Rows.Get(RowOf(number)) ?? default;

    private void Place(ReadOnlyMemory<byte> member, ReadOnlyMemory<byte> place)
    {
        Rows.PutRow(RowOf(member.Span), place);
        Rows.PutRow(place.Span, member);
    }
}
