namespace KvStore.Storage;

/// <summary>The collections whose rows a <see cref="Transaction"/> has opened. A mutable structure.</summary>
internal struct OpenCollections
{
    private const int MaxUnwrittenCount = 64;

    // Most commands open one collection, which then needs no dictionary.
    private OrderedRows? _first;
    private Dictionary<ReadOnlyMemory<byte>, OrderedRows>? _others;
    private int _keptCount; // How many of _others remained open when CloseUnwritten last went through them.

    public readonly int Count => _first is null ? 0 : 1 + (_others?.Count ?? 0);

    public readonly bool MayHaveWrites => _first is { HasWrites: true } || Count > 1;

    public readonly Enumerator GetEnumerator() => new(_first, _others is { Count: > 0 } ? _others : null);

    public readonly OrderedRows? Find(ByteString id) =>
        _first is not null && id.Span.SequenceEqual(_first.Id.CollectionId)
            ? _first
            : _others?.GetValueOrDefault(id.Memory);

    public OrderedRows Add(OrderedRows rows)
    {
        if (_first is null)
        {
            _first = rows;
        }
        else
        {
            _others ??= new(KeyComparer.Instance);
            _others[rows.Id.Prefix.AsMemory(1)] = rows;
        }

        return rows;
    }

    /// <summary>Forgets a collection that has been deleted.</summary>
    public readonly void Remove(OrderedRows rows) => _others?.Remove(rows.Id.Prefix.AsMemory(1));

    /// <summary>Forgets all collections.</summary>
    public void Clear()
    {
        this = new() { _others = _others?.Capacity <= MaxUnwrittenCount ? _others : null };
        _others?.Clear();
    }

    /// <summary>Forgets the collections that were only read, if they are many. It takes amortized O(1) time.</summary>
    /// <returns>The sum of their <see cref="OrderedRows.LoadedBytes"/>.</returns>
    public long CloseUnwritten()
    {
        if (_others is null || _others.Count <= MaxUnwrittenCount + (2 * _keptCount))
        {
            return 0;
        }

        var loadedBytes = 0L;
        foreach (var (id, rows) in _others)
        {
            if (rows is { HasWrites: false, IsDetached: false, Id.IsReserved: false })
            {
                _others.Remove(id);
                loadedBytes += rows.LoadedBytes;
            }
        }

        _others.TrimExcess();
        _keptCount = _others.Count;
        return loadedBytes;
    }

    /// <summary>Adds the writes to all collections to a block, in key order.</summary>
    /// <returns>The prefixes of those among them that have no rows on disk, in key order.</returns>
    public readonly byte[][] PackWrites(RowBlockBuilder block)
    {
        var buffer = ArrayPool<OrderedRows>.Shared.Rent(Count);
        var (count, createdCount) = (0, 0);
        foreach (var rows in this)
        {
            if (rows.HasWrites)
            {
                buffer[count++] = rows;
                createdCount += rows.IsDetached ? 1 : 0;
            }
        }

        var written = buffer.AsSpan(0, count);
        written.Sort(static (a, b) => a.Id.CollectionId.SequenceCompareTo(b.Id.CollectionId));
        var created = createdCount == 0 ? [] : new byte[createdCount][];
        foreach (var rows in written)
        {
            rows.PackWrites(block);
            if (rows.IsDetached)
            {
                created[^createdCount--] = rows.Id.Prefix;
            }
        }

        written.Clear();
        ArrayPool<OrderedRows>.Shared.Return(buffer);
        return created;
    }

    /// <summary>Enumerates the collections without allocating.</summary>
    public struct Enumerator(OrderedRows? first, Dictionary<ReadOnlyMemory<byte>, OrderedRows>? others)
    {
        private Dictionary<ReadOnlyMemory<byte>, OrderedRows>.Enumerator _others = others?.GetEnumerator() ?? default;

        public OrderedRows Current { get; private set; } = null!;

        public bool MoveNext()
        {
            var next = Current is null ? first
                : others is not null && _others.MoveNext() ? _others.Current.Value
                : null;
            Current = next ?? Current!;
            return next is not null;
        }
    }
}
