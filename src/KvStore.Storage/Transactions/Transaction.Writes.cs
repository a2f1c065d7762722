using KvStore.Storage.Trees;

namespace KvStore.Storage.Transactions;

/// <content>Writes to keys, and the log entry that all writes become.</content>
public sealed partial class Transaction
{
    /// <summary>
    /// The number of rows up to which a collection is deleted row by row, because a range tombstone costs RocksDB more
    /// than a few point deletions.
    /// </summary>
    public const int MaxPointDeletes = 100;

    /// <summary>The length above which <see cref="Put"/> stores a value as a <see cref="ChunkedString"/>.</summary>
    public const int MaxInlineStringBytes = 16 << 10;


    // This limit is low because one command can delete thousands of collections.
    private const int MaxPointDeleteKeyBytes = 4 << 10;

    // Finding the rows to delete reads their values, which is not worth it beyond this size.
    private const int MaxPointDeleteValueBytes = 64 << 10;

    private WriteSet<KeyWrite>? _keyWrites;
    private List<ByteString>? _droppedCollectionIds;
    private bool _deletesAll;
    private long _replacedBytes;
    private long _elementGrowthBytes; // An upper bound, because the values of deleted elements are not read.
    private bool _hasDeletedElements;

    /// <summary>The number of writes to keys and elements, including those that later ones replaced.</summary>
    public int WriteCount { get; private set; }

    /// <summary>The result of <see cref="CreateEntry"/>: null before it is called, or if nothing was written.</summary>
    public Entry? Entry { get; private set; }

    /// <summary>Whether the writes that are made now add data, like those of <c>SET</c> but not <c>LPOP</c>.</summary>
    public bool IsAddingData { get; set; }

    /// <summary>Whether anything was written while <see cref="IsAddingData"/> was set.</summary>
    public bool HasAddedData { get; set; }

    /// <summary>
    /// Whether the quota applies to the transaction (Rule 19): it has added data, and has not deleted more than that.
    /// </summary>
    public bool GrowsData => HasAddedData && !EndsWithDeletionsOnly() && !DeletesMoreThanItAdds();

    private ReadOnlySpan<KeyWrite> KeyWrites => _keyWrites is null ? default : _keyWrites.Items;

    /// <summary>Sets a key to a string, deleting any collection that it held.</summary>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL.</param>
    public void Put(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, long expiresAtMs = 0)
    {
        DeleteElements(key.Span);
        if (value.Length > MaxInlineStringBytes)
        {
            ChunkedString.Create(this, value).Save(key, expiresAtMs);
        }
        else
        {
            PutRow(key, value, DataType.String, expiresAtMs);
        }
    }

    /// <summary>Sets a key to a string like <see cref="Put"/>, with the keyspace events of <c>SET</c>.</summary>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL. A past one deletes the key.</param>
    /// <param name="isTtlKept">Whether that expiry is the one that the key had before.</param>
    public void SetString(
        ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, long expiresAtMs = 0, bool isTtlKept = false)
    {
        if (IsPast(expiresAtMs))
        {
            Delete(key);
            return;
        }

        NotifyOverwriting(key, DataType.String);
        Put(key, value, expiresAtMs);
        Notify(KeyspaceEventFlags.String, "set", key);
        if (expiresAtMs != 0 && !isTtlKept)
        {
            Notify(KeyspaceEventFlags.Generic, "expire", key);
        }
    }

    /// <summary>Returns whether an expiry in cluster time has passed. 0 stands for no TTL and never has.</summary>
    public bool IsPast(long expiresAtMs) => expiresAtMs != 0 && expiresAtMs <= StartTimeMs;

    /// <summary>
    /// Sets a key to a value read from another key, with its type and TTL. A collection's elements now belong to
    /// <paramref name="key"/>, so the caller must remove the source with <see cref="DeleteRow"/> or pass a copy.
    /// </summary>
    public void PutExisting(ReadOnlyMemory<byte> key, in ReadResult value)
    {
        DeleteElements(key.Span);
        PutRow(key, value.Value!.Value, value.Type, value.ExpiresAtMs, value.Position.Index);
    }

    /// <summary>Changes the expiry of an existing key, and records <c>expire</c> or <c>persist</c>.</summary>
    /// <param name="value">The key's current row, from <see cref="Read(ReadOnlySpan{byte})"/>.</param>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 to remove the TTL.</param>
    public void SetExpiry(ReadOnlyMemory<byte> key, in ReadResult value, long expiresAtMs)
    {
        PutRow(key, value.Value!.Value, value.Type, expiresAtMs, value.Position.Index);
        Notify(KeyspaceEventFlags.Generic, expiresAtMs == 0 ? "persist" : "expire", key);
    }

