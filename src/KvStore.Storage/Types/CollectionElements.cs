namespace KvStore.Storage;

/// <summary>Reads a list, set or sorted set as a plain sequence, for commands like <c>SORT</c> that take any.</summary>
public static class CollectionElements
{
    /// <summary>
    /// Enumerates a list by index, a set in byte order, or a sorted set by score. A missing key has no elements.
    /// </summary>
    /// <param name="skip">The number of elements to leave out at the beginning, which costs O(log n).</param>
    /// <param name="limit">The maximum number of elements.</param>
    /// <exception cref="WrongTypeException">The key holds a different type.</exception>
    public static IEnumerable<ReadOnlyMemory<byte>> Enumerate(
        Transaction txn, ReadOnlyMemory<byte> key, bool isReverse = false, long skip = 0, long limit = long.MaxValue)
    {
        var value = txn.Use(key.Span);
        if (value.Value is null)
        {
            return [];
        }

        return value.Kind switch
        {
            ListKind => new RedisList(Open()).Scan(skip, limit, isReverse).Select(row => row.Value),
            SetKind => new RedisSet(Open()).Scan(skip, limit, isReverse),
            SortedSetKind =>
                new RedisSortedSet(Open()).ScanByRank(skip, limit, isReverse).Select(scored => scored.Member),
            _ => throw new WrongTypeException(),
        };

        StoredCollection Open() => StoredCollection.Open(txn, key, value);
    }
}
