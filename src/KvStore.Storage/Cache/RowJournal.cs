namespace KvStore.Storage;

/// <summary>
/// Lists the rows that the latest entries have written to one collection, so that a copy of the collection in memory
/// can follow it. A journal belongs to one cache, and so never spans a truncation of the log. Thread-safe.
/// </summary>
public sealed class RowJournal
{
    private const int MaxBytes = 4 << 20;
    private const int OverheadBytes = 48;

    private readonly Lock _lock = new();
    private readonly List<(long Index, byte[] Name)> _writes = [];
    private long _startIndex; // The journal has all writes of the entries after this one.
    private long _bytes;

    /// <summary>Returns the names of the rows that were written after an entry, or null if it is too old.</summary>
    /// <param name="maxCount">The number of writes from which the list is cut short.</param>
    public List<byte[]>? GetWrittenAfter(long index, int maxCount)
    {
        lock (_lock)
        {
            var names = new List<byte[]>();
            for (var i = _writes.Count - 1; i >= 0 && _writes[i].Index > index && names.Count < maxCount; i--)
            {
                names.Add(_writes[i].Name);
            }

            return index < _startIndex ? null : names;
        }
    }

    /// <summary>Gives up on the entries up to an index.</summary>
    internal void StartAfter(long index)
    {
        lock (_lock)
        {
            _startIndex = Math.Max(_startIndex, index);
        }
    }

    /// <summary>Records the next entry that writes to the collection.</summary>
    internal void Add(TreeId id, Entry entry)
    {
        var rows = new List<Row>();
        id.CollectWrites(entry, rows);
        lock (_lock)
        {
            foreach (var row in rows)
            {
                _writes.Add((entry.Index, row.Key.ToArray()));
                _bytes += OverheadBytes + row.Key.Length;
            }

            var dropped = 0;
            for (var isFull = _bytes > MaxBytes; isFull && _bytes > MaxBytes / 2; dropped++)
            {
                _startIndex = Math.Max(_startIndex, _writes[dropped].Index);
                _bytes -= OverheadBytes + _writes[dropped].Name.Length;
            }

            _writes.RemoveRange(0, dropped);
        }
    }
}
