namespace KvStore.Storage;

/// <summary>The type of a <see cref="RedisSet"/>.</summary>
public sealed class SetKind : ValueKind
{
    /// <inheritdoc/>
    public override string Name => "set";

    /// <inheritdoc/>
    public override string ReadCommand => "smembers";

    internal override KeyspaceEventFlags EventClass => KeyspaceEventFlags.Set;

    /// <inheritdoc/>
    public override string GetEncoding(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row)
    {
        var set = new RedisSet(StoredCollection.Open(txn, key, row));
        return set.FitsIntset() ? "intset" : set.FitsListpack() ? "listpack" : "hashtable";
    }

    internal override long MeasureElement(in Row row) => 2L * RedisSet.GetMember(row).Length;
}
