namespace KvStore.Storage;

/// <summary>The type of a <see cref="StoredString"/>.</summary>
public sealed class StringKind : ValueKind
{
    private const int MaxEmbeddedBytes = 44;

    /// <inheritdoc/>
    public override string Name => "string";

    /// <inheritdoc/>
    public override string ReadCommand => "get";

    internal override KeyspaceEventFlags EventClass => KeyspaceEventFlags.String;

    /// <inheritdoc/>
    public override long GetLength(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row) =>
        StoredString.Open(txn, key, row).Length;

    /// <inheritdoc/>
    public override long GetSizeBytes(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row) =>
        GetLength(txn, key, row);

    /// <inheritdoc/>
    public override string GetEncoding(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row) =>
        row.Type.IsChunked || row.Value!.Value.Length > MaxEmbeddedBytes ? "raw"
        : IntegerText.TryParse(row.Value.Value.Span, out _) ? "int"
        : "embstr";
}
