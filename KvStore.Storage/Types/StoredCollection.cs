using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// The rows of a hash, list, set, sorted set or stream, accessed through a transaction. The key holds the
/// <see cref="CollectionMetadata"/> and each element is a separate <see cref="ElementRow"/>, so the cost of a change
/// does not depend on the size of the collection. The data types build their own layouts on these rows.
/// </summary>
/// <remarks>
/// Element rows are written to the transaction immediately. The metadata is modified in memory and written once per
/// command: the first change registers the collection, and <see cref="Transaction.FlushCollections"/> flushes it.
/// </remarks>
internal sealed class StoredCollection(
    Transaction txn, ReadOnlyMemory<byte> key, DataType type, CollectionMetadata metadata, long expiresAtMs = 0)
    : IModifiedCollection
{
    private const int FirstPageRows = 10; // Most commands want either a few elements or all of them.
    private const int PageRows = 1_000;

    private bool _isModified;

    /// <summary>The metadata. Changes to it are saved only if the collection is marked as modified.</summary>
    public CollectionMetadata Metadata => metadata;

    /// <summary>Lets the data type update derived metadata just before <see cref="Flush"/> writes it.</summary>
    public Action? BeforeFlush { get; set; }

    public long Count => metadata.Count;

    /// <summary>Opens the collection under a key.</summary>
    /// <returns>Null if the key does not exist.</returns>
    /// <exception cref="WrongTypeException">The key holds a different type.</exception>
    public static StoredCollection? Find(Transaction txn, ReadOnlyMemory<byte> key, DataType type)
    {
        var row = txn.Read(key.Span, type);
        return row.Value is { } value
            ? new StoredCollection(txn, key, type, CollectionMetadata.Parser.ParseFrom(value.Span), row.ExpiresAtMs)
            : null;
    }

    /// <summary>Opens the collection under a key, or an empty one that is stored once it is modified.</summary>
    /// <exception cref="WrongTypeException">The key holds a different type.</exception>
    public static StoredCollection FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key, DataType type) =>
        Find(txn, key, type) ?? Create(txn, key, type);

    /// <summary>Creates an empty collection that replaces the key's current value when it is flushed.</summary>
    /// <param name="expiresAtMs">The key's expiry in cluster time, or 0 for no TTL.</param>
    public static StoredCollection Create(
        Transaction txn, ReadOnlyMemory<byte> key, DataType type, long expiresAtMs = 0)
    {
        txn.DeleteElements(key.Span);
        var metadata = new CollectionMetadata { Id = txn.CreateCollectionId() };
        return new StoredCollection(txn, key, type, metadata, expiresAtMs);
    }

    /// <summary>Copies a collection's elements to a new ID. A string is returned unchanged.</summary>
    /// <param name="value">The current value of <paramref name="key"/>.</param>
    /// <returns>The value of the copy, to be stored with <see cref="Transaction.PutExisting"/>.</returns>
    public static ReadResult Copy(Transaction txn, ReadOnlyMemory<byte> key, ReadResult value)
    {
        if (value.Type == DataType.String)
        {
            return value;
        }

        var metadata = CollectionMetadata.Parser.ParseFrom(value.Value!.Value.Span);
        var source = new StoredCollection(txn, key, value.Type, metadata);
        var copy = new CollectionMetadata(metadata) { Id = source.CopyRows(metadata.Id) };
        if (!metadata.ExpiryIndexId.IsEmpty)
        {
            copy.ExpiryIndexId = source.CopyRows(metadata.ExpiryIndexId);
        }

        return value with { Value = copy.ToByteArray() };
    }

    /// <summary>Returns an element's value, or null if the element is missing or expired.</summary>
    public ReadOnlyMemory<byte>? Get(ReadOnlySpan<byte> element) => txn.Read(GetRowKey(element)).Value;

    /// <summary>Returns an element's expiry, even if it has passed, or 0 if it has no TTL or no row.</summary>
    public long GetExpiry(ReadOnlySpan<byte> element) => txn.ReadRow(GetRowKey(element)).ExpiresAtMs;

    /// <summary>Adds or replaces an element and maintains <see cref="Count"/>.</summary>
    /// <param name="expiresAtMs">The element's expiry in cluster time, or 0 for no TTL.</param>
    /// <returns>True if the element was missing or expired.</returns>
    public bool Put(ReadOnlySpan<byte> element, ReadOnlyMemory<byte> value, long expiresAtMs = 0)
    {
        var previous = txn.ReadRow(GetRowKey(element));
        PutRow(element, value, expiresAtMs);
        if (previous.Value is null)
        {
            metadata.Count++;
            return true;
        }

        // An expired element is new to the client, but it is still counted until active expiration deletes it.
        return previous.ExpiresAtMs > 0 && previous.AsOf(txn.NowMs).Value is null;
    }

    /// <summary>Removes an element and maintains <see cref="Count"/>.</summary>
    /// <returns>False if the element was missing or expired.</returns>
    public bool Remove(ReadOnlySpan<byte> element)
    {
        if (Get(element) is null)
        {
            return false;
        }

        RemoveRow(element);
        metadata.Count--;
        return true;
    }

    /// <summary>Writes an element row without reading it first and without changing <see cref="Count"/>.</summary>
    public void PutRow(ReadOnlySpan<byte> element, ReadOnlyMemory<byte> value, long expiresAtMs = 0)
    {
        txn.PutRow(GetRowKey(element), value, DataType.String, expiresAtMs);
        MarkModified();
    }

    /// <summary>Deletes an element row without reading it first and without changing <see cref="Count"/>.</summary>
    public void RemoveRow(ReadOnlySpan<byte> element)
    {
        txn.DeleteRow(GetRowKey(element));
        MarkModified();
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

    /// <summary>
    /// Removes all elements of a stored collection by switching to a new ID, so the log entry stays small however
    /// many elements there were.
    /// </summary>
    public void Clear()
    {
        txn.DeleteElements(key.Span);
        metadata.Id = txn.CreateCollectionId();
        metadata.Count = 0;
        MarkModified();
    }

    /// <summary>Lazily enumerates the names and values of the unexpired elements, in byte order.</summary>
    /// <param name="prefix">Restricts the result to names with this prefix.</param>
    /// <param name="from">The inclusive starting point in the direction of the scan, or null for the beginning.</param>
    public IEnumerable<(ReadOnlyMemory<byte> Element, ReadOnlyMemory<byte> Value)> Elements(
        ReadOnlyMemory<byte> prefix = default, ReadOnlyMemory<byte>? from = null, bool isReverse = false) =>
        Rows(prefix, from, isReverse).Select(static row => (ElementRow.GetElement(row.Key), row.Value));

    /// <summary>Lazily enumerates the unexpired element rows, with their full keys and expiry times.</summary>
    /// <inheritdoc cref="Elements"/>
    public IEnumerable<StateRow> Rows(
        ReadOnlyMemory<byte> prefix = default, ReadOnlyMemory<byte>? from = null, bool isReverse = false)
    {
        var range = ElementRow.GetRange(metadata.Id.Span, prefix.Span) with { IsReverse = isReverse };
        if (from is { } start)
        {
            // Appending a zero byte gives the next possible key, which makes the upper bound include the start.
            range = isReverse
                ? range with { End = (byte[])[.. GetRowKey(start.Span), 0] }
                : range with { Start = GetRowKey(start.Span) };
        }

        return ScanPages(range, long.MaxValue).Where(row => row.ExpiresAtMs == 0 || row.ExpiresAtMs > txn.NowMs);
    }

    /// <summary>
    /// Lazily enumerates the elements with names in [<paramref name="from"/>, <paramref name="end"/>), ignoring TTLs.
    /// </summary>
    /// <param name="count">
    /// The maximum number of elements. Prefer it to <c>Take</c>: reading ahead can run into many tombstones.
    /// </param>
    public IEnumerable<(ReadOnlyMemory<byte> Element, ReadOnlyMemory<byte> Value)> Between(
        ReadOnlySpan<byte> from, ReadOnlySpan<byte> end, bool isReverse = false, long count = long.MaxValue) =>
        ScanPages(new RowRange(GetRowKey(from), GetRowKey(end), isReverse), count)
            .Select(static row => (ElementRow.GetElement(row.Key), row.Value));

    /// <summary>
    /// Writes the metadata row if the collection was modified. As in Redis, an empty collection is deleted instead,
    /// unless it is a stream. Call this directly only if the command itself reads the key again.
    /// </summary>
    public void Flush()
    {
        if (!_isModified)
        {
            return;
        }

        BeforeFlush?.Invoke();
        _isModified = false;
        if (Count > 0 || type == DataType.Stream)
        {
            txn.PutRow(key, metadata.ToByteArray(), type, expiresAtMs);
        }
        else
        {
            txn.DeleteRow(key);
        }
    }

    /// <returns>The new ID under which the copies are stored.</returns>
    private ByteString CopyRows(ByteString sourceId)
    {
        var copyId = txn.CreateCollectionId();
        foreach (var row in ScanPages(ElementRow.GetRange(sourceId.Span), long.MaxValue))
        {
            var copyKey = ElementRow.CreateKey(copyId.Span, ElementRow.GetElement(row.Key).Span);
            txn.PutRow(copyKey, row.Value, DataType.String, row.ExpiresAtMs);
        }

        return copyId;
    }

    private IEnumerable<StateRow> ScanPages(RowRange range, long maxRows)
    {
        var pageRows = FirstPageRows;
        while (maxRows > 0)
        {
            range = range with { Limit = (int)Math.Min(pageRows, maxRows) };
            var page = txn.Scan(key.Span, range).ToList();
            foreach (var row in page)
            {
                yield return row;
            }

            if (page.Count < range.Limit)
            {
                yield break;
            }

            maxRows -= page.Count;
            pageRows = PageRows;
            range = range.IsReverse
                ? range with { End = page[^1].Key }
                : range with { Start = (byte[])[.. page[^1].Key.Span, 0] };
        }
    }

    private byte[] GetRowKey(ReadOnlySpan<byte> element) => ElementRow.CreateKey(metadata.Id.Span, element);
}
