namespace KvStore.Storage;

/// <content>What stands beside an entry in memory.</content>
internal sealed partial class Entry
{
    private RowBlock? _block;

    /// <summary>On the node where it was written, the client that did so, if it wants to be told of others' changes alone.</summary>
    public object? Writer { get; set; }

    /// <summary>The rows that it writes, if they are many; else null, and they are its parts.</summary>
    public RowBlock? Block => _block ??= Rows.IsEmpty ? null : new RowBlock(Rows.Memory, Index);

    /// <summary>What it writes, each another row: itself, its parts, or nothing when it is a CONFIG. Of many rows it makes objects.</summary>
    public IEnumerable<Entry> Writes => IsConfig ? [] : Block is { } block ? block.Rows.Select(WriteOf) : Parts.Count > 0 ? Parts : [this];

    /// <summary>What it writes into a row, in one of many; null when it does not.</summary>
    public Entry? Find(ReadOnlySpan<byte> key) => Block!.Find(key, out var isThere) is var at && isThere ? WriteOf(Block[at]) : null;

    private Entry WriteOf(StateRow row) => new()
    {
        Index = Index,
        Term = Term,
        Key = UnsafeByteOperations.UnsafeWrap(row.Key),
        Value = UnsafeByteOperations.UnsafeWrap(row.Value),
        IsDelete = row.IsDeleted,
        IsEnd = row.HasEnded,
        ExpiresAtMs = row.IsDeleted ? 0 : row.ExpiresAtMs,
        Kind = row.Kind,
    };
}
