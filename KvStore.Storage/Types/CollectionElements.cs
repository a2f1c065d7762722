using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>Reads a list, set or sorted set as a plain sequence, for commands like <c>SORT</c> that take any.</summary>
internal static class CollectionElements
{
    /// <summary>
    /// Enumerates a list by index, a set in byte order, or a sorted set by score. A missing key has no elements.
    /// </summary>
    /// <exception cref="WrongTypeException">The key holds a different type.</exception>
    public static IEnumerable<ReadOnlyMemory<byte>> Enumerate(
        Transaction txn, ReadOnlyMemory<byte> key, bool isReverse = false)
    {
        return txn.Read(key.Span) switch
        {
            { Value: null } => [],
            { Type: DataType.List } => Enumerate(RedisList.Find(txn, key)!, isReverse),
            { Type: DataType.Set } => Enumerate(RedisSet.Find(txn, key)!, isReverse),
            { Type: DataType.SortedSet } => Enumerate(RedisSortedSet.Find(txn, key)!, isReverse),
            _ => throw new WrongTypeException(),
        };
    }

    private static IEnumerable<ReadOnlyMemory<byte>> Enumerate(RedisList list, bool isReverse) =>
        list.Range(isReverse ? list.Count - 1 : 0, list.Count, isReverse);

    private static IEnumerable<ReadOnlyMemory<byte>> Enumerate(RedisSet set, bool isReverse)
    {
        var members = set.Members().Select(scored => scored.Member);
        return isReverse ? members.Reverse() : members;
    }

    private static IEnumerable<ReadOnlyMemory<byte>> Enumerate(RedisSortedSet set, bool isReverse) =>
        set.Range(RedisSortedSet.All, isReverse).Select(scored => scored.Member);
}