    /// <summary>Deletes a key and, if it holds a collection, its elements. Records the event <c>del</c>.</summary>
    /// <returns>False if the key was missing or expired, in which case nothing is written.</returns>
    public bool Delete(ReadOnlyMemory<byte> key)
    {
        if (Read(key.Span).Value is null)
        {
            return false;
        }

        DeleteElements(key.Span);
        DeleteRow(key);
        Notify(KeyspaceEventFlags.Generic, "del", key);
        return true;
    }

    /// <summary>Deletes every key of every database, in constant time. Scripts, functions and users stay.</summary>
    public void DeleteAll()
    {
        _deletesAll = true;
        _flushedDatabase = null;
        _keyWrites = null;
        _droppedCollectionIds = null;
        _modifiedCollections?.Clear();
        _keyspace?.OnDeleteAll();
        WriteCount++;
        foreach (var rows in GetOpenRows().Where(rows => !rows.Id.IsReserved))
        {
            rows.Detach();
        }
    }

    /// <summary>
    /// Deletes the elements of the collection under a key, if any, even if the key has expired. The caller must then
    /// replace or delete the key's own row. If the key has expired, this records the event.
    /// </summary>
    public void DeleteElements(ReadOnlySpan<byte> key)
    {
        var current = ReadRow(key);
        if (RecordsEvents)
        {
            NotifyIfExpired(key, current);
        }

        if (current.Type == DataType.String || current.Value is not { } value)
        {
            return;
        }

        if (current.Type == DataType.ChunkedString)
        {
            ChunkedString.Open(this, current).DeleteRows();
            return;
        }

        var metadata = CollectionMetadata.Parser.ParseFrom(value.Span);
        var isLarge = metadata.Count > MaxPointDeletes;
        DeleteRows(OpenRows(metadata.Id, current.Position.Index), isLarge);
        if (!metadata.ExpiryIndexId.IsEmpty)
        {
            DeleteRows(OpenRows(metadata.ExpiryIndexId, current.Position.Index), isLarge);
        }
    }

    /// <summary>Deletes all rows under one collection ID, which must not be used again.</summary>
    /// <param name="isLarge">Whether there are known to be more than <see cref="MaxPointDeletes"/> rows.</param>
    public void DeleteRows(OrderedRows rows, bool isLarge)
    {
        if (rows.IsDetached)
        {
            rows.Detach(); // Nothing of it is stored yet.
        }
        else if (isLarge || ListForDeletion(rows) is not { } keys)
        {
            rows.Detach();
            _droppedCollectionIds ??= [];
            _droppedCollectionIds.Add(ByteString.CopyFrom(rows.Id.CollectionId));
        }
        else
        {
            keys.ForEach(rows.Delete);
        }
    }

    /// <summary>Writes a key's own row, without touching any elements.</summary>
    /// <param name="key">The key. It is not copied and must not change.</param>
    /// <param name="value">The value. It is not copied and must not change.</param>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL.</param>
    /// <param name="version">For a collection, the version with which its rows were or would be opened.</param>
    public void PutRow(
        ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, DataType type, long expiresAtMs = 0, long version = 0)
    {
        if (Records(KeyspaceEventFlags.New) && ReadRow(key.Span).Value is null)
        {
            Notify(KeyspaceEventFlags.New, "new", key);
        }

        AddWrite(new StateRow(StoredKey.Encode(Namespace, key), version, value, expiresAtMs, type));
    }

    /// <summary>Deletes a key's own row, without touching any elements.</summary>
    /// <param name="isExpiration">Whether the row is deleted because it has expired.</param>
    public void DeleteRow(ReadOnlyMemory<byte> key, bool isExpiration = false) =>
        AddWrite(StateRow.Deletion(StoredKey.Encode(Namespace, key), isExpiration));

    /// <summary>Counts a write toward the transaction's limits.</summary>
    /// <returns>False if the write must be dropped, because the transaction <see cref="IsTooLarge"/>.</returns>
    public bool TryChargeWrite(int bytes)
    {
        WriteCount++;
        HasAddedData |= IsAddingData;
        ChargeWrittenBytes(bytes);
        return !IsTooLarge;
    }

