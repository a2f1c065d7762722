namespace KvStore.Storage;

/// <content>What stands beside an entry in memory.</content>
internal sealed partial class Entry
{
    private RowBlock? _block;

    /// <summary>
    /// On the node where it was written, the client that did so, if it wants to be told of others' changes alone.
    /// </summary>
    public object? Writer { get; set; }

    /// <summary>The rows that it writes, if they are many; else null, and they are its parts.</summary>
    public RowBlock? Block => _block ??= PackedRows.IsEmpty ? null : new RowBlock(PackedRows.Memory, Index);

    /// <summary>
    /// What it writes, each another row: itself, its parts, or nothing when it is a CONFIG. Of many rows it makes
    /// objects.
    /// </summary>
    public IEnumerable<Entry> Writes =>
        IsConfig ? [] : Block is { } block ? block.Rows.Select(ToWrite) : Mutations.Count > 0 ? Mutations : [this];

    /// <summary>What it writes into a row, in one of many; null when it does not.</summary>
    public Entry? FindWrite(ReadOnlySpan<byte> key) =>
        Block!.LowerBound(key, out var isThere) is var at && isThere ? ToWrite(Block[at]) : null;

    private Entry ToWrite(StateRow row) => new()
    {
        Index = Index,
        Term = Term,
        Key = UnsafeByteOperations.UnsafeWrap(row.Key),
        Value = UnsafeByteOperations.UnsafeWrap(row.Value),
        IsDelete = row.IsDeleted,
        IsExpiration = row.IsExpiration,
        ExpiresAtMs = row.IsDeleted ? 0 : row.ExpiresAtMs,
        Type = row.Type,
    };
}
