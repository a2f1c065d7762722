namespace KvStore.Storage;

/// <summary>
/// Collects a <see cref="Transaction"/>'s writes to keys and its keyspace events, and turns them into a log entry
/// together with the writes to elements. A mutable structure, whose default value has no writes.
/// </summary>
internal struct EntryBuilder
{
    private const int EventOverheadBytes = 16; // An upper bound on the tags and lengths of an encoded event.
    private const int FieldOverheadBytes = 5;

    private WriteSet<KeyWrite>? _keyWrites;
    private List<ByteString>? _droppedCollectionIds;
    private KeyspaceEventList? _events;
    private int? _flushedDatabase;
    private int? _replacedNamespace; // Of the first key that existed.
    private bool _needsReplacedSizes;

    /// <summary>The last write to each key, in the order in which the keys were first written.</summary>
    public readonly ReadOnlySpan<KeyWrite> Keys => _keyWrites is null ? default : _keyWrites.Items;

    /// <summary>Whether the entry deletes all keys before its own writes.</summary>
    public bool DeletesAll { get; private set; }

    /// <summary>The size of the stored keys and values that the writes delete or overwrite.</summary>
    public long ReplacedBytes { get; private set; }

    /// <inheritdoc cref="Entry.EvictedKeyCount"/>
    public int EvictedKeyCount { get; set; }

    /// <inheritdoc cref="Entry.SlotChange"/>
    public SlotChange SlotChange { get; set; }

    /// <summary>Forgets all writes.</summary>
    public void Clear() => this = new() { _keyWrites = _keyWrites?.TryClear() == true ? _keyWrites : null };

    public readonly bool TryFind(ReadOnlySpan<byte> storedKey, out KeyWrite write)
    {
        write = default;
        return _keyWrites is not null && _keyWrites.TryFind(storedKey, out write);
    }

    /// <summary>Records the first write to a key.</summary>
    /// <param name="stored">What the key holds before the transaction.</param>
    public void Add(in StateRow row, in ReadResult stored)
    {
        var size = KeySize.Of(row.Key.Length, stored);
        if (stored.Value is { } value)
        {
            var ns = StoredKey.GetNamespace(row.Key.Span);
            var rowBytes = row.Key.Length + value.Length;
            ReplacedBytes += rowBytes;
            _replacedNamespace ??= ns;
            _needsReplacedSizes |= size != rowBytes || ns != _replacedNamespace;
        }

        _keyWrites ??= new WriteSet<KeyWrite>(capacity: 1);
        _keyWrites.Set(new KeyWrite(row, KeySummary.Of(stored), size));
    }

    /// <summary>Replaces an earlier write to the same key.</summary>
    /// <returns>False if there is none.</returns>
    public readonly bool TryOverwrite(in StateRow row, ref ExecutionBudget budget)
    {
        if (!TryFind(row.Key.Span, out var earlier))
        {
            return false;
        }

        _keyWrites!.Set(earlier with { Row = row });
        budget.ReleaseWrite(earlier.Key.Length + earlier.Row.Value.Length, isKey: true);
        return true;
    }

    /// <summary>Deletes all rows of a collection by range.</summary>
    public void DropCollection(ReadOnlySpan<byte> id)
    {
        _droppedCollectionIds ??= [];
        _droppedCollectionIds.Add(ByteString.CopyFrom(id));
    }

    /// <summary>Replaces the writes so far with the deletion of all keys.</summary>
    /// <param name="flushedDatabase">The only database that had keys, if that is known.</param>
    public void DeleteAll(int? flushedDatabase)
    {
        DeletesAll = true;
        _flushedDatabase = flushedDatabase;
        _keyWrites = null;
        _droppedCollectionIds = null;
    }

    /// <summary>Records a keyspace event, and counts it toward the size of the writes.</summary>
    public void AddEvent(
        KeyspaceEventFlags flags,
        KeyspaceEvent added,
        IEnumerable<ReadOnlyMemory<byte>> fields,
        ref ExecutionBudget budget)
    {
        // Until the entry is built, an event takes about as much memory as a write.
        budget.ChargeRow(EventOverheadBytes + added.Name.Length + added.Key.Length, isKey: true);
        foreach (var field in fields)
        {
            added.Fields.Add(UnsafeByteOperations.UnsafeWrap(field));
            budget.ChargeRow(FieldOverheadBytes + field.Length, isKey: false);
        }

        _events ??= new KeyspaceEventList { Flags = (int)flags };
        _events.Events.Add(added);
    }

