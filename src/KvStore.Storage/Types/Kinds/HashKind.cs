namespace KvStore.Storage;

/// <summary>The type of a <see cref="RedisHash"/>.</summary>
public sealed class HashKind : ValueKind
{
    /// <inheritdoc/>
    public override string Name => "hash";

    /// <inheritdoc/>
    public override string ReadCommand => "hgetall";

    internal override KeyspaceEventFlags EventClass => KeyspaceEventFlags.Hash;

    /// <inheritdoc/>
    public override long GetLength(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row) =>
        new RedisHash(StoredCollection.Open(txn, key, row)).Count;

    /// <inheritdoc/>
    public override string GetEncoding(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row) =>
        new RedisHash(StoredCollection.Open(txn, key, row)).FitsListpack() ? "listpack" : "hashtable";

    internal override long MeasureElement(in Row row) => (long)row.Key.Length + row.Value.Length;

    private protected override long MeasureExpired(StoredCollection collection) =>
        new RedisHash(collection).MeasureExpiredFields();
}
