namespace KvStore.Storage;

/// <summary>
/// The keys in which a <see cref="StateView"/> may differ from a copy that was made at an earlier log index. A copy
/// that receives their current values is up to date, so no entry has to be translated into commands.
/// </summary>
/// <remarks>
/// Usually the log names the keys. It names none for a flush or a swap, and it may have been compacted. The rows'
/// indexes then tell which keys have been written, but not which have been deleted; see
/// <see cref="UnlistedDatabases"/>. Keys that have only expired are left out, because the copy has their TTLs.
/// </remarks>
public sealed class ChangedKeys
{
    private const int MaxKeyBytes = 8 << 20;
    private const int KeyOverheadBytes = 64;
    private const int PageBytes = 1 << 20;

    private readonly StateView _view;
    private readonly HashSet<DatabaseKey> _keys = [];
    private readonly SortedDictionary<int, long> _unlisted = []; // The index after which a database's rows are new.
    private long _keyBytes;

    private ChangedKeys(StateView view, long index)
    {
        _view = view;
        Index = index;
    }

    /// <summary>
    /// The index up to which these changes complete the copy. It precedes the view's if there are too many keys.
    /// </summary>
    public long Index { get; private set; }

    /// <summary>Whether a function library may have changed.</summary>
    public bool HasFunctionChanges { get; private set; }

    /// <summary>The databases that can have deleted keys besides those in <see cref="Deleted"/>.</summary>
    public IEnumerable<int> UnlistedDatabases => _unlisted.Keys;

    /// <summary>Finds the changes. It reads the disk.</summary>
    /// <param name="after">
    /// The index that the copy reflects. It must not be beyond the view's. If a restore has undone it, the copy can
    /// differ in any key.
    /// </param>
    /// <param name="reader">The log after that index, up to the view's; null if it has been compacted.</param>
    public static ChangedKeys Find(StateView view, long after, LogReader? reader, LogStore log)
    {
        var changes = new ChangedKeys(view, after);
        if (reader is null || !changes.TryAddEntries(reader, log))
        {
            changes.Index = view.Index;
            changes.HasFunctionChanges = true;
            var keptIndex = IndexGap.Contains(log.Terms, after) ? 0 : after;
            for (var database = 0; database < DatabaseCatalog.DatabaseCount; database++)
            {
                changes._unlisted.TryAdd(database, view.Catalog.GetAssignedIndex(database) > after ? 0 : keptIndex);
            }
        }

        return changes;
    }

    /// <summary>Lazily enumerates the changed keys that no longer exist.</summary>
    public IEnumerable<DatabaseKey> Deleted() =>
        _view.FindAll(_keys, withStrings: false).Where(found => found.Row is null).Select(found => found.Key);

    /// <summary>Lazily enumerates the changed ones of a database's <see cref="StateView.Rows"/>.</summary>
    public IEnumerable<StateRow> Rows(int database) => _unlisted.TryGetValue(database, out var after)
        ? _view.Rows(database).Where(row => row.Index > after)
        : _view.FindAll(_keys.Where(key => key.Database == database)).Select(found => found.Row).OfType<StateRow>();

    private bool TryAddEntries(LogReader reader, LogStore log)
    {
        using var page = new MemoryStream();
        while (_keyBytes < MaxKeyBytes && reader.CopyTo(page, PageBytes) is { } last)
        {
            _view.CancellationToken.ThrowIfCancellationRequested();
            foreach (var entry in EntryBatch.Parser.ParseFrom(page.GetBuffer(), 0, (int)page.Length).Entries)
            {
                // Keys come and go with their slots without being named.
                if (!log.TryReadFragments(entry) || entry.SlotChange == SlotChange.Owner)
                {
                    return false;
                }

                Add(entry);
            }

            Index = last.Index;
            page.SetLength(0);
        }

        return true;
    }

    private void Add(Entry entry)
    {
        HasFunctionChanges |= entry.WritesElementsOf(ElementRow.FunctionsId);
        foreach (var database in entry.GetReplacedDatabases())
        {
            _unlisted[database] = 0;
        }

        foreach (var row in entry.GetKeyRows().Where(row => !row.IsExpiration && entry.SlotChange == SlotChange.None))
        {
            // The copy lets go of the entry.
            if (_view.Catalog.Resolve(row.Key) is { } key && !_keys.Contains(key))
            {
                _keys.Add(key with { Key = key.Key.ToArray() });
                _keyBytes += KeyOverheadBytes + key.Key.Length;
            }
        }
    }
}
