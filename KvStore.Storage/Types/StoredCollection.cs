using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// A hash, list, set, sorted set or stream in a transaction. What stands under its key tells of it, and each element is
/// a row of its own: so a change costs what it changes. What stands under the key is written once the command is done.
/// </summary>
internal sealed class StoredCollection(
    Transaction txn, ReadOnlyMemory<byte> key, DataType type, CollectionMetadata metadata, long expiresAtMs = 0)
{
    private const int FirstPageMax = 10; // Most want a few, or all.
    private const int PageMax = 1_000;

    private bool _isChanged;

    /// <summary>What stands under its key.</summary>
    public CollectionMetadata Metadata => metadata;

    /// <summary>Brings the head up to date before it is written.</summary>
    public Action? Saving { get; set; }

    public long Count => metadata.Count;

    /// <summary>Finds the collection of a key.</summary>
    /// <returns>Null when the key holds nothing.</returns>
    /// <exception cref="WrongTypeException">It holds another kind of value.</exception>
    public static StoredCollection? Find(Transaction txn, ReadOnlyMemory<byte> key, DataType type) =>
        txn.Read(key.Span, type) is { Value: { } metadata } found
            ? new StoredCollection(
                txn, key, type, CollectionMetadata.Parser.ParseFrom(metadata.Span), found.ExpiresAtMs)
            : null;

    /// <summary>Finds it, or begins one, which is there once it has an element.</summary>
    /// <exception cref="WrongTypeException">The key holds another kind of value.</exception>
    public static StoredCollection FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key, DataType type) =>
        Find(txn, key, type) ?? Create(txn, key, type);

    /// <summary>Begins an empty one, in place of what the key holds.</summary>
    /// <param name="expiresAtMs">When it ends; 0 for never.</param>
    public static StoredCollection Create(
        Transaction txn, ReadOnlyMemory<byte> key, DataType type, long expiresAtMs = 0)
    {
        txn.DeleteElements(key.Span);
        return new StoredCollection(
            txn, key, type, new CollectionMetadata { Id = txn.CreateCollectionId() }, expiresAtMs);
    }

    /// <summary>Copies the elements of a value, if it has any.</summary>
    /// <returns>The value with elements of its own, for <see cref="Transaction.Move"/>.</returns>
    public static ReadResult Copy(Transaction txn, ReadOnlyMemory<byte> key, ReadResult value)
    {
        if (value.Type == DataType.String)
        {
            return value;
        }

        var metadata = CollectionMetadata.Parser.ParseFrom(value.Value!.Value.Span);
        var from = new StoredCollection(txn, key, value.Type, metadata);
        var copy = new CollectionMetadata(metadata) { Id = CopyRows(metadata.Id) };
        if (!metadata.ExpiryIndexId.IsEmpty)
        {
            copy.ExpiryIndexId = CopyRows(metadata.ExpiryIndexId);
        }

        return value with { Value = copy.ToByteArray() };

        ByteString CopyRows(ByteString id)
        {
            var copyId = txn.CreateCollectionId();
            foreach (var row in from.Read(ElementRow.GetRange(id.Span), long.MaxValue))
            {
                txn.PutRow(
                    ElementRow.CreateKey(copyId.Span, ElementRow.GetElement(row.Key).Span),
                    row.Value,
                    DataType.String,
                    row.ExpiresAtMs);
            }

            return copyId;
        }
    }

    /// <summary>What an element holds; null when it is not there.</summary>
    public ReadOnlyMemory<byte>? Get(ReadOnlySpan<byte> element) => txn.Read(RowOf(element)).Value;

    /// <summary>When an element ends, or has ended; 0 for never, and when it is not there.</summary>
    public long GetExpiry(ReadOnlySpan<byte> element) => txn.ReadRow(RowOf(element)).ExpiresAtMs;

    /// <summary>Puts an element into it, and counts it if it is new.</summary>
    /// <param name="expiresAtMs">0 for never.</param>
    /// <returns>Whether it is new.</returns>
    public bool Put(ReadOnlySpan<byte> element, ReadOnlyMemory<byte> value, long expiresAtMs = 0)
    {
        var old = txn.ReadRow(RowOf(element));
        PutRow(element, value, expiresAtMs);
        metadata.Count += old.Value is null ? 1 : 0; // What has ended is counted until it is deleted.
        return old.Value is null || (old.ExpiresAtMs > 0 && old.AsOf(txn.NowMs).Value is null);
    }

    /// <summary>Takes an element out.</summary>
    /// <returns>Whether it was there.</returns>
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

    /// <summary>Writes a row without a look whether it is there; <see cref="Count"/> stays as it is.</summary>
    public void PutRow(ReadOnlySpan<byte> element, ReadOnlyMemory<byte> value, long expiresAtMs = 0)
    {
        txn.PutRow(RowOf(element), value, DataType.String, expiresAtMs);
        MarkModified();
    }

    /// <inheritdoc cref="PutRow"/>
    public void RemoveRow(ReadOnlySpan<byte> element)
    {
        txn.DeleteRow(RowOf(element));
        MarkModified();
    }

    /// <summary>Has the head written, though no row may have changed.</summary>
    public void MarkModified()
    {
        if (!_isChanged)
        {
            _isChanged = true;
            txn.WriteAtEnd(Flush);
        }
    }

    /// <summary>
    /// Takes out all elements of one that was found. What is put into it then is logged alone, however many those were.
    /// </summary>
    public void Clear()
    {
        txn.DeleteElements(key.Span);
        metadata.Id = txn.CreateCollectionId();
        metadata.Count = 0;
        MarkModified();
    }

    /// <summary>Its elements, in the order of their bytes; read as they are asked for.</summary>
    /// <param name="prefix">Only those that begin so.</param>
    /// <param name="from">Where to begin: at this element, or at the next one in the direction.</param>
    public IEnumerable<(ReadOnlyMemory<byte> Element, ReadOnlyMemory<byte> Value)> Elements(
        ReadOnlyMemory<byte> prefix = default, ReadOnlyMemory<byte>? from = null, bool isReverse = false) =>
        Rows(prefix, from, isReverse).Select(static row => (ElementRow.GetElement(row.Key), row.Value));

    /// <summary>The same with their ends.</summary>
    /// <inheritdoc cref="Elements"/>
    public IEnumerable<StateRow> Rows(
        ReadOnlyMemory<byte> prefix = default, ReadOnlyMemory<byte>? from = null, bool isReverse = false)
    {
        var range = ElementRow.GetRange(metadata.Id.Span, prefix.Span) with { IsReverse = isReverse };
        if (from is { } first)
        {
            // The least key behind another one has a zero more.
            range = isReverse
                ? range with { End = (byte[])[.. RowOf(first.Span), 0] }
                : range with { Start = RowOf(first.Span) };
        }

        return Read(range, long.MaxValue).Where(row => row.ExpiresAtMs == 0 || row.ExpiresAtMs > txn.NowMs);
    }

    /// <summary>The same, from one name on and before another.</summary>
    /// <param name="count">
    /// How many at most. No more are looked for, since many that are deleted may stand behind them.
    /// </param>
    public IEnumerable<(ReadOnlyMemory<byte> Element, ReadOnlyMemory<byte> Value)> Between(
        ReadOnlySpan<byte> from, ReadOnlySpan<byte> end, bool isReverse = false, long count = long.MaxValue) =>
        Read(new RowRange(RowOf(from), RowOf(end), isReverse), count)
            .Select(static row => (ElementRow.GetElement(row.Key), row.Value));

    /// <summary>Writes what stands under the key now. An empty collection is none, unless it is a stream.</summary>
    public void Flush()
    {
        if (!_isChanged)
        {
            return;
        }

        Saving?.Invoke();
        _isChanged = false;
        if (Count > 0 || type == DataType.Stream)
        {
            txn.PutRow(key, metadata.ToByteArray(), type, expiresAtMs);
        }
        else
        {
            txn.DeleteRow(key);
        }
    }

    private IEnumerable<StateRow> Read(RowRange range, long count)
    {
        for (var page = FirstPageMax; count > 0; page = PageMax)
        {
            range = range with { Limit = (int)Math.Min(page, count) };
            var rows = txn.Scan(key.Span, range).ToList();
            foreach (var row in rows)
            {
                yield return row;
            }

            count = rows.Count < range.Limit ? 0 : count - rows.Count;
            range = rows.Count == 0 ? range
                : range.IsReverse ? range with { End = rows[^1].Key }
                : range with { Start = (byte[])[.. rows[^1].Key.Span, 0] };
        }
    }

    private byte[] RowOf(ReadOnlySpan<byte> element) => ElementRow.CreateKey(metadata.Id.Span, element);
}
