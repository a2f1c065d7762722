namespace KvStore.Storage;

/// <summary>The type of a <see cref="RedisSortedSet"/>.</summary>
public sealed class SortedSetKind : ValueKind
{
    /// <inheritdoc/>
    public override string Name => "zset";

    /// <inheritdoc/>
    public override string ApiName => "sorted_set";

    /// <inheritdoc/>
    public override string ReadCommand => "zrange";

    internal override KeyspaceEventFlags EventClass => KeyspaceEventFlags.SortedSet;

    /// <inheritdoc/>
    public override string GetEncoding(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row) =>
        new RedisSortedSet(StoredCollection.Open(txn, key, row)).FitsListpack() ? "listpack" : "skiplist";

    internal override long MeasureElement(in Row row) => 2L * RedisSet.GetMember(row).Length;
}