    /// <summary>Creates the entry, without a log position, or returns null if the writes have no effect.</summary>
    public readonly Entry? Build(in OpenCollections collections, in ExecutionBudget budget)
    {
        Entry? entry;
        if (Keys is [var only] && !collections.MayHaveWrites && !DeletesAll)
        {
            entry = Entry.FromRow(only.Row);
            entry.Replaced = only.Replaced.Encode();
            entry.ReplacedSizes = EncodeReplacedSizes(order: [0]);
        }
        else
        {
            entry = CreateMultiRowEntry(collections, budget);
        }

        entry?.IsLocal = true;
        entry?.SlotChange = SlotChange;
        entry?.ReplacedBytes = ReplacedBytes;
        entry?.EvictedKeyCount = EvictedKeyCount;
        if (_flushedDatabase is { } database)
        {
            entry!.FlushedDatabase = database;
        }

        if (_events is not null)
        {
            entry?.Events = _events.ToByteString();
        }

        if (_droppedCollectionIds is not null)
        {
            entry!.DroppedCollectionIds.AddRange(_droppedCollectionIds);
        }

        return entry;
    }

    private readonly ByteString EncodeReplaced(ReadOnlySpan<int> order)
    {
        if (Keys is [var only])
        {
            return only.Replaced.Encode();
        }

        var length = 0;
        foreach (ref readonly var write in Keys)
        {
            length += write.Replaced.EncodedBytes;
        }

        var replaced = new byte[length];
        var rest = replaced.AsSpan();
        foreach (var position in order)
        {
            rest = rest[Keys[position].Replaced.WriteTo(rest)..];
        }

        return UnsafeByteOperations.UnsafeWrap(replaced);
    }

    private readonly ByteString EncodeReplacedSizes(ReadOnlySpan<int> order)
    {
        if (!_needsReplacedSizes)
        {
            return ByteString.Empty;
        }

        var length = 0;
        foreach (ref readonly var write in Keys)
        {
            length += write.Replaced.Exists ? CodedOutputStream.ComputeInt64Size(write.ReplacedSize) : 0;
        }

        var sizes = new byte[length];
        var offset = 0;
        foreach (var position in order)
        {
            if (Keys[position].Replaced.Exists)
            {
                Varint.Write(sizes, ref offset, Keys[position].ReplacedSize);
            }
        }

        return UnsafeByteOperations.UnsafeWrap(sizes);
    }

    private readonly Entry? CreateMultiRowEntry(in OpenCollections collections, in ExecutionBudget budget)
    {
        var keys = Keys;
        var order = WriteSorter.GetOrder(
            keys, keys.Length <= WriteSorter.MaxStackCount ? stackalloc int[keys.Length] : new int[keys.Length]);
        var block = RowBlockBuilder.Create(budget.WrittenRowCount, budget.WrittenBytes);
        var writesLargeString = false;
        foreach (var position in order)
        {
            block.Add(keys[position].Row);
            writesLargeString |= keys[position].Row.Type.IsChunked;
        }

        var created = collections.PackWrites(block);
        if (block.Count == 0)
        {
            return DeletesAll ? new Entry { DeletesAll = true } : null;
        }

        var entry = new Entry
        {
            DeletesAll = DeletesAll,
            Replaced = EncodeReplaced(order),
            ReplacedSizes = EncodeReplacedSizes(order),
            CreatedElements = block.CreatedElements,

            // A large string has no ranks to keep, and caching it would cost a copy for every SET.
            NewCollections = created.Length == 0 || writesLargeString ? null : created,
        };
        entry.PackedRows = block.Build();
        if (keys.Length < RowBlock.MinLargeRows && !WriteSorter.IsAscending(keys))
        {
            Span<byte> rowNumbers = stackalloc byte[keys.Length];
            for (var i = 0; i < order.Length; i++)
            {
                rowNumbers[order[i]] = (byte)i;
            }

            entry.KeyOrder = ByteString.CopyFrom(rowNumbers);
        }

        return entry;
    }

    /// <summary>The last write to one key.</summary>
    /// <param name="Row">The write. Its index is the version of the collection that it describes, if any.</param>
    /// <param name="Replaced">What the key held before the transaction.</param>
    /// <param name="ReplacedSize">Its size then; see <see cref="KeySize"/>.</param>
    public readonly record struct KeyWrite(StateRow Row, KeySummary Replaced, long ReplacedSize) : IKeyed
    {
        public ReadOnlyMemory<byte> Key => Row.Key;
    }
}
