namespace KvStore.Storage;

/// <summary>
/// A hash, list, set, sorted set or stream, accessed through a transaction. The key holds the
/// <see cref="CollectionMetadata"/> and each element is a separate row, so the cost of a change does not depend on the
/// size of the collection. The data types build their own layouts on these rows.
/// </summary>
/// <remarks>
/// Element rows are written to the transaction immediately. The metadata is modified in memory and written once per
/// command: the first change registers the collection, and <see cref="Transaction.SaveCollections"/> saves it.
/// </remarks>
/// <param name="version">The log index of the entry that wrote the metadata, or 0 for a new collection.</param>
public sealed class StoredCollection(
    Transaction txn,
    ReadOnlyMemory<byte> key,
    ValueKind kind,
    CollectionMetadata metadata,
    long expiresAtMs,
    long version) : IModifiedCollection
{
    // Set operations look one stored member up in many collections, and each lookup copies and compares it.
    private const int ElementBytesPerStep = 1 << 10;

    private const int SampledElements = 16;

    private readonly DataType _type = kind.Code; // Unlike a reference, it fits beside the flags.
    private OrderedRows? _rows;
    private bool _isModified;

    internal Transaction Transaction => txn;

    internal ReadOnlyMemory<byte> Key => key;

    /// <summary>The metadata. Changes to it are saved only if the collection is marked as modified.</summary>
    public CollectionMetadata Metadata => metadata;

    /// <summary>The number of elements, including expired hash fields that have not been deleted yet.</summary>
    public long Count => metadata.Count;

    /// <summary>
    /// The element rows, for reading. Write them with <see cref="PutRow"/> and <see cref="RemoveRow"/>.
    /// </summary>
    public OrderedRows Rows => _rows ??= OpenRows(metadata.Id);

    private ValueKind Kind => ValueKind.Of(_type);

    /// <summary>Opens the collection under a key.</summary>
    /// <returns>Null if the key does not exist.</returns>
    /// <exception cref="WrongTypeException">The key holds a different type.</exception>
    public static StoredCollection? Find(Transaction txn, ReadOnlyMemory<byte> key, ValueKind kind)
    {
        var row = txn.Read(key.Span, kind.Code);
        return row.Value is null ? null : Open(txn, key, row);
    }

    /// <summary>Opens the collection that a key has been found to hold.</summary>
    public static StoredCollection Open(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row) =>
        new(txn, key, row.Kind, txn.DecodeMetadata(row.Value!.Value.Span), row.ExpiresAtMs, row.Position.Index);

    /// <summary>Opens the collection under a key, or an empty one that is stored once it is modified.</summary>
    /// <exception cref="WrongTypeException">The key holds a different type.</exception>
    internal static StoredCollection FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key, ValueKind kind) =>
        Find(txn, key, kind) ?? Create(txn, key, kind);

    /// <summary>Creates an empty collection that replaces the key's current value when it is saved.</summary>
    /// <param name="expiresAtMs">The key's expiry in cluster time, or 0 for no TTL.</param>
    public static StoredCollection Create(
        Transaction txn, ReadOnlyMemory<byte> key, ValueKind kind, long expiresAtMs = 0)
    {
        var metadata = new CollectionMetadata { Id = txn.CreateCollectionId() };
        if (txn.Source.SupportsEviction)
        {
            metadata.ElementBytes = 0;
        }

        return new StoredCollection(txn, key, kind, metadata, expiresAtMs, version: 0) { ReplacesKey = true };
    }

    /// <summary>
    /// Replaces a key's value with a new collection, as the commands that store a result do. An empty result deletes
    /// the key.
    /// </summary>
    /// <param name="eventName">The keyspace event for a result that is not empty.</param>
    /// <param name="fill">Adds the elements. It must not read the key.</param>
    /// <returns>The number of elements.</returns>
    public static long Store(
        Transaction txn, ReadOnlyMemory<byte> key, ValueKind kind, string eventName, Action<StoredCollection> fill)
    {
        var collection = Create(txn, key, kind);
        fill(collection);
        if (collection.Count == 0)
        {
            txn.Delete(key);
            return 0;
        }

        txn.NotifyOverwriting(key, kind.Code);
        collection.Notify(eventName);
        return collection.Count;
    }

    /// <summary>Copies a value's element rows to a new ID. An inline string is returned unchanged.</summary>
    /// <param name="value">The current value of <paramref name="key"/>.</param>
    /// <returns>The value of the copy, to be stored with <see cref="KeyOperations.PutExisting"/>.</returns>
    public static ReadResult Copy(Transaction txn, ReadOnlyMemory<byte> key, ReadResult value)
    {
        if (value.Type.IsInline)
        {
            return value;
        }

        var source = Open(txn, key, WithSize(txn, key, value));
        var copy = new CollectionMetadata(source.Metadata) { Id = source.CopyRows(source.Metadata.Id) };
        if (!copy.ExpiryIndexId.IsEmpty)
        {
            copy.ExpiryIndexId = source.CopyRows(copy.ExpiryIndexId);
        }

        return value with { Value = copy.ToByteArray() };
    }

    /// <summary>Adds its size to a value from before format 6, for a command that writes it again as it is.</summary>
    /// <param name="row">The current value of <paramref name="key"/>.</param>
    public static ReadResult WithSize(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row)
    {
        if (row.Type.IsInline
            || !txn.Source.SupportsEviction
            || CollectionMetadata.ReadElementBytes(row.Value!.Value.Span) != 0)
        {
            return row;
        }

        var collection = Open(txn, key, row);
        collection.EstimateSize();
        return row with { Value = collection.Metadata.Encode() };
    }

    // Whether the elements of the key's previous value have yet to be deleted. That waits until the collection is
    // saved, so that a command that fails after creating the collection writes nothing.
    private bool ReplacesKey { get; set; }

    /// <summary>Opens the rows under another ID in the metadata, such as a hash's field expiry index.</summary>
    internal OrderedRows OpenRows(ByteString id) => txn.OpenRows(id, version);

    /// <summary>Returns an element's value, or null if the element is missing or expired.</summary>
    internal ReadOnlyMemory<byte>? Get(ReadOnlySpan<byte> element)
    {
        if (element.Length >= ElementBytesPerStep)
        {
            txn.Budget.Steps += element.Length / ElementBytesPerStep;
        }

        return Rows.Find(element) is { } row && IsLive(row) ? row.Value : (ReadOnlyMemory<byte>?)null;
    }

    /// <summary>Returns whether an element has not expired.</summary>
    public bool IsLive(in Row row) => row.ExpiresAtMs == 0 || !txn.Clock.HasExpired(row.ExpiresAtMs);

    /// <summary>Takes the value of a row that was just read off the read limit, because it is not used.</summary>
    public void IgnoreValue(in Row row) => txn.Budget.RemainingReadBytes += row.Value.Length;

    /// <summary>
    /// Returns the row with a zero-based rank, or null if there is none. It counts from the nearer end, so that the
    /// rows at one end can be read without loading the others.
    /// </summary>
    /// <param name="range">A range with exactly <see cref="Count"/> rows.</param>
    internal Row? GetByRank(KeyRange range, long rank)
    {
        var isReverse = rank > Count / 2;
        var cursor = Rows.Scan(range, isReverse, skip: isReverse ? Count - 1 - rank : rank, limit: 1);
        return rank >= 0 && rank < Count && cursor.MoveNext() ? cursor.Current : null;
    }

    /// <summary>Lazily enumerates rows, and like <see cref="GetByRank"/> finds the first from the nearer end.</summary>
    /// <param name="range">A range with exactly <see cref="Count"/> rows.</param>
    /// <inheritdoc cref="OrderedRows.Scan"/>
    internal RowCursor ScanByRank(KeyRange range, long skip, long limit, bool isReverse)
    {
        limit = Math.Clamp(Count - skip, 0, limit);
        if (skip <= Count / 2 || limit == 0)
        {
            return Rows.Scan(range, isReverse, skip, limit);
        }

        if (GetByRank(range, isReverse ? Count - 1 - skip : skip) is not { } first)
        {
            return default;
        }

        var rest = isReverse
            ? range with { End = KeyRange.Successor(first.Key.Span) }
            : range with { Start = first.Key };
        return Rows.Scan(rest, isReverse, limit: limit);
    }

    /// <summary>Writes an element row without reading it first and without changing <see cref="Count"/>.</summary>
    /// <inheritdoc cref="OrderedRows.Put"/>
    internal void PutRow(
        ReadOnlyMemory<byte> element, ReadOnlyMemory<byte> value, long expiresAtMs = 0, bool isNew = false)
    {
        Rows.Put(element, value, expiresAtMs, isNew);
        MarkModified();
    }

    /// <summary>Deletes an element row without reading it first and without changing <see cref="Count"/>.</summary>
    internal void RemoveRow(ReadOnlyMemory<byte> element)
    {
        Rows.Delete(element);
        MarkModified();
    }

    /// <summary>
    /// Estimates <see cref="CollectionMetadata.ElementBytes"/> from the first elements. It is exact for up to 16.
    /// </summary>
    public long EstimateElementBytes()
    {
        var sizes = Rows.ScanUncharged(KeyRange.All, limit: Math.Min(Count, SampledElements))
            .Select(row => KeySize.OverheadBytes + Kind.MeasureElement(row))
            .Order()
            .ToList();

        // One large element must not be taken for typical.
        return sizes is [] ? 0 : sizes.Sum() + ((Count - sizes.Count) * sizes[sizes.Count / 2]);
    }

    /// <summary>Schedules the metadata to be written. Methods that write element rows call this themselves.</summary>
    public void MarkModified()
    {
        if (!_isModified)
        {
            _isModified = true;
            txn.TrackModified(this);
        }
    }

    /// <summary>Remembers a hash field for the next <see cref="Notify"/>, if events name fields.</summary>
    public void TrackField(ReadOnlyMemory<byte> name)
    {
        if (txn.RecordsFields)
        {
            txn.ChangedFields.TryAdd(this, []);
            txn.ChangedFields[this].Add(name);
        }
    }

    /// <summary>
    /// Records keyspace events for the changes since it was last saved, and does nothing if there are none. The events
    /// follow <c>new</c> if the changes create the key, and precede <c>del</c> if they delete it.
    /// </summary>
    /// <remarks>This may save the collection, so call it after the changes that it describes.</remarks>
    /// <param name="names">Redis's names for the events, which have the class of the collection's type.</param>
    public void Notify(params ReadOnlySpan<string> names)
    {
        if (!_isModified || !txn.RecordsEvents)
        {
            return;
        }

        Save();
        var fields = txn.RecordsFields && txn.ChangedFields.Remove(this, out var changed) ? changed : null;
        foreach (var name in names)
        {
            txn.Notify(Kind.EventClass, name, key, fields);
        }

        if (Count == 0 && !Kind.MayBeEmpty)
        {
            txn.Notify(KeyspaceEventFlags.Generic, "del", key);
        }
    }

    /// <summary>
    /// Removes all elements by switching to a new ID, so the log entry stays small however many elements there were.
    /// </summary>
    internal void Clear()
    {
        txn.DeleteRows(Rows, isLarge: Count > KeyOperations.MaxPointDeletes);
        metadata.Id = txn.CreateCollectionId();
        metadata.Count = 0;
        metadata.CountElements(count: 0, -metadata.ElementBytes);
        metadata.EstimatedCount = 0;
        _rows = null;
        MarkModified();
    }

    /// <summary>
    /// Writes the metadata row if the collection was modified. As in Redis, an empty collection is deleted instead,
    /// unless its kind may be empty. Call this directly only if the command itself reads the key again.
    /// </summary>
    public void Save()
    {
        if (!_isModified)
        {
            return;
        }

        Invariant.Check(!_type.IsInline, $"A {Kind.Name} is saved as a collection.");
        _isModified = false;
        if (ReplacesKey)
        {
            ReplacesKey = false;
            txn.DeleteElements(key.Span);
        }

        if (Count > 0 || Kind.MayBeEmpty)
        {
            if ((!metadata.HasElementBytes || metadata.IsEstimateOutdated || Count == 0) && txn.Source.SupportsEviction)
            {
                EstimateSize();
            }

            txn.PutRow(key, metadata.Encode(), _type, expiresAtMs, version);
        }
        else
        {
            txn.DeleteRow(key);
        }
    }

    // A new sample never raises an estimate, because one that is too high would evict other keys.
    private void EstimateSize()
    {
        var isExact = Count <= SampledElements || Kind is StringKind;
        var bytes = Kind is StringKind ? metadata.StringBytes : EstimateElementBytes();
        metadata.ElementBytes = isExact || !metadata.HasElementBytes ? bytes : Math.Min(bytes, metadata.ElementBytes);
        metadata.EstimatedCount = isExact ? 0 : Count;
    }

    /// <returns>The new ID under which the copies are stored.</returns>
    private ByteString CopyRows(ByteString sourceId)
    {
        var copyId = txn.CreateCollectionId();
        var copy = OpenRows(copyId);
        foreach (var row in OpenRows(sourceId).Scan(KeyRange.All))
        {
            copy.Put(row.Key, row.Value, row.ExpiresAtMs);
        }

        return copyId;
    }
}