    /// <summary>Counts a write to an element toward <see cref="GrowsData"/>.</summary>
    public void CountElementWrite(int bytes, bool isDeletion)
    {
        _elementGrowthBytes += isDeletion ? -bytes : bytes;
        _hasDeletedElements |= isDeletion && !IsAddingData;
    }

    /// <summary>Declares that a write replaces an element, so that only the difference counts as growth.</summary>
    public void CountReplacedElement(in Row row) =>
        _elementGrowthBytes -= ElementRow.PrefixBytes + row.Key.Length + row.Value.Length;

    /// <summary>Declares the length of a member or a field name that is about to be written.</summary>
    public void CheckMemberLength(int length)
    {
        if (length > Limits.MaxMemberBytes)
        {
            OversizedMemberBytes = length;
        }
    }

    /// <summary>
    /// Sets <see cref="Entry"/> to a log entry with all writes, which lacks only its position. The executing thread
    /// calls this, so that the replication loop does not have to sort and pack the rows.
    /// </summary>
    /// <param name="minPackedRows">
    /// The number of rows from which an entry with several keys is packed. A packed entry is cheaper for every node,
    /// but loses the order in which the keys were written, which is the order of their change events.
    /// </param>
    /// <exception cref="InvalidDataException">The nodes could not apply the entry; it must not be logged.</exception>
    public void CreateEntry(int minPackedRows = RowBlock.MinLargeRows)
    {
        if (WriteCount == 0 || Entry is not null)
        {
            return;
        }

        var hasElementWrites = _firstCollection is { HasWrites: true } || _otherCollections is not null;
        if (KeyWrites is [var only] && !hasElementWrites && !_deletesAll && minPackedRows > 1)
        {
            Entry = Entry.FromRow(only.Row);
            Entry.Replaced = only.Replaced.Encode();
        }
        else
        {
            Entry = CreateMultiRowEntry(minPackedRows);
            Entry?.NewCollections = FindNewCollections();
        }

        Entry?.ReplacedBytes = _replacedBytes;
        if (_deletesAll && _flushedDatabase is { } database)
        {
            Entry!.FlushedDatabase = database;
        }

        if (_events is not null)
        {
            Entry?.Events = _events.ToByteString();
        }

        if (_droppedCollectionIds is not null)
        {
            Entry!.DroppedCollectionIds.AddRange(_droppedCollectionIds);
        }

        if (Entry is not null)
        {
            EntryValidator.Validate(Entry);
        }
    }

    private static ByteString EncodeReplaced(ReadOnlySpan<KeyWrite> sortedKeys)
    {
        if (sortedKeys is [var only])
        {
            return only.Replaced.Encode();
        }

        var replaced = new ArrayBufferWriter<byte>();
        foreach (ref readonly var write in sortedKeys)
        {
            replaced.Advance(write.Replaced.WriteTo(replaced.GetSpan(write.Replaced.EncodedBytes)));
        }

        return ByteString.CopyFrom(replaced.WrittenSpan);
    }

    // Elements need no check, because a change to a collection that survives always writes its key.
    private bool EndsWithDeletionsOnly()
    {
        foreach (ref readonly var write in KeyWrites)
        {
            if (!write.Row.IsDeleted)
            {
                return false;
            }
        }

        return _deletesAll || !KeyWrites.IsEmpty;
    }

    // A transaction that only overwrites does not qualify: its garbage could fill a disk before a compaction.
    private bool DeletesMoreThanItAdds()
    {
        var hasDeleted = _hasDeletedElements;
        var growthBytes = _elementGrowthBytes - _replacedBytes;
        foreach (ref readonly var write in KeyWrites)
        {
            hasDeleted |= write.Row.IsDeleted;
            growthBytes += write.Row.IsDeleted ? 0 : write.Key.Length + write.Row.Value.Length;
        }

        return hasDeleted && growthBytes < 0;
    }

    private void ChargeWrittenBytes(int bytes)
    {
        WrittenBytes += bytes;
        RequireDedicatedThreadIfLarge(WrittenBytes);
    }

    private HashSet<ReadOnlyMemory<byte>>? FindNewCollections()
    {
        if (_otherCollections is null && _firstCollection is not { IsDetached: true })
        {
            return null;
        }

        // A large string has no ranks to keep, and caching it would cost a copy for every SET.
        foreach (ref readonly var write in KeyWrites)
        {
            if (write.Row.Type == DataType.ChunkedString)
            {
                return null;
            }
        }

        return GetOpenRows()
            .Where(static rows => rows is { IsDetached: true, HasWrites: true })
            .Select(static rows => (ReadOnlyMemory<byte>)rows.Id.Prefix)
            .ToHashSet(KeyComparer.Instance);
    }

