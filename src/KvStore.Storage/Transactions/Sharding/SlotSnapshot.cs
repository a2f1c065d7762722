namespace KvStore.Storage;

/// <summary>
/// Reads all that belongs to some slots from a point-in-time view, which it owns. Keys are not stored by slot, so it
/// goes through all of them once. Any thread may use it, but only one at a time.
/// </summary>
/// <param name="view">A prefix of the log, with its expired rows.</param>
public sealed class SlotSnapshot(StateView view, SlotSet slots) : IDisposable
{
    private const int RowOverheadBytes = 96; // It keeps a page of tiny rows within the budget of a shared thread.
    private const int SkippedBytesDivisor = 16; // Passing over a key takes time too, if much less.

    private static readonly KeyRange AllKeys = new(default, [ElementRow.Marker]);

    /// <summary>The log index that the snapshot reflects.</summary>
    public long Index => view.Index;

    /// <summary>The size of the keys of all slots that have been read or passed; see <see cref="KeySize"/>.</summary>
    public long VisitedBytes { get; private set; }

    /// <summary>The size at which the next page is complete. Its last row may exceed it.</summary>
    public int PageBytes { get; set; }

    /// <summary>Lazily lists the keys of the slots with their sizes, and null for each other key.</summary>
    public IEnumerable<ListedKey?> ListKeys() => view.Scan(AllKeys).Select(
        row => Resolve(row) is { } key ? new ListedKey(key, GetSize(row), row.ExpiresAtMs != 0) : default(ListedKey?));

    /// <summary>Lazily reads the pages, some of which may be empty. The scripts belong to all slots.</summary>
    /// <param name="idempotency">The shard's idempotency keys, from no earlier than the view.</param>
    public IEnumerable<SlotRows> ReadPages(IEnumerable<IdempotencyRow> idempotency)
    {
        var page = new SlotRows();
        var bytes = 0L;
        foreach (var addedBytes in AddOthers().Concat(AddKeys()))
        {
            bytes += addedBytes;
            if (bytes >= PageBytes)
            {
                yield return page;
                page = new SlotRows();
                bytes = 0;
            }
        }

        yield return page;

        IEnumerable<int> AddOthers()
        {
            foreach (var row in idempotency.Where(row => row.Index <= Index && slots.Covers(row)).OrderBy(r => r.Index))
            {
                page.Idempotency.Add(row);
                yield return row.Key.Length + RowOverheadBytes;
            }

            foreach (var script in MovedRows.ToScripts(view.Scan(ElementRow.GetRange(ElementRow.ScriptsId.Span))))
            {
                page.Scripts.Add(script);
                yield return script.Source.Length + RowOverheadBytes;
            }
        }

        IEnumerable<int> AddKeys()
        {
            foreach (var row in view.Scan(AllKeys))
            {
                VisitedBytes += GetSize(row);
                if (Resolve(row) is not { } key)
                {
                    yield return GetCost(row) / SkippedBytesDivisor;
                    continue;
                }

                page.Keys.Add(MovedRows.ToKey(key, row));
                page.Keys[^1].IsNew = true;
                yield return GetCost(row);
                foreach (var (number, id) in MovedRows.GetCollectionIds(row).Index())
                {
                    foreach (var element in view.Scan(ElementRow.GetRange(id.Span)))
                    {
                        // Elements are read as of their key's entry, so they are never logged without it.
                        if (page.Keys is [])
                        {
                            page.Keys.Add(MovedRows.ToKey(key, row));
                        }

                        page.Keys[^1].Elements.Add(MovedRows.ToElement(element, isExpiryIndex: number > 0));
                        yield return GetCost(element);
                    }
                }
            }
        }
    }

    /// <summary>Releases the view.</summary>
    public void Dispose() => view.Dispose();

    private static int GetCost(in StateRow row) => row.Key.Length + row.Value.Length + RowOverheadBytes;

    private static long GetSize(in StateRow row) => KeySize.Of(row) + KeySize.OverheadBytes;

    private DatabaseKey? Resolve(in StateRow row) =>
        slots.Contains(HashSlot.OfStored(row.Key.Span)) ? view.Catalog.Resolve(row.Key) : null;
}
