namespace KvStore.Storage;

/// <summary>The type of a <see cref="RedisList"/>.</summary>
public sealed class ListKind : ValueKind
{
    private const int MaxListpackBytes = 8 << 10; // list-max-listpack-size -2
    private const int ListpackOverheadBytes = 7;
    private const int MinListpackEntryOverheadBytes = 2;

    /// <inheritdoc/>
    public override string Name => "list";

    /// <inheritdoc/>
    public override string ReadCommand => "lrange";

    internal override KeyspaceEventFlags EventClass => KeyspaceEventFlags.List;

    /// <inheritdoc/>
    public override string GetEncoding(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row)
    {
        // This estimates the listpack's size, and stops reading as soon as the limit is exceeded.
        var list = new RedisList(StoredCollection.Open(txn, key, row));
        var bytes = ListpackOverheadBytes + (list.Count * MinListpackEntryOverheadBytes);
        var elements = list.Scan();
        while (bytes <= MaxListpackBytes && elements.MoveNext())
        {
            bytes += elements.Current.Value.Length;
        }

        return bytes <= MaxListpackBytes ? "listpack" : "quicklist";
    }
}