    private Entry? CreateMultiRowEntry(int minPackedRows)
    {
        var sortedKeys = _keyWrites is null ? default : _keyWrites.GetSorted();
        var block = RowBlockBuilder.Create(WriteCount, WrittenBytes);
        foreach (ref readonly var write in sortedKeys)
        {
            block.Add(write.Row);
        }

        if (_otherCollections is null)
        {
            _firstCollection?.PackWrites(block);
        }
        else
        {
            var collections = GetOpenRows().ToList();
            collections.Sort(static (a, b) => a.Id.Prefix.AsSpan().SequenceCompareTo(b.Id.Prefix));
            collections.ForEach(rows => rows.PackWrites(block));
        }

        if (block.Count == 0)
        {
            return _deletesAll ? new Entry { DeletesAll = true } : null;
        }

        var entry = new Entry { DeletesAll = _deletesAll, Replaced = EncodeReplaced(sortedKeys) };
        var packed = block.Build();
        if (block.Count >= minPackedRows || sortedKeys.Length <= 1 || WrittenBytes > Limits.LargeBytes)
        {
            entry.PackedRows = packed;
            return entry;
        }

        foreach (ref readonly var write in KeyWrites)
        {
            entry.ListedMutations.Add(Mutation.FromRow(write.Row));
        }

        var elements = new RowBlock(packed.Memory).Rows.Skip(sortedKeys.Length);
        entry.ListedMutations.AddRange(elements.Select(Mutation.FromRow));
        return entry;
    }

    // Returns null if the rows exceed the limits for point deletions.
    private List<ReadOnlyMemory<byte>>? ListForDeletion(OrderedRows rows)
    {
        var remainingReadBytes = RemainingReadBytes;
        var keys = new List<ReadOnlyMemory<byte>>();
        var keyBytes = 0;
        var valueBytes = 0;
        foreach (var row in rows.Scan(KeyRange.All))
        {
            keys.Add(row.Key);
            keyBytes += ElementRow.PrefixBytes + row.Key.Length;
            valueBytes += row.Value.Length;
            RemainingReadBytes = remainingReadBytes; // The client has not asked for these values.
            if (keys.Count > MaxPointDeletes
                || keyBytes > MaxPointDeleteKeyBytes
                || valueBytes > MaxPointDeleteValueBytes)
            {
                return null;
            }
        }

        return keys;
    }

    private bool TryReadOwnWrite(ReadOnlySpan<byte> storedKey, out ReadResult result)
    {
        KeyWrite write = default;
        var isFound = _keyWrites is not null && _keyWrites.TryFind(storedKey, out write);
        result = isFound ? ReadResult.FromRow(write.Row, new LogPosition(0, write.Row.Index)) : default;
        return isFound;
    }

    private void AddWrite(in StateRow row)
    {
        if (!TryChargeWrite(row.Key.Length + row.Value.Length))
        {
            return;
        }

        _keyWrites ??= new WriteSet<KeyWrite>(capacity: 1);
        var replaced = _keyWrites.TryFind(row.Key.Span, out var earlier) ? earlier.Replaced : Replace(row.Key.Span);
        _keyWrites.Set(new KeyWrite(row, replaced));
        _keyspace?.OnWrite(row.Key, KeySummary.Of(row));
    }

    private KeySummary Replace(ReadOnlySpan<byte> storedKey)
    {
        var stored = ReadFromSource(storedKey);
        _replacedBytes += stored.Value is { } value ? storedKey.Length + value.Length : 0;
        return KeySummary.Of(stored);
    }

    private void DiscardWrites()
    {
        IsAddingData = false;
        HasAddedData = false;
        _replacedBytes = 0;
        _elementGrowthBytes = 0;
        _hasDeletedElements = false;
        _keyWrites = null;
        _droppedCollectionIds = null;
        _deletesAll = false;
        _events = null;
        WriteCount = 0;
        WrittenBytes = 0;
        OversizedMemberBytes = 0;
        Entry = null;
    }

    /// <param name="Row">The write. Its index is the version of the collection that it describes, if any.</param>
    /// <param name="Replaced">What the key held before the transaction.</param>
    private readonly record struct KeyWrite(StateRow Row, KeySummary Replaced) : IKeyed
    {
        public ReadOnlyMemory<byte> Key => Row.Key;
    }
}
