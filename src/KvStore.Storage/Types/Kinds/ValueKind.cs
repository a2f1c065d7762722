namespace KvStore.Storage;

/// <summary>
/// What the commands for keys of any type need to know about one type. The class is closed, so the compiler lists each
/// switch over kinds that lacks a new type. It does not check <see cref="Of"/>.
/// </summary>
/// <remarks>
/// Every type but an inline string is stored as a <see cref="StoredCollection"/>. Copying, deleting, moving, evicting
/// and backing up a key work on those rows, and so need nothing from its type.
/// </remarks>
public closed class ValueKind
{
    /// <summary>Strings, which include counters, bitmaps and HyperLogLogs.</summary>
    public static readonly StringKind String = new() { Code = DataType.String };

    /// <summary>Fields with values.</summary>
    public static readonly HashKind Hash = new() { Code = DataType.Hash };

    /// <summary>Values in the order of their indexes.</summary>
    public static readonly ListKind List = new() { Code = DataType.List };

    /// <summary>Distinct members.</summary>
    public static readonly SetKind Set = new() { Code = DataType.Set };

    /// <summary>Members with scores, which includes geospatial indexes.</summary>
    public static readonly SortedSetKind SortedSet = new() { Code = DataType.SortedSet };

    /// <summary>Entries in the order of their IDs.</summary>
    public static readonly StreamKind Stream = new() { Code = DataType.Stream };

    /// <summary>JSON documents.</summary>
    public static readonly JsonKind Json = new() { Code = DataType.Json };

    /// <summary>What a new key's row is stored with.</summary>
    public DataType Code { get; private init; }

    /// <summary>The name in <c>TYPE</c> and <c>SCAN</c>.</summary>
    public abstract string Name { get; }

    /// <summary>The name in the HTTP API.</summary>
    public virtual string ApiName => Name;

    /// <summary>The command that reads a whole value, which a user needs in order to read one over HTTP.</summary>
    public abstract string ReadCommand { get; }

    /// <summary>The class of the type's own keyspace events.</summary>
    internal abstract KeyspaceEventFlags EventClass { get; }

    /// <summary>Whether a key stays when its collection has no elements.</summary>
    internal virtual bool MayBeEmpty => false;

    /// <summary>Returns the kind of a stored row.</summary>
    public static ValueKind Of(DataType type) => type switch
    {
        DataType.String or DataType.ChunkedString => String,
        DataType.Hash => Hash,
        DataType.List => List,
        DataType.Set => Set,
        DataType.SortedSet => SortedSet,
        DataType.Stream => Stream,
        DataType.Json => Json,
        _ => throw new InvalidDataException($"A key has the unknown type {type}."),
    };

    /// <summary>Returns the bytes of an existing key's text, or the number of its live elements.</summary>
    public virtual long GetLength(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row) =>
        StoredCollection.Open(txn, key, row).Count;

    /// <summary>Returns about what an existing key's value counts toward a limit. See <see cref="KeySize"/>.</summary>
    public virtual long GetSizeBytes(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row)
    {
        const int MetadataBytes = 32; // About what a collection's own row holds.
        var collection = StoredCollection.Open(txn, key, row);
        var storedBytes = collection.Metadata is { HasElementBytes: true } metadata
            ? metadata.ElementBytes
            : collection.EstimateElementBytes();
        return MetadataBytes + Math.Max(0, storedBytes - MeasureExpired(collection));
    }

    /// <summary>Returns the encoding that Redis would choose for an existing key's value.</summary>
    public abstract string GetEncoding(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row);

    /// <summary>Returns what an element's row counts for besides <see cref="KeySize.OverheadBytes"/>.</summary>
    internal virtual long MeasureElement(in Row row) => row.Value.Length;

    /// <summary>Returns what the elements count for that have expired, but are still stored.</summary>
    private protected virtual long MeasureExpired(StoredCollection collection) => 0;
}
