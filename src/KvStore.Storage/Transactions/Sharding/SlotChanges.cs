namespace KvStore.Storage;

/// <summary>Collects the net effect of consecutive log entries on some slots.</summary>
/// <remarks>
/// An entry that changes a collection also writes its key, and no command takes a collection to another slot. So the
/// keys tell which elements belong to the slots. Those of a deleted collection are left for the target to find.
/// </remarks>
/// <param name="catalog">The catalog of the entries, none of which may flush or swap a database.</param>
public sealed class SlotChanges(SlotSet slots, DatabaseCatalog catalog)
{
    private readonly OrderedDictionary<DatabaseKey, StateRow> _keys = [];
    private readonly Dictionary<ByteString, List<MovedElement>> _elements = [];
    private readonly SlotRows _others = new();

    /// <summary>The first data format that has the types of all writes, even of those that were overwritten.</summary>
    public int FirstFormat { get; private set; }

    /// <summary>Returns whether an entry writes a key of the slots.</summary>
    public bool Concerns(Entry entry) => entry.GetKeyRows().Any(row => slots.Contains(HashSlot.OfStored(row.Key.Span)));

    /// <summary>Adds the next entry. A large write must have passed <see cref="LogStore.TryReadFragments"/>.</summary>
    public void Add(Entry entry)
    {
        _others.Idempotency.AddRange(IdempotencyKeys.CreateRows(entry).Where(slots.Covers));
        if (entry.RowCount > entry.KeyCount)
        {
            _others.Scripts.AddRange(MovedRows.ToScripts(GetElements(entry, ElementRow.ScriptsId)));
        }

        foreach (var row in entry.GetKeyRows())
        {
            if (!slots.Contains(HashSlot.OfStored(row.Key.Span)) || catalog.Resolve(row.Key) is not { } key)
            {
                continue;
            }

            _keys[key] = row;
            FirstFormat = Math.Max(FirstFormat, row.Type.FirstFormat);
            foreach (var (number, id) in MovedRows.GetCollectionIds(row).Index())
            {
                _elements.TryAdd(id, []);
                _elements[id].AddRange(
                    GetElements(entry, id).Select(element => MovedRows.ToElement(element, number > 0)));
            }
        }
    }

    /// <summary>Returns the last write to each key, with the writes to the collection that it then holds.</summary>
    public SlotRows ToRows()
    {
        var rows = _others.Clone();
        foreach (var (key, row) in _keys)
        {
            rows.Keys.Add(MovedRows.ToKey(key, row));
            rows.Keys[^1].Elements.AddRange(MovedRows.GetCollectionIds(row).SelectMany(id => _elements[id]));
        }

        return rows;
    }

    private static IEnumerable<StateRow> GetElements(Entry entry, ByteString id)
    {
        if (entry.Block is not { } block)
        {
            yield break;
        }

        var prefix = ElementRow.CreateKey(id.Span, default);
        for (var i = block.LowerBound(prefix); i < block.Count && block.GetKey(i).StartsWith(prefix); i++)
        {
            yield return block[i];
        }
    }
}
