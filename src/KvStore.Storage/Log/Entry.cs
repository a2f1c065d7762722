namespace KvStore.Storage;

// The serialized fields are generated from log.proto.
public sealed partial class Entry
{
    private RowBlock? _block;
    private ByteString? _blocklessKey; // The Key for which there has turned out to be no block.

    /// <summary>
    /// Identifies the write to its client, if that client has <c>CLIENT TRACKING</c> on. Set only on the node that
    /// proposed the entry.
    /// </summary>
    public object? Writer { get; set; }

    /// <summary>Whether a transaction on this node has created the entry.</summary>
    internal bool IsLocal { get; set; }

    /// <summary>
    /// The prefixes of the collections that the entry creates and writes, in key order. Set only if it
    /// <see cref="IsLocal"/>. The node can then cache them from the start, and never has to load or count them.
    /// </summary>
    internal byte[][]? NewCollections { get; set; }

    /// <summary>The entry's rows in key order, or null if it writes nothing or only one top-level key.</summary>
    internal RowBlock? Block =>
        _block ?? (ReferenceEquals(_blocklessKey, Key) && PackedRows.IsEmpty ? null : _block = CreateBlock());

    /// <summary>The number of rows that the entry writes or deletes.</summary>
    public int RowCount => Block?.Count ?? (HasInlineMutation ? 1 : 0);

    /// <summary>The number of those rows that are top-level keys.</summary>
    public int KeyCount => Block?.KeyCount ?? (HasInlineMutation ? 1 : 0);

    /// <summary>The approximate size of the entry's keys, values, events and receipt.</summary>
    public int DataBytes => Key.Length + Value.Length + PackedRows.Length + Events.Length + Receipt.Length;

    /// <summary>Whether the entry can change keys that it does not name, by flushing or swapping databases.</summary>
    public bool AffectsUnlistedKeys =>
        (DeletesAll && SlotChange == SlotChange.None) || FindCatalog() is { HasNewAssignments: true };

    /// <summary>Whether the entry stands for a client's write, unlike a configuration or a piece of a write.</summary>
    public bool IsWrite => !IsConfig && Fragment is null or { Type: Fragment.Types.Kind.Last };

    /// <summary>Whether a development build has written the entry, in a layout that is no longer read.</summary>
    internal bool HasOldLayout => OldMutations.Count > 0 || (Replaced.IsEmpty && KeyCount > 0);

    private bool HasInlineMutation => Fragment is null && !IsConfig && !DeletesAll && PackedRows.IsEmpty;

    /// <summary>Creates an entry whose only mutation writes a row or a tombstone, without a log position.</summary>
    internal static Entry FromRow(StateRow row) => new()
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

        var catalog = FindCatalog();
        return [.. Enumerable.Range(0, DatabaseCatalog.DatabaseCount).Where(IsReplaced)];

