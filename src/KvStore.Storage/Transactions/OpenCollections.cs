namespace KvStore.Storage;

/// <summary>The collections whose rows a <see cref="Transaction"/> has opened. A mutable structure.</summary>
internal struct OpenCollections
{
    private const int MaxUnwrittenCount = 64;

    // Most commands open one collection, which then needs no dictionary.
    private OrderedRows? _first;
    private Dictionary<ByteString, OrderedRows>? _others;
    private int _keptCount; // How many of _others remained open when CloseUnwritten last went through them.

    public readonly int Count => _first is null ? 0 : 1 + (_others?.Count ?? 0);

    public readonly bool MayHaveWrites => _first is { HasWrites: true } || _others is not null;

    public readonly bool MayHaveNewCollections => _first is { IsDetached: true } || _others is not null;

    public readonly IEnumerable<OrderedRows> GetAll()
    {
        if (_first is null)
        {
            return [];
        }

        return _others is null ? [_first] : _others.Values.Prepend(_first);
    }

    public readonly OrderedRows? Find(ByteString id) =>
        _first is not null && id.Span.SequenceEqual(_first.Id.CollectionId)
            ? _first
            : _others?.GetValueOrDefault(id);

    public OrderedRows Add(OrderedRows rows)
    {
        if (_first is null)
        {
            _first = rows;
        }
        else
        {
            _others ??= new(KeyComparer.Instance);
            _others[ByteString.CopyFrom(rows.Id.CollectionId)] = rows;
        }

        return rows;
    }

    /// <summary>Forgets a collection that has been deleted.</summary>
    public readonly void Remove(OrderedRows rows) =>
        _others?.Remove(UnsafeByteOperations.UnsafeWrap(rows.Id.Prefix.AsMemory(1)));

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
    public readonly void PackWrites(RowBlockBuilder block)
    {
        if (_others is null)
        {
            _first?.PackWrites(block);
            return;
        }

        var collections = GetAll().ToList();
        collections.Sort(static (a, b) => a.Id.Prefix.AsSpan().SequenceCompareTo(b.Id.Prefix));
        foreach (var rows in collections)
        {
            rows.PackWrites(block);
        }
    }
}
