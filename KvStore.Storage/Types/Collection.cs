using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// A hash, list, set, sorted set or stream in a transaction. What stands under its key tells of it, and each element is a row of its
/// own: so a change costs what it changes. What stands under the key is written once the command is done.
/// </summary>
internal sealed class Collection(
    Transaction keys, ReadOnlyMemory<byte> key, ValueKind kind, CollectionHead head, long expiresAtMs = 0)
{
    private const int FirstPageMax = 10; // Most want a few, or all.
    private const int PageMax = 1_000;

    private bool _isChanged;

    /// <summary>What stands under its key.</summary>
    public CollectionHead Head => head;

    /// <summary>Brings the head up to date before it is written.</summary>
    public Action? Saving { get; set; }

    public long Count => head.Count;

    /// <summary>Finds the collection of a key.</summary>
    /// <returns>Null when the key holds nothing.</returns>
    /// <exception cref="WrongKindException">It holds another kind of value.</exception>
    public static Collection? Find(Transaction keys, ReadOnlyMemory<byte> key, ValueKind kind) =>
        keys.Read(key.Span, kind) is { Value: { } head } found
            ? new Collection(keys, key, kind, CollectionHead.Parser.ParseFrom(head.Span), found.ExpiresAtMs)
            : null;

    /// <summary>Finds it, or begins one, which is there once it has an element.</summary>
    /// <exception cref="WrongKindException">The key holds another kind of value.</exception>
    public static Collection FindOrMake(Transaction keys, ReadOnlyMemory<byte> key, ValueKind kind) =>
        Find(keys, key, kind) ?? Make(keys, key, kind);

    /// <summary>Begins an empty one, in place of what the key holds.</summary>
    /// <param name="expiresAtMs">When it ends; 0 for never.</param>
    public static Collection Make(Transaction keys, ReadOnlyMemory<byte> key, ValueKind kind, long expiresAtMs = 0)
    {
        keys.Clear(key.Span);
        return new Collection(keys, key, kind, new CollectionHead { Id = keys.MakeId() }, expiresAtMs);
    }

    /// <summary>Copies the elements of a value, if it has any.</summary>
    /// <returns>The value with elements of its own, for <see cref="Transaction.Move"/>.</returns>
    public static ReadResult Copy(Transaction keys, ReadOnlyMemory<byte> key, ReadResult value)
    {
        if (value.Kind == ValueKind.String)
        {
            return value;
        }

        var head = CollectionHead.Parser.ParseFrom(value.Value!.Value.Span);
        var from = new Collection(keys, key, value.Kind, head);
        var copy = new CollectionHead(head) { Id = CopyRows(head.Id) };
        if (!head.EndsId.IsEmpty)
        {
            copy.EndsId = CopyRows(head.EndsId);
        }

        return value with { Value = copy.ToByteArray() };

        ByteString CopyRows(ByteString id)
        {
            var copyId = keys.MakeId();
            foreach (var row in from.Read(ElementRow.RangeOf(id.Span), long.MaxValue))
            {
                keys.PutRow(ElementRow.KeyOf(copyId.Span, ElementRow.ElementOf(row.Key).Span), row.Value, ValueKind.String, row.ExpiresAtMs);
            }

            return copyId;
        }
    }

    /// <summary>What an element holds; null when it is not there.</summary>
    public ReadOnlyMemory<byte>? Get(ReadOnlySpan<byte> element) => keys.Read(RowOf(element)).Value;

    /// <summary>When an element ends, or has ended; 0 for never, and when it is not there.</summary>
    public long EndOf(ReadOnlySpan<byte> element) => keys.ReadRow(RowOf(element)).ExpiresAtMs;

    /// <summary>Puts an element into it, and counts it if it is new.</summary>
    /// <param name="endsAtMs">0 for never.</param>
    /// <returns>Whether it is new.</returns>
    public bool Put(ReadOnlySpan<byte> element, ReadOnlyMemory<byte> value, long endsAtMs = 0)
    {
        var old = keys.ReadRow(RowOf(element));
        PutRow(element, value, endsAtMs);
        head.Count += old.Value is null ? 1 : 0; // What has ended is counted until it is deleted.
        return old.Value is null || (old.ExpiresAtMs > 0 && old.AsOf(keys.NowMs).Value is null);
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
        head.Count--;
        return true;
    }

    /// <summary>Writes a row without a look whether it is there; <see cref="Count"/> stays as it is.</summary>
    public void PutRow(ReadOnlySpan<byte> element, ReadOnlyMemory<byte> value, long endsAtMs = 0)
    {
        keys.PutRow(RowOf(element), value, ValueKind.String, endsAtMs);
        MarkChanged();
    }

    /// <inheritdoc cref="PutRow"/>
    public void RemoveRow(ReadOnlySpan<byte> element)
    {
        keys.DeleteRow(RowOf(element));
        MarkChanged();
    }

    /// <summary>Has the head written, though no row may have changed.</summary>
    public void MarkChanged()
    {
        if (!_isChanged)
        {
            _isChanged = true;
            keys.WriteAtEnd(Save);
        }
    }

    /// <summary>Takes out all elements of one that was found. What is put into it then is logged alone, however many those were.</summary>
    public void Clear()
    {
        keys.Clear(key.Span);
        (head.Id, head.Count) = (keys.MakeId(), 0);
        MarkChanged();
    }

    /// <summary>Its elements, in the order of their bytes; read as they are asked for.</summary>
    /// <param name="prefix">Only those that begin so.</param>
    /// <param name="from">Where to begin: at this element, or at the next one in the direction.</param>
    public IEnumerable<(ReadOnlyMemory<byte> Element, ReadOnlyMemory<byte> Value)> Elements(
        ReadOnlyMemory<byte> prefix = default, ReadOnlyMemory<byte>? from = null, bool isReverse = false) =>
        Rows(prefix, from, isReverse).Select(static row => (ElementRow.ElementOf(row.Key), row.Value));

    /// <summary>The same with their ends.</summary>
    /// <inheritdoc cref="Elements"/>
    public IEnumerable<StateRow> Rows(ReadOnlyMemory<byte> prefix = default, ReadOnlyMemory<byte>? from = null, bool isReverse = false)
    {
        var range = ElementRow.RangeOf(head.Id.Span, prefix.Span) with { IsReverse = isReverse };
        if (from is { } first)
        {
            // The least key behind another one has a zero more.
            range = isReverse ? range with { End = (byte[])[.. RowOf(first.Span), 0] } : range with { From = RowOf(first.Span) };
        }

        return Read(range, long.MaxValue).Where(row => row.ExpiresAtMs == 0 || row.ExpiresAtMs > keys.NowMs);
    }

    /// <summary>The same, from one name on and before another.</summary>
    /// <param name="count">How many at most. No more are looked for, since many that are deleted may stand behind them.</param>
    public IEnumerable<(ReadOnlyMemory<byte> Element, ReadOnlyMemory<byte> Value)> Between(
        ReadOnlySpan<byte> from, ReadOnlySpan<byte> end, bool isReverse = false, long count = long.MaxValue) =>
        Read(new RowRange(RowOf(from), RowOf(end), isReverse), count).Select(static row => (ElementRow.ElementOf(row.Key), row.Value));

    /// <summary>Writes what stands under the key now. An empty collection is none, unless it is a stream.</summary>
    public void Save()
    {
        if (!_isChanged)
        {
            return;
        }

        Saving?.Invoke();
        _isChanged = false;
        if (Count > 0 || kind == ValueKind.Stream)
        {
            keys.PutRow(key, head.ToByteArray(), kind, expiresAtMs);
        }
        else
        {
            keys.DeleteRow(key);
        }
    }

    private IEnumerable<StateRow> Read(RowRange range, long count)
    {
        for (var page = FirstPageMax; count > 0; page = PageMax)
        {
            range = range with { Limit = (int)Math.Min(page, count) };
            var rows = keys.Scan(key.Span, range).ToList();
            foreach (var row in rows)
            {
                yield return row;
            }

            count = rows.Count < range.Limit ? 0 : count - rows.Count;
            range = rows.Count == 0 ? range
                : range.IsReverse ? range with { End = rows[^1].Key }
                : range with { From = (byte[])[.. rows[^1].Key.Span, 0] };
        }
    }

    private byte[] RowOf(ReadOnlySpan<byte> element) => ElementRow.KeyOf(head.Id.Span, element);
}
