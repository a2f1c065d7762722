namespace KvStore.Storage;

/// <summary>The collections whose rows a <see cref="Transaction"/> has opened. A mutable structure.</summary>
internal struct OpenCollections
{
    // Most commands open one collection, which then needs no dictionary.
    private OrderedRows? _first;
    private Dictionary<ByteString, OrderedRows>? _others;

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
