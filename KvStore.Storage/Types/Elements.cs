using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>What a list, a set or a sorted set consists of, whatever its rows look like.</summary>
internal static class Elements
{
    /// <summary>The values of a list, or the members of a set, in their order; none when the key holds nothing.</summary>
    /// <param name="isReverse">Whether they begin with the last one.</param>
    /// <exception cref="WrongKindException">The key holds something else.</exception>
    public static IEnumerable<ReadOnlyMemory<byte>> Of(Transaction keys, ReadOnlyMemory<byte> key, bool isReverse = false) =>
        keys.Read(key.Span) switch
        {
            { Value: null } => [],
            { Kind: ValueKind.List } => AllOf(ListValue.Find(keys, key)!, isReverse),
            { Kind: ValueKind.Set } => AllOf(MemberSet.Find(keys, key)!, isReverse),
            { Kind: ValueKind.SortedSet } => SortedSet.Find(keys, key)!.Find(SortedSet.All, isReverse).Select(member => member.Member),
            _ => throw new WrongKindException(),
        };

    private static IEnumerable<ReadOnlyMemory<byte>> AllOf(MemberSet set, bool isReverse)
    {
        var members = set.Members().Select(member => member.Member);
        return isReverse ? members.Reverse() : members;
    }

    private static IEnumerable<ReadOnlyMemory<byte>> AllOf(ListValue list, bool isReverse) =>
        list.Range(isReverse ? list.Count - 1 : 0, list.Count, isReverse);
}