        bool IsReplaced(int database) => (DeletesAll && (!HasFlushedDatabase || FlushedDatabase == database))
            || catalog?.GetAssignedIndex(database) == Index;
    }

    /// <summary>Returns one of the entry's rows. They are in key order, so the top-level keys come first.</summary>
    public StateRow GetRow(int position) =>
        Block is { } block ? block[position] with { Index = Index } : GetInlineRow();

    /// <summary>Returns one of the top-level keys, in the order of their first writes if that is known.</summary>
    public ReadOnlyMemory<byte> GetWrittenKey(int number) => GetRow(GetPosition(number)).Key;

    /// <summary>Returns all of the entry's rows, starting with <see cref="GetKeyRows"/>.</summary>
    internal IEnumerable<StateRow> GetRows() => Enumerable.Range(0, RowCount).Select(i => GetRow(GetPosition(i)));

    /// <summary>
    /// Returns the rows of top-level keys, in the order of <see cref="GetWrittenKey"/>. These include every modified
    /// collection, because a change to an element always rewrites the collection's metadata.
    /// </summary>
    public IEnumerable<StateRow> GetKeyRows() => GetRows().Take(KeyCount);

    /// <summary>Returns the rows, with each chunked string that the entry holds in full as a plain string.</summary>
    internal IEnumerable<StateRow> GetRowsWithWholeStrings()
    {
        var strings = AssembleStrings();
        return GetRows()
            .Where(row => !IsElement(row) || !strings.ContainsKey(GetCollectionId(row)))
            .Select(row => WithWholeString(row, strings));
    }

    /// <summary>
    /// Returns the rows of top-level keys, with each chunked string that the entry holds in full as a plain string. The
    /// strings are assembled once, and the rest is read in place by each enumeration, on any thread.
    /// </summary>
    /// <remarks>A key that the transaction has created and deleted again has not changed, and is left out.</remarks>
    public IEnumerable<StateRow> GetKeyRowsWithWholeStrings()
    {
        var strings = AssembleStrings();
        return GetChangedKeyRows().Select(row => WithWholeString(row, strings));

        IEnumerable<StateRow> GetChangedKeyRows()
        {
            var offset = 0;
            for (var position = 0; position < KeyCount; position++)
            {
                var row = GetRow(position);
                var replaced = Replaced.IsEmpty ? default(KeySummary?) : KeySummary.Decode(Replaced.Span[offset..]);
                offset += replaced?.EncodedBytes ?? 0;
                if (!row.IsDeleted || replaced is not { Exists: false })
                {
                    yield return row;
                }
            }
        }
    }

    /// <summary>Returns whether the entry writes rows of a search index, which would be its last.</summary>
    internal bool WritesIndexRows() =>
        Block is { Count: > 0 } block && ElementRow.IsIndexKey(block.GetKey(block.Count - 1));

    /// <summary>Returns the catalog that the entry writes, or null if it leaves the catalog alone.</summary>
    internal DatabaseCatalog? FindCatalog()
    {
        // The reserved collections precede all others.
        if (Block is not { } block || KeyCount == RowCount || !ElementRow.IsReservedKey(block.GetKey(KeyCount)))
        {
            return null;
        }

        var position = block.LowerBound(DatabaseCatalog.RowKey);
        var isFound = position < RowCount && block.GetKey(position).SequenceEqual(DatabaseCatalog.RowKey);
        return isFound ? DatabaseCatalog.Decode(GetRow(position), Term) : null;
    }

    /// <summary>Returns whether the entry writes or deletes an element row of a collection.</summary>
    internal bool WritesElementsOf(ByteString id)
    {
        if (Block is not { } block || KeyCount == RowCount)
        {
            return false;
        }

        var prefix = ElementRow.CreateKey(id.Span, element: default);
        var position = block.LowerBound(prefix);
        return position < RowCount && block.GetKey(position).StartsWith(prefix);
    }

    /// <summary>Sets the term and the index.</summary>
    public void SetPosition(long term, long index) => (Term, Index) = (term, index);

    /// <summary>Gives the entry a form that can be logged in fragments, which need at least a byte of data.</summary>
    public void PrepareForFragments()
    {
        if (HasInlineMutation)
        {
            PackedRows = RowBlock.Pack([GetInlineRow()]);
            Key = ByteString.Empty;
            Value = ByteString.Empty;
            IsDelete = false;
            IsExpiration = false;
            ExpiresAtMs = 0;
            Type = default;
        }
        else if (PackedRows.IsEmpty && Events.IsEmpty)
        {
            Events = new KeyspaceEventList { Flags = 1 }.ToByteString(); // It deletes all keys, and has no rows.
        }
    }

    private RowBlock? CreateBlock()
    {
        if (!PackedRows.IsEmpty)
        {
            return new RowBlock(PackedRows.Memory);
        }

        if (ElementRow.IsElementKey(Key.Span))
        {
            return new RowBlock(RowBlock.Pack([GetInlineRow()]).Memory);
        }

        _blocklessKey = Key;
        return null;
    }

    private StateRow GetInlineRow() => IsDelete || IsExpiration
        ? StateRow.Deletion(Key.Memory, IsExpiration) with { Index = Index }
        : new StateRow(Key.Memory, Index, Value.Memory, ExpiresAtMs, Type);

    private static bool IsElement(StateRow row) => ElementRow.IsElementKey(row.Key.Span);

    private static ByteString GetCollectionId(StateRow element) => ElementRow.GetCollectionId(element.Key);

    private static StateRow WithWholeString(StateRow row, Dictionary<ByteString, ReadOnlyMemory<byte>> strings) =>
        row.Type.IsChunked
        && strings.TryGetValue(CollectionMetadata.Parser.ParseFrom(row.Value.Span).Id, out var value)
            ? row.WithWholeString(value)
            : row;

    // Returns the value of each chunked string that the entry holds in full, by its collection ID.
    private Dictionary<ByteString, ReadOnlyMemory<byte>> AssembleStrings()
    {
        var strings = new Dictionary<ByteString, ReadOnlyMemory<byte>>();
        ILookup<ByteString, StateRow>? elementsById = null;
        foreach (var row in GetKeyRows().Where(static row => row.Type.IsChunked))
        {
            elementsById ??= GetRows().Where(IsElement).ToLookup(GetCollectionId);

            // Only the entry that creates a string writes extents, so such an entry has all of the string's rows.
            var metadata = CollectionMetadata.Parser.ParseFrom(row.Value.Span);
            var elements = elementsById[metadata.Id];
            if (elements.Any(static element => ElementRow.GetElement(element.Key).Span[0] == ChunkRow.ExtentKind))
            {
                strings[metadata.Id] = ChunkRow.Assemble(metadata, elements);
            }
        }

        return strings;
    }

    private int GetPosition(int number) => number < KeyOrder.Length ? KeyOrder[number] : number;
}
