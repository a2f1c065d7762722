namespace KvStore.Storage;

/// <summary>The type of a <see cref="RedisJson"/>.</summary>
public sealed class JsonKind : ValueKind
{
    /// <inheritdoc/>
    public override string Name => "ReJSON-RL";

    /// <inheritdoc/>
    public override string ApiName => "json";

    /// <inheritdoc/>
    public override string ReadCommand => "json.get";

    internal override KeyspaceEventFlags EventClass => KeyspaceEventFlags.Module;

    internal override bool MayBeEmpty => true;

    /// <inheritdoc/>
    public override long GetLength(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row) =>
        StoredCollection.Open(txn, key, row).Metadata.StringBytes;

    /// <inheritdoc/>
    public override long GetSizeBytes(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row) =>
        row.Value!.Value.Length + CollectionMetadata.ReadElementBytes(row.Value.Value.Span);

    /// <inheritdoc/>
    public override string GetEncoding(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row) => "raw";
}
