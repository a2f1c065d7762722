using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>What a list, a set or a sorted set consists of, whatever its rows look like.</summary>
internal static class CollectionElements
{
    /// <summary>
    /// The values of a list, or the members of a set, in their order; none when the key holds nothing.
    /// </summary>
    /// <param name="isReverse">Whether they begin with the last one.</param>
    /// <exception cref="WrongTypeException">The key holds something else.</exception>
    public static IEnumerable<ReadOnlyMemory<byte>> Enumerate(
        Transaction txn, ReadOnlyMemory<byte> key, bool isReverse = false) =>
        txn.Read(key.Span) switch
        {
            { Value: null } => [],
            { Type: DataType.List } => AllOf(RedisList.Find(txn, key)!, isReverse),
            { Type: DataType.Set } => AllOf(RedisSet.Find(txn, key)!, isReverse),
            { Type: DataType.SortedSet } =>
                RedisSortedSet.Find(txn, key)!.Range(RedisSortedSet.All, isReverse).Select(member => member.Member),
            _ => throw new WrongTypeException(),
        };

    private static IEnumerable<ReadOnlyMemory<byte>> AllOf(RedisSet set, bool isReverse)
    {
        var members = set.Members().Select(member => member.Member);
        return isReverse ? members.Reverse() : members;
    }

    private static IEnumerable<ReadOnlyMemory<byte>> AllOf(RedisList list, bool isReverse) =>
        list.Range(isReverse ? list.Count - 1 : 0, list.Count, isReverse);
}
