namespace KvStore.Storage;

/// <content>The members of a log entry that are not serialized. The serialized fields are in log.proto.</content>
internal sealed partial class Entry
{
    private RowBlock? _block;

    /// <summary>
    /// The client that wrote the entry, if that client must not receive invalidations for its own writes
    /// (<c>CLIENT TRACKING NOLOOP</c>). Set only on the node that proposed the entry.
    /// </summary>
    public object? Writer { get; set; }

    /// <summary>A reader over <see cref="PackedRows"/>, or null if the entry's writes are not packed.</summary>
    public RowBlock? Block => _block ??= PackedRows.IsEmpty ? null : new RowBlock(PackedRows.Memory, Index);

    /// <summary>
    /// The entry's writes, each as a single-row <see cref="Entry"/>. A configuration entry has none. Enumerating packed
    /// writes allocates an object per row, so hot paths use <see cref="Block"/> instead.
    /// </summary>
    public IEnumerable<Entry> Writes
    {
        get
        {
            if (IsConfig)
            {
                return [];
            }

            if (Block is { } block)
            {
                return block.Rows.Select(ToWrite);
            }

            return Mutations.Count > 0 ? Mutations : [this];
        }
    }

    /// <summary>Returns the write to a key, or null if there is none. The entry must have packed rows.</summary>
    public Entry? FindWrite(ReadOnlySpan<byte> key)
    {
        var block = Block!;
        var position = block.LowerBound(key, out var isMatch);
        return isMatch ? ToWrite(block[position]) : null;
    }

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
