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

    /// <summary>
    /// The prefixes of collections that the entry creates, or null. Set only on the node that proposed the entry, which
    /// can then cache them from the start and never has to load or count their elements.
    /// </summary>
    public HashSet<ReadOnlyMemory<byte>>? NewCollections { get; set; }

    /// <summary>The entry's writes in key order, or null if it writes nothing or only one top-level key.</summary>
    public RowBlock? Block => _block ??= CreateBlock();

    /// <summary>The number of rows that the entry writes or deletes.</summary>
    public int RowCount => Block?.Count ?? (IsSingleWrite ? 1 : 0);

    /// <summary>The number of those rows that are top-level keys.</summary>
    public int KeyCount => Block?.KeyCount ?? (IsSingleWrite ? 1 : 0);

    /// <summary>The approximate size of the entry's keys, values and events.</summary>
    public int DataBytes =>
        Mutations.Count == 0 ? Key.Length + Value.Length + PackedRows.Length + Events.Length : CalculateSize();

    /// <summary>
    /// The entry's writes, each as a single-row <see cref="Entry"/>. Enumerating packed writes allocates an object per
    /// row, so hot paths use <see cref="GetRow"/> instead.
    /// </summary>
    public IEnumerable<Entry> Writes
    {
        get
        {
            if (!PackedRows.IsEmpty)
            {
                return Block!.Rows.Select(ToWrite);
            }

            return IsSingleWrite ? [this] : Mutations;
        }
    }

    /// <summary>The position of the row of the <see cref="DatabaseCatalog"/>, or null if it is not written.</summary>
    public int? CatalogPosition
    {
        get
        {
            // The reserved collections precede all others.
            if (Block is not { } block || KeyCount == RowCount || !ElementRow.IsReservedKey(block.GetKey(KeyCount)))
            {
                return null;
            }

            var position = block.LowerBound(DatabaseCatalog.RowKey);
            var isFound = position < RowCount && block.GetKey(position).SequenceEqual(DatabaseCatalog.RowKey);
            return isFound ? position : null;
        }
    }

    /// <summary>Whether the entry can change keys that it does not name, by flushing or swapping databases.</summary>
    public bool AffectsUnlistedKeys => DeletesAll || DatabaseCatalog.FindIn(this) is { HasNewAssignments: true };

    /// <summary>Whether the entry stands for a client's write, unlike a configuration or a piece of a write.</summary>
    public bool IsWrite => !IsConfig && Fragment is null or { Type: Fragment.Types.Kind.Last };

    private bool IsSingleWrite =>
        Fragment is null && !IsConfig && !DeletesAll && Mutations.Count == 0 && PackedRows.IsEmpty;

    /// <summary>Creates the single-row entry that writes a row, without a log position.</summary>
    public static Entry FromRow(StateRow row) => new()
    {
        Key = UnsafeByteOperations.UnsafeWrap(row.Key),
        Value = UnsafeByteOperations.UnsafeWrap(row.Value),
        IsDelete = row.IsDeleted,
        IsExpiration = row.IsExpiration,
        ExpiresAtMs = row.IsDeleted ? 0 : row.ExpiresAtMs,
        Type = row.Type,
    };

    /// <summary>Returns the databases that the entry flushes or swaps, whose changed keys it does not name.</summary>
    public int[] GetReplacedDatabases()
    {
        if (!AffectsUnlistedKeys)
        {
            return [];
        }

        var catalog = DatabaseCatalog.FindIn(this);
        return [.. Enumerable.Range(0, DatabaseCatalog.DatabaseCount).Where(IsReplaced)];

        bool IsReplaced(int database) => (DeletesAll && (!HasFlushedDatabase || FlushedDatabase == database))
            || catalog?.GetAssignedIndex(database) == Index;
    }

    /// <summary>Returns one of the entry's rows. They are in key order, so the top-level keys come first.</summary>
    public StateRow GetRow(int position) =>
        Block is { } block ? block[position] with { Index = Index } : StateRow.FromWrite(this);

    /// <summary>Sets the index and the term of the entry and of its mutations.</summary>
    public void SetPosition(long term, long index)
    {
        Index = index;
        Term = term;
        for (var i = 0; i < Mutations.Count; i++)
        {
            Mutations[i].SetPosition(term, index);
        }
    }

    private RowBlock? CreateBlock()
    {
        if (!PackedRows.IsEmpty)
        {
            return new RowBlock(PackedRows.Memory);
        }

        return Mutations.Count > 0 || ElementRow.IsElementKey(Key.Span)
            ? new RowBlock(RowBlock.Pack(Writes).Memory)
            : null;
    }

    private Entry ToWrite(StateRow row)
    {
        var write = FromRow(row);
        write.SetPosition(Term, Index);
        return write;
    }
}
